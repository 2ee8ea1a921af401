using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Story.Diagnosis;

/// <summary>Finds why one container of a pod does not run, or does not keep running.</summary>
/// <param name="status">The container's status.</param>
/// <param name="events">The pod's events, the newest first.</param>
internal sealed partial class ContainerDiagnosis(
    Surroundings around, Wording say, KubeObject pod, JsonElement status, IReadOnlyList<KubeObject> events)
{
    private const long MemoryMin = 4 << 20; // a smaller limit has probably lost its unit
    private const int RestartsOfHabit = 3;
    private static readonly TimeSpan Settled = TimeSpan.FromMinutes(2), InitTime = TimeSpan.FromMinutes(1);
    private readonly string _name = status.Text("name");

    private JsonElement Spec =>
        pod.Spec.Items("containers").Concat(pod.Spec.Items("initContainers")).FirstOrDefault(c => c.Text("name") == _name);

    private bool IsRunning => status.Get("state").Has("running");

    /// <summary>True for an init container that must end: no sidecar.</summary>
    private bool IsInit => pod.Spec.Items("initContainers").Any(c => c.Text("name") == _name && c.Text("restartPolicy") != "Always");

    private IEnumerable<KubeObject> OwnEvents => events.Where(e => e.Root.Get("involvedObject").Text("fieldPath") is var path
        && (path.Length == 0 || path.EndsWith($"{{{_name}}}", StringComparison.Ordinal)));

    /// <returns>Null if the container is well, or just starting.</returns>
    public async Task<Finding?> FindAsync()
    {
        JsonElement waiting = status.Get("state", "waiting");
        (string reason, string message) = (waiting.Text("reason"), waiting.Text("message"));
        switch (reason)
        {
            case "ErrImagePull" or "ImagePullBackOff" or "ErrImageNeverPull" or "InvalidImageName" or "ImageInspectError"
                or "RegistryUnavailable":
                string image = Spec.Text("image");
                return new(Health.Ill, say[$"cannot get its image {image}", $"이미지를 가져올 수 없습니다: {image}"],
                    OwnEvents.Where(static e => e.Root.Text("reason") == "Failed").Select(static e => e.Root.Text("message"))
                        .Append(message).MaxBy(static m => m.Length)!, // the longest has the registry's answer
                    pod.Controller().ValueKind == JsonValueKind.Object ? PodDiagnosis.Edit(pod) : pod.Edit());
            case "CreateContainerConfigError":
                return await MisconfiguredAsync(message);
            case "RunContainerError" or "CreateContainerError":
                return NotStarted(message);
            case not ("" or "ContainerCreating" or "PodInitializing" or "CrashLoopBackOff"):
                return new(Health.Ill, say[$"cannot start container {_name} ({reason})", $"컨테이너 {_name}: 시작할 수 없습니다 ({reason})"],
                    message, pod.Describe());
        }

        return await EndedAsync() ?? await UnreadyAsync();
    }

    private async Task<Finding> MisconfiguredAsync(string message)
    {
        Finding found = new(Health.Ill, say[$"cannot set up container {_name}", $"컨테이너 {_name}: 설정할 수 없습니다"], message,
            PodDiagnosis.Edit(pod));
        if (MissingKey().Match(message) is { Success: true } missing)
        {
            (string key, string kind, string name) = (missing.Groups[1].Value, missing.Groups[2].Value, missing.Groups[3].Value);
            KubeObject? map = kind == "ConfigMap" ? (await around.GetAsync(Resources.ConfigMaps, pod.Namespace, name)).Found : null;
            return found with
            {
                Text = say[$"needs the key {key}, which the {kind} {name} lacks", $"{kind} {name}에 키가 없습니다: {key}"],
                Detail = Wording.Join(say.Meant(key, map?.Root.TextMap("data").Keys ?? []), message),
                Next = $"kubectl describe {kind.ToLowerInvariant()}/{name}{pod.In()}",
            };
        }

        return MissingObject().Match(message) is not { Success: true, Groups: [_, var what, var which] } ? found : found with
        {
            Text = say[$"needs the {what} {which}, which is not there", $"필요한 {what}이(가) 없습니다: {which}"],
            Next = $"kubectl get {what}s{pod.In()}",
        };
    }

    private Finding NotStarted(string message)
    {
        string hint = Spec.Texts("command") is [var first, ..] && first.Contains(' ')
            ? say.Meant($"command: [{string.Join(", ", first.Split(' ').Select(static word => $"\"{word}\""))}]") : MemoryHint();
        return new(Health.Ill, say[$"cannot start the command of container {_name}", $"명령을 시작할 수 없습니다: 컨테이너 {_name}"],
            Wording.Join(hint, message), PodDiagnosis.Edit(pod));
    }

    private string MemoryHint() => Spec.Get("resources", "limits").Text("memory") is var limit
        && Quantity.TryParse(limit, out Quantity bytes) && bytes.Value < MemoryMin && !limit.EndsWith('i')
        ? say[$"memory: {limit} is counted in bytes; ", $"memory: {limit}의 단위는 바이트입니다. "] + say.Meant(limit.TrimEnd('m') + "Mi") : "";

    /// <summary>Diagnoses the last end of a container that is not running, or was restarted a moment ago.</summary>
    private async Task<Finding?> EndedAsync()
    {
        JsonElement ended = status.Get("state", "terminated") is { ValueKind: JsonValueKind.Object } now ? now
            : status.Get("lastState", "terminated");
        long code = ended.Long("exitCode");
        bool isRestarted = !IsInit && (pod.Spec.Text("restartPolicy") == "Always" || Spec.Text("restartPolicy") == "Always");

        if (ended.Text("reason") == "ContainerStatusUnknown" && status.Text("containerID").Length == 0)
        {
            return null; // The pod ended before this container was created.
        }

        // A container that has often failed has recovered only once it outlasts its last run.
        TimeSpan lastRun = status.Long("restartCount") < RestartsOfHabit ? TimeSpan.Zero
            : ended.Time("finishedAt") - ended.Time("startedAt") ?? TimeSpan.Zero;
        bool isOld = IsRunning && !(around.Now - ended.Time("finishedAt") < Settled
            + (lastRun < TimeSpan.FromDays(1) ? lastRun : TimeSpan.Zero));
        if (ended.ValueKind != JsonValueKind.Object || isOld || (code == 0 && !isRestarted)
            || (IsRunning && ended.Text("reason") == "Unknown"))
        {
            return null; // the reason Unknown follows a reboot
        }

        string logs = $"kubectl logs {pod.Name} -c {_name}{pod.In()}{(IsRunning ? " --previous" : "")}";
        Finding found = ended.Text("reason") is "StartError" or "ContainerCannotRun" ? NotStarted(ended.Text("message"))
            : ended.Text("reason") == "OOMKilled"
            ? new(Health.Ill, say[$"is killed: container {_name} uses more memory than its limit", $"메모리 제한을 넘어 종료됩니다: 컨테이너 {_name}"],
                Wording.Join(MemoryHint(), "limits.memory: " + Spec.Get("resources", "limits").Text("memory")), PodDiagnosis.Edit(pod))
            : FailedProbe(ended.Time("startedAt"), "Liveness", "Startup") is { Length: > 0 } probe
            ? new(Health.Ill, say[$"fails the probe of container {_name}, which is restarted for it",
                $"프로브가 실패해서 다시 시작됩니다: 컨테이너 {_name}"], probe, PodDiagnosis.Edit(pod))
            : code == 0
            ? new(Health.Ill, say[$"is restarted again and again: the command of container {_name} ends, and it must keep running",
                $"계속 다시 시작됩니다: 컨테이너 {_name}의 명령이 끝나 버립니다. 계속 실행되는 명령이 필요합니다"],
                say["exit code 0; for work that ends, use a Job", "종료 코드 0. 끝나는 작업에는 Job을 쓰세요"], PodDiagnosis.Edit(pod))
            : new(Health.Ill, say[$"crashes: container {_name} ended with exit code {code}", $"비정상 종료됩니다: 컨테이너 {_name}, 종료 코드 {code}"],
                ended.Text("message").Trim(), logs);
        return found with
        {
            Health = IsRunning && status.Long("restartCount") < 2 ? Health.Waiting : Health.Ill,
            Log = await around.LogAsync(pod, _name, isPrevious: IsRunning),
        };
    }

    private async Task<Finding?> UnreadyAsync()
    {
        DateTimeOffset? since = status.Get("state", "running").Time("startedAt");
        if (!IsRunning || (status.Bool("ready") && !IsInit))
        {
            return null;
        }

        string logs = $"kubectl logs {pod.Name} -c {_name}{pod.In()}";
        Finding found = IsInit
            ? new(around.Now - since > InitTime ? Health.Ill : Health.Waiting,
                say[$"waits for its init container {_name} to end", $"init 컨테이너가 끝나기를 기다립니다: {_name}"],
                string.Join(' ', [.. Spec.Texts("command"), .. Spec.Texts("args")]), logs)
            : FailedProbe(since, "Readiness", "Startup", "Liveness") is { Length: > 0 } probe
            ? new(Health.Ill, say[$"fails the probe of container {_name}", $"프로브가 실패합니다: 컨테이너 {_name}"], probe, PodDiagnosis.Edit(pod))
            : new(Health.Waiting, say[$"runs, but container {_name} is not ready", $"실행 중이지만 준비되지 않았습니다: 컨테이너 {_name}"], "", logs);
        return found with { Log = await around.LogAsync(pod, _name, isPrevious: false) };
    }

    private string FailedProbe(DateTimeOffset? since, params string[] kinds) => OwnEvents
        .Where(e => !(Facts.LastSeen(e) < since) && kinds.Contains(e.Root.Text("message").Split(' ')[0])).Message("Unhealthy");

    [GeneratedRegex(@"find key (\S+) in (ConfigMap|Secret) [^/ ]+/(\S+)")]
    private static partial Regex MissingKey();

    [GeneratedRegex(@"(configmap|secret)s? ""([a-z0-9.-]+)"" not found")]
    private static partial Regex MissingObject();
}
