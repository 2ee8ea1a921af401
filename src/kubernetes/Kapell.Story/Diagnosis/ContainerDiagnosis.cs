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
    private const int RestartsOfHabit = 3, HintLines = 5;
    private const int EventBurst = 25; // then the kubelet sends one event about a pod in five minutes
    private static readonly TimeSpan Settled = TimeSpan.FromMinutes(2), InitTime = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan RunMargin = TimeSpan.FromSeconds(5);
    private readonly string _name = status.Text("name");

    /// <summary>The run whose log is evidence: true for the previous one; null if the container has not run.</summary>
    private bool? _isPreviousRun;

    /// <summary>The probe or hook that fails, with the kubelet's message.</summary>
    private (JsonElement Spec, string Message)? _handler;

    private JsonElement Spec => pod.Containers().FirstOrDefault(c => c.Text("name") == _name);

    private ContainerHints Hints => new(pod, Spec, say);

    private bool AreEventsThrottled => events.Sum(static e => e.Root.Long("count")) >= EventBurst;

    private JsonElement LastEnd => status.Get(status.Get("state").Has("terminated") ? "state" : "lastState", "terminated");

    private bool IsRunning => status.Get("state").Has("running");

    /// <summary>True for an init container that must end: no sidecar.</summary>
    private bool IsInit => pod.Spec.Items("initContainers").Any(c => c.Text("name") == _name && c.Text("restartPolicy") != "Always");

    private bool IsSidecar => !IsInit && pod.Spec.Items("initContainers").Any(c => c.Text("name") == _name);

    private IEnumerable<KubeObject> OwnEvents => events.Where(e => e.Root.Get("involvedObject").Text("fieldPath") is var path
        && (path.Length == 0 || path.EndsWith($"{{{_name}}}", StringComparison.Ordinal)));

    /// <returns>Null if the container is well, or just starting.</returns>
    public async Task<Finding?> FindAsync()
    {
        // The kubelet stops a sidecar after the other containers, so its exit code says nothing.
        if (IsSidecar && HasPodEnded())
        {
            return null;
        }

        // The node has stopped this container, and its pod waits for a volume before it starts again.
        if (status.Get("state").Has("terminated") && pod.Condition("PodReadyToStartContainers").Text("status") == "False"
            && pod.Status.Text("phase") == "Running" && events.Any(static e => e.Root.Text("reason") == "FailedMount"))
        {
            return null;
        }

        if (await ByStateAsync() is not { } found)
        {
            return null;
        }

        ContainerLog? log = _isPreviousRun is { } isPrevious ? await around.LogAsync(pod, _name, isPrevious) : null;
        if (_isPreviousRun is not null && log is null && around.IsLogForbidden)
        {
            around.Unread.Add("pods/log");
        }

        string message = string.Join('\n', status.Get("state", "waiting").Text("message"), LastEnd.Text("message"));
        string evidence = string.Join('\n', [message, .. log?.Lines.TakeLast(HintLines).Select(ContainerLog.Searched) ?? []]);
        bool wasCreated = status.Text("containerID").Length > 0;
        string hints = wasCreated ? Hints.For(evidence, LastEnd.Long("exitCode")) : "";
        bool quotesProgram = LastEnd.Has("message") || _handler?.Spec.Has("exec") == true;
        if (wasCreated && (around.Surveyed is null || quotesProgram))
        {
            ContainerSettings settings = await ContainerSettings.ReadAsync(around, pod, Spec);
            IEnumerable<string>? lines = _handler is null ? log?.Lines : log?.LinesBeforeSignal;
            found = new LogDiagnosis(around, say, settings).Quote(found, lines ?? [], message + _handler?.Message);
            found = hints.Length == 0 && around.Surveyed is null ? await FollowAsync(found, settings, log) : found;
        }

        if (found.HasLead)
        {
            return found;
        }

        bool hasExited = _handler is null && _isPreviousRun == IsRunning && LastEnd.Text("reason") is "Error" or "Completed";
        string command = hasExited ? Field.Show(Spec, "command", "args") : "";
        string guesses = _handler is var (probe, failure) ? Hints.Guesses(probe, failure) : "";
        return found with
        {
            Detail = Wording.Join(hints, guesses, found.Detail, command, ErrorTrace.Of(pod, evidence, _name)),
            Next = hints.Length > 0 ? PodDiagnosis.Edit(pod) : found.Next,
        };
    }

    private async Task<Finding> FollowAsync(Finding found, ContainerSettings settings, ContainerLog? log)
    {
        if (_handler is var (handler, failure))
        {
            return await BehindHandlerAsync(found, settings, log, handler, failure);
        }

        // The log does not explain a kill for memory, nor an image or key that is missing at a restart.
        bool hasEnded = !IsRunning || _isPreviousRun == true;
        bool isExplained = (hasEnded && LastEnd.Text("reason") == "OOMKilled")
            || (_isPreviousRun is null && status.Get("state", "waiting").Text("reason") != "RunContainerError");
        LogDiagnosis clues = new(around, say, settings);
        return isExplained ? found : await clues.FailingAsync(found, log, hasEnded ? LastEnd.Text("message") : "", settings.Command,
            hasCrashed: hasEnded && LastEnd.Long("exitCode") != 0);
    }

    /// <summary>Continues from a failing probe or hook, unless its own path or port explains the failure.</summary>
    private async Task<Finding> BehindHandlerAsync(Finding found, ContainerSettings settings, ContainerLog? log, JsonElement handler,
        string failure)
    {
        Finding Because(string text) => found with { Text = $"{found.Text}: {text}", HasLead = true };
        if (Hints.UnknownPort(handler) is { } unknown)
        {
            return Because(unknown);
        }

        long port = pod.PortOf(handler.Get(handler.Has("httpGet") ? "httpGet" : "tcpSocket", "port"), "TCP");
        if (port > 0 && failure.Contains("refused", StringComparison.Ordinal)
            && new ListenerLookup(say, settings).OfClosedPort(port, log) is { } listener)
        {
            return Because(listener.Text) with { Next = listener.Next.Length > 0 ? listener.Next : found.Next };
        }

        if (failure.Contains("statuscode: 404", StringComparison.Ordinal) || Hints.Misdirection(handler, failure).Length > 0)
        {
            return found;
        }

        bool usesTls = handler.Get("httpGet").Text("scheme") == "HTTPS";
        bool isReported = usesTls ? Clue.In(failure)?.Symptom == Symptom.TlsToPlain
            : failure.EndsWith(": 400", StringComparison.Ordinal)
                && log?.Clues().Any(static c => c.Clue.Symptom == Symptom.PlainToTls) == true;
        bool mayAnswer = IsRunning && !failure.Contains("deadline exceeded", StringComparison.Ordinal);
        if (handler.Has("httpGet") && (isReported || (mayAnswer && await around.NeedsOtherSchemeAsync(pod, port, usesTls))))
        {
            return Because(say.OtherScheme(port, usesTls)).With(say.Meant(usesTls ? "scheme: HTTP" : "scheme: HTTPS"));
        }

        bool isCommand = handler.Has("exec");
        Setting script = isCommand ? settings.Expand("exec", string.Join(' ', handler.Get("exec").Texts("command"))) : settings.Command;
        return await new LogDiagnosis(around, say, settings).FailingAsync(found, log, isCommand ? failure : "", script, hasCrashed: false);
    }

    private bool HasPodEnded()
    {
        string policy = pod.Spec.Text("restartPolicy");
        bool HasEnded(JsonElement container) => container.Get("state").Has("terminated")
            && (policy == "Never" || (policy == "OnFailure" && container.Get("state", "terminated").Long("exitCode") == 0));
        return pod.Status.Text("phase") == "Failed" || pod.Status.Items("containerStatuses").All(HasEnded);
    }

    private async Task<Finding?> ByStateAsync()
    {
        JsonElement waiting = status.Get("state", "waiting");
        (string reason, string message) = (waiting.Text("reason"), waiting.Text("message"));
        switch (reason)
        {
            case "ErrImagePull" or "ImagePullBackOff" or "ErrImageNeverPull" or "InvalidImageName" or "ImageInspectError"
                or "RegistryUnavailable":
                string image = Spec.Text("image");
                string answer = OwnEvents.Where(static e => e.Root.Text("reason") == "Failed").Select(static e => e.Root.Text("message"))
                    .Append(message).MaxBy(static m => m.Length)!; // the longest has the registry's answer
                return new(Health.Ill, say[$"cannot get its image {image}", $"이미지를 가져올 수 없습니다: {image}"],
                    Wording.Join(answer, Hints.ForPull(answer)),
                    pod.Controller().ValueKind == JsonValueKind.Object ? PodDiagnosis.Edit(pod) : pod.Edit());
            case "CreateContainerConfigError":
                return await MisconfiguredAsync(message);
            case "RunContainerError" or "CreateContainerError":
                return NotStarted(message);
            case "PostStartHookError":
                return FailedHook();
            case not ("" or "ContainerCreating" or "PodInitializing" or "CrashLoopBackOff"):
                return new(Health.Ill, say[$"cannot start container {_name} ({reason})", $"컨테이너 {_name}: 시작할 수 없습니다 ({reason})"],
                    message, pod.Describe());
        }

        return Ended() ?? Unready();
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
            ? say.Meant($"command: [{string.Join(", ", first.Split(' ').Select(static word => $"\"{word}\""))}]")
                : ErrorTrace.TinyMemory(Spec, say);
        return new(Health.Ill, say[$"cannot start the command of container {_name}", $"명령을 시작할 수 없습니다: 컨테이너 {_name}"],
            Wording.Join(hint, message), PodDiagnosis.Edit(pod));
    }

    // The kubelet keeps a hook's output out of events, because it may hold secrets.
    private Finding FailedHook()
    {
        _handler = (Spec.Get("lifecycle", "postStart"), "");
        return new(Health.Ill,
            say[$"is stopped: the postStart hook of container {_name} fails", $"postStart 훅이 실패해서 중지됩니다: 컨테이너 {_name}"],
            Wording.Join(Field.Show(Spec, "lifecycle.postStart"), say["the kubelet's log has its output", "훅의 출력은 kubelet의 로그에 있습니다"]),
            PodDiagnosis.Edit(pod));
    }

    /// <summary>Diagnoses the last end of a container that is not running, or was restarted a moment ago.</summary>
    private Finding? Ended()
    {
        JsonElement ended = LastEnd;
        long code = ended.Long("exitCode");
        bool isRestarted = !IsInit && (pod.Spec.Text("restartPolicy") == "Always" || Spec.Text("restartPolicy") == "Always");

        if (ended.Text("reason") == "ContainerStatusUnknown" && status.Text("containerID").Length == 0)
        {
            return null; // The pod ended before this container was created.
        }

        if (ended.ValueKind != JsonValueKind.Object || (code == 0 && !isRestarted && StoppedBy(ended) is null))
        {
            return null;
        }

        long restarts = status.Long("restartCount");
        if (IsRunning && HasRecovered(ended))
        {
            around.Checked.Add(say[$"container {_name} has recovered from exit code {code} (restarts: {restarts})",
                $"컨테이너 {_name}: 종료 코드 {code} 뒤에 회복됨(재시작 {restarts}번)"]);
            return null;
        }

        _isPreviousRun = IsRunning;
        Finding found = CauseOf(ended);
        return !IsRunning || restarts >= RestartsOfHabit ? found
            : Wording.After(say["runs again, too briefly to tell; before that", "다시 실행 중이지만 판단하기 이릅니다. 직전 실행"],
                found with { Health = Health.Waiting });
    }

    /// <summary>True if the current run has clearly outlasted the last one, or if a rare failure is some time ago.</summary>
    private bool HasRecovered(JsonElement ended)
    {
        TimeSpan? current = around.Now - status.Get("state", "running").Time("startedAt");
        TimeSpan last = ended.Time("finishedAt") - ended.Time("startedAt") ?? TimeSpan.Zero;
        bool isRare = status.Long("restartCount") < RestartsOfHabit || last > TimeSpan.FromDays(1);
        bool wasReboot = ended.Text("reason") == "Unknown";
        return wasReboot || current > (last * 1.5) + RunMargin || (isRare && current > Settled);
    }

    private Finding CauseOf(JsonElement ended)
    {
        if (ended.Text("reason") is "StartError" or "ContainerCannotRun")
        {
            return NotStarted(ended.Text("message"));
        }

        if (ended.Text("reason") == "OOMKilled")
        {
            string limit = Field.Show(Spec.Get("resources"), "limits.memory");
            string text = limit.Length == 0
                ? say[$"is killed: memory ran out for container {_name}, which has no limit", $"메모리가 부족해 종료됩니다: 컨테이너 {_name}"]
                : say[$"is killed: container {_name} uses more memory than its limit", $"메모리 제한을 넘어 종료됩니다: 컨테이너 {_name}"];
            return new(Health.Ill, text, Wording.Join(ErrorTrace.TinyMemory(Spec, say), limit, Hints.ForMemory()), PodDiagnosis.Edit(pod));
        }

        if (StoppedBy(ended) is { } stopped)
        {
            return stopped;
        }

        long code = ended.Long("exitCode");
        bool mayBeStopped = Spec.Has("livenessProbe") || Spec.Has("startupProbe") || Spec.Get("lifecycle").Has("postStart");
        string probe = FailedProbe(null, "Liveness", "Startup");
        bool lacksEvents = around.IsUnread(Resources.Events) || (AreEventsThrottled && probe.Length > 0);
        if (code is 0 or 137 or 143 && mayBeStopped && lacksEvents)
        {
            return new(Health.Ill, say[$"does not keep running: container {_name} ended with exit code {code}",
                $"계속 실행되지 못합니다: 컨테이너 {_name}, 종료 코드 {code}"],
                Wording.Join(say["a probe or hook may have stopped it", "프로브나 훅 때문에 중지되었을 수 있습니다"], probe), pod.Describe());
        }

        _handler = null; // the program ended by itself
        if (code == 0)
        {
            return new(Health.Ill, say[$"is restarted again and again: the command of container {_name} ends, and it must keep running",
                $"계속 다시 시작됩니다: 컨테이너 {_name}의 명령이 끝나 버립니다. 계속 실행되는 명령이 필요합니다"],
                say["exit code 0; for work that ends, use a Job", "종료 코드 0. 끝나는 작업에는 Job을 쓰세요"],
                PodDiagnosis.Edit(pod));
        }

        return new(Health.Ill, say[$"crashes: container {_name} ended with exit code {code}", $"비정상 종료됩니다: 컨테이너 {_name}, 종료 코드 {code}"],
            ended.Text("message").Trim(),
            $"kubectl logs {pod.Name} -c {_name}{pod.In()}{(IsRunning ? " --previous" : "")}");
    }

    /// <summary>Finds the failure for which the kubelet stopped a run. The exit code is then only a consequence.</summary>
    private Finding? StoppedBy(JsonElement ended)
    {
        // The kubelet throttles repeated events, so the last run may lack those that the earlier ones had.
        bool fitsSignal = ended.Long("exitCode") is 0 or 137 or 143;
        KubeObject[] ofRun = [.. OwnEvents.Where(e => !(Facts.LastSeen(e) < ended.Time("startedAt"))
            || (fitsSignal && (AreEventsThrottled || e.Root.Long("count") >= RestartsOfHabit)))];
        if (ofRun.Message("FailedPostStartHook").Length > 0)
        {
            // A hook also fails if its container has crashed first.
            return fitsSignal ? FailedHook() : null;
        }

        string killing = ofRun.Message("Killing");
        string? kind = Array.Find(["Liveness", "Startup"], k => killing.Contains($"failed {k} probe", StringComparison.OrdinalIgnoreCase));
        return kind is null ? null
            : new(Health.Ill, say[$"fails the probe of container {_name}, which is restarted for it", $"프로브가 실패해서 다시 시작됩니다: 컨테이너 {_name}"],
                Wording.Join(FailedProbe(null, kind),
                    Field.Show(ProbeOf(kind), "initialDelaySeconds", "periodSeconds", "failureThreshold")), PodDiagnosis.Edit(pod));
    }

    private Finding? Unready()
    {
        DateTimeOffset? since = status.Get("state", "running").Time("startedAt");
        if (status.Get("state").Has("waiting") && Spec.Get("lifecycle").Has("postStart") && OwnEvents.Message("Started").Length > 0)
        {
            return OwnEvents.Message("FailedPostStartHook").Length > 0 ? FailedHook()
                : new(Health.Waiting, say[$"waits for the postStart hook of container {_name} to end", $"postStart 훅이 끝나기를 기다립니다: {_name}"],
                    Field.Show(Spec, "lifecycle.postStart"), PodDiagnosis.Edit(pod));
        }

        if (!IsRunning || (status.Bool("ready") && !IsInit))
        {
            return null;
        }

        string logs = $"kubectl logs {pod.Name} -c {_name}{pod.In()}";
        _isPreviousRun = false;
        return IsInit
            ? new(around.Now - since > InitTime ? Health.Ill : Health.Waiting,
                say[$"waits for its init container {_name} to end", $"init 컨테이너가 끝나기를 기다립니다: {_name}"],
                string.Join(' ', [.. Spec.Texts("command"), .. Spec.Texts("args")]), logs)
            : FailedProbe(since, "Readiness", "Startup", "Liveness") is { Length: > 0 } probe
            ? new(Health.Ill, say[$"fails the probe of container {_name}", $"프로브가 실패합니다: 컨테이너 {_name}"], probe, PodDiagnosis.Edit(pod))
            : new(Health.Waiting, say[$"runs, but container {_name} is not ready", $"실행 중이지만 준비되지 않았습니다: 컨테이너 {_name}"],
                Field.Show(Spec, "startupProbe.initialDelaySeconds", "readinessProbe.initialDelaySeconds"), logs);
    }

    private JsonElement ProbeOf(string kind) => Spec.Get(kind.ToLowerInvariant() + "Probe");

    /// <returns>The newest failure of such a probe, with its settings and the declared ports; empty if there is none.</returns>
    private string FailedProbe(DateTimeOffset? since, params string[] kinds)
    {
        string message = OwnEvents.Where(e => !(Facts.LastSeen(e) < since) && kinds.Contains(e.Root.Text("message").Split(' ')[0]))
            .Message("Unhealthy");
        JsonElement probe = ProbeOf(message.Split(' ')[0]);
        _handler = message.Length == 0 ? null : (probe, message);
        string ports = Field.Show(Field.Below(Spec.Get("ports"), "ports").Where(static f => f.EndsWith("containerPort")));
        return message.Length == 0 ? ""
            : Wording.Join(Hints.ForProbe(probe, message), message,
                Field.Show(probe, "httpGet", "tcpSocket", "grpc", "exec", "timeoutSeconds"), ports);
    }

    [GeneratedRegex(@"find key (\S+) in (ConfigMap|Secret) [^/ ]+/(\S+)")]
    private static partial Regex MissingKey();

    [GeneratedRegex(@"(configmap|secret)s? ""([a-z0-9.-]+)"" not found")]
    private static partial Regex MissingObject();
}
