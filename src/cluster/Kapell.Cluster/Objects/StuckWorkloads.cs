using System.Text.Json;
using Kapell.Base;
using Kapell.Client;
using Kapell.Component;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>
/// Finds the workloads that have run, and are down because their pods cannot be created or started, whatever the cause. A new workload that
/// has never run, and a program that fails by itself, are not faults of the cluster.
/// </summary>
/// <param name="reset">Gives the command that empties a node's containerd.</param>
internal sealed class StuckWorkloads(KubeClient client, Func<string, string> reset, TimeProvider time)
{
    private const int PodsMax = 3, ProblemsMax = 5, RejectionsMin = 3;

    /// <summary>Within this time, a pod that is down may be starting, and a workload's new pod may be its first.</summary>
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(30);

    /// <summary>A pod that shows no error may be pulling a large image, or changing the owner of a large volume.</summary>
    private static readonly TimeSpan SilenceMax = TimeSpan.FromMinutes(5);

    /// <summary>A Job may wait its turn for room.</summary>
    private static readonly TimeSpan JobWaitMax = TimeSpan.FromHours(1);
    private static readonly TimeSpan LogWithin = TimeSpan.FromSeconds(5);

    /// <summary>The words of runc and of the dynamic linker for a program or library that is empty or damaged.</summary>
    private static readonly string[] DamageSigns = [": exec format error", ": file too short", ": invalid ELF header"];
    private readonly HashSet<string> _silentNodes = [];

    /// <summary>The workloads that <see cref="FindAsync"/> has found down without a fault of the cluster.</summary>
    public List<ProblemException> Others { get; } = [];

    public async Task<List<ProblemException>> FindAsync(IEnumerable<KubeObject> pods, CancellationToken stopping)
    {
        List<ProblemException> found = [];
        List<Workload> workloads = await Workload.ListAsync(client, pods, stopping);
        foreach (Workload workload in workloads.Where(static workload => workload.IsDown))
        {
            if (found.Count < ProblemsMax && await ExplainAsync(workload, stopping) is var (why, next))
            {
                found.Add(new(VisibleText.Line($"{workload.Kind} {workload.Object.Key} is down, because {why}"), VisibleText.Line(next)));
            }
            else if (Others.Count < ProblemsMax && workload.Kind != "CronJob"
                && Array.Find(workload.Pods, pod => !pod.IsReady() && !pod.IsDeleting && IsLongAgo(DownSince(pod))) is { } waiting)
            {
                Others.Add(new(VisibleText.Line($"{workload.Kind} {workload.Object.Key} has too few ready pods to serve"), Why(waiting)));
            }
        }

        return [.. found.Concat(await FindRefusedSchedulesAsync(workloads, stopping)).Take(ProblemsMax)];
    }

    private static string Why(KubeObject pod) => VisibleText.Line($"kapell why pod/{pod.Name} --namespace {pod.Namespace}");

    private static DateTimeOffset? TimeOf(JsonElement parent, string field) =>
        KubeTime.TryParse(parent.Text(field), out DateTimeOffset at) ? at : null;

    private static DateTimeOffset? BirthOf(KubeObject o) => TimeOf(o.Metadata, "creationTimestamp");

    private static DateTimeOffset? DownSince(KubeObject pod) => TimeOf(pod.Condition("Ready"), "lastTransitionTime") ?? BirthOf(pod);

    /// <summary>A later time that is much earlier is from after the clock was set back.</summary>
    private static bool IsWellAfter(DateTimeOffset? later, DateTimeOffset? earlier) =>
        later - earlier > TimeSpan.FromSeconds(5) || earlier - later >= Grace;

    /// <summary>True if the pod has once been ready, or replaces another.</summary>
    private static bool HasRun(Workload workload, KubeObject pod) => workload.Kind == "CronJob"
        ? workload.Object.Status.Has("lastSuccessfulTime")
        : IsWellAfter(DownSince(pod), TimeOf(pod.Status, "startTime")) || (BirthOf(pod) - BirthOf(workload.Object))?.Duration() >= Grace;

    /// <summary>A time in the future is from before the clock was set back.</summary>
    private bool IsLongAgo(DateTimeOffset? at) => (time.GetUtcNow() - at)?.Duration() >= Grace;

    private async Task<(string Why, string Next)?> ExplainAsync(Workload workload, CancellationToken stopping)
    {
        if (workload is { Kind: "Pod", Object: var bare } && bare.Status.Text("phase") == "Failed" && HasRun(workload, bare))
        {
            string named = $"pod {bare.Name} --namespace {bare.Namespace}";
            return ($"its node has stopped it, and no controller replaces it: {bare.Status.Text("message")}",
                $"kubectl get {named} -o json | kubectl replace --force -f -; or if it is not needed: kubectl delete {named}");
        }

        IEnumerable<KubeObject> down = workload.Pods.Where(pod => !pod.IsDeleting && !ClaimGroup.HasFinished(pod) && !pod.IsReady()
            && IsLongAgo(DownSince(pod)) && HasRun(workload, pod));

        bool AwaitsRoom(KubeObject pod) =>
            workload.Kind == "CronJob" && !pod.Spec.Has("nodeName") && time.GetUtcNow() - BirthOf(pod) < JobWaitMax;
        foreach (KubeObject pod in down.Where(pod => !AwaitsRoom(pod)).Take(PodsMax))
        {
            if (await ExplainAsync(pod, stopping) is var (why, next))
            {
                return ($"its pod {pod.Name} cannot start: {why}", next);
            }
        }

        bool waitsForEnd = workload.Kind is "StatefulSet" or "DaemonSet" || workload.Object.Spec.Get("strategy").Text("type") == "Recreate";
        if (waitsForEnd && Array.Find(workload.Pods, IsOverdue) is { } held)
        {
            return ExplainEnding(held);
        }

        if (FindRejected(workload) is { } rejected)
        {
            return ($"{rejected.Spec.Text("nodeName")} rejects its pods: {rejected.Status.Text("message")}", Why(rejected));
        }

        if (workload.Kind == "StatefulSet" && await FindLastRejectionAsync(workload, stopping) is { } rejection)
        {
            return ($"each of its new pods fails at once: {rejection.Root.Text("message")}",
                $"correct that: kubectl edit statefulset/{workload.Object.Name} --namespace {workload.Object.Namespace}");
        }

        return await FindRefusalAsync(workload, stopping) is { } refusal
            ? ($"its pods are refused: {refusal}",
                $"kapell why {workload.Kind.ToLowerInvariant()}/{workload.Object.Name} --namespace {workload.Object.Namespace}")
            : null;
    }

    /// <summary>Finds the CronJobs that have run before, and whose Jobs are now refused, as by a quota.</summary>
    private async Task<List<ProblemException>> FindRefusedSchedulesAsync(List<Workload> workloads, CancellationToken stopping)
    {
        KubeObject[] schedules = [.. workloads.Where(static workload => workload.Kind == "CronJob").Select(static w => w.Object)
            .Where(static schedule => schedule.Status.Has("lastSuccessfulTime") && !schedule.Spec.Bool("suspend"))];
        if (schedules.Length == 0)
        {
            return [];
        }

        ListOptions ofSchedules = ListOptions.None with { FieldSelector = "involvedObject.kind=CronJob" };
        ILookup<string, KubeObject> events = (await client.ListAsync(Resources.Events, "", ofSchedules, stopping)).Items
            .Where(static told => told.Root.Text("reason") is "FailedCreate" or "SuccessfulCreate")
            .ToLookup(static told => told.Root.Get("involvedObject").Text("uid"));
        List<ProblemException> found = [];
        foreach (KubeObject schedule in schedules)
        {
            KubeObject? last = events[schedule.Uid].MaxBy(static told => (told.ResourceVersion.Length, told.ResourceVersion));
            if (last?.Root.Text("reason") == "FailedCreate" && IsLongAgo(TimeOf(last.Root, "firstTimestamp")))
            {
                string why = $"CronJob {schedule.Key} is down, because its Jobs are refused: {last.Root.Text("message")}";
                found.Add(new(VisibleText.Line(why),
                    VisibleText.Line($"kapell why cronjob/{schedule.Name} --namespace {schedule.Namespace}")));
            }
        }

        return found;
    }

    /// <returns>The last of the pods that a kubelet has been rejecting for a while, and not from the workload's start.</returns>
    private KubeObject? FindRejected(Workload workload)
    {
        KubeObject[] rejected = [.. workload.Pods.Where(static pod => pod.Status.Text("phase") == "Failed" && pod.Status.Has("reason")
            && !pod.Status.Items("containerStatuses").Any()).OrderBy(BirthOf)];
        return rejected.Length >= RejectionsMin && IsLongAgo(BirthOf(rejected[0])) && !IsLongAgo(BirthOf(rejected[^1]))
            && IsWellAfter(BirthOf(rejected[0]), BirthOf(workload.Object)) ? rejected[^1] : null;
    }

    /// <summary>A StatefulSet replaces a rejected pod at once, so only the events of that name remain.</summary>
    private async Task<KubeObject?> FindLastRejectionAsync(Workload set, CancellationToken stopping)
    {
        string NameOf(int index) => $"{set.Object.Name}-{set.Object.Spec.Get("ordinals").Long("start") + index}";
        string name = Enumerable.Range(0, set.Pods.Length + 1).Select(NameOf)
            .First(name => !Array.Exists(set.Pods, pod => pod.Name == name && pod.IsReady()));
        ListOptions ofName = ListOptions.None with { FieldSelector = $"involvedObject.kind=Pod,involvedObject.name={name},type=Warning" };
        KubeObject[] warnings = [.. (await client.ListAsync(Resources.Events, set.Object.Namespace, ofName, stopping)).Items];
        KubeObject[] recent = [.. warnings.Where(warning => !IsLongAgo(BirthOf(warning)))];
        bool isLasting = warnings.Any(warning => IsLongAgo(BirthOf(warning)))
            && warnings.Min(BirthOf) > BirthOf(set.Object) // Earlier ones are of a former StatefulSet with this name.
            && IsWellAfter(warnings.Min(BirthOf), BirthOf(set.Object));
        return isLasting && recent.DistinctBy(static warning => warning.Root.Get("involvedObject").Text("uid")).Count() > RejectionsMin
            ? recent.MaxBy(BirthOf) : null;
    }

    private bool IsOverdue(KubeObject pod) => time.GetUtcNow() - TimeOf(pod.Metadata, "deletionTimestamp") >= Grace;

    private static (string Why, string Next) ExplainEnding(KubeObject pod)
    {
        string named = $"pod {pod.Name} --namespace {pod.Namespace}", node = pod.Spec.Text("nodeName");
        return pod.Metadata.Items("finalizers").Any()
            ? ($"its pod {pod.Name} cannot be replaced while it has the finalizer {pod.Metadata.Items("finalizers").First()}",
                "start that finalizer's controller; if it is gone for good: "
                    + $"kubectl patch {named} -p '{{\"metadata\": {{\"finalizers\": null}}}}'")
            : ($"its deleted pod {pod.Name} does not end on {node}",
                $"kapell logs kubelet, on {node}, says why; look for a disk that hangs. If the pod cannot write any more: "
                    + $"kubectl delete {named} --force");
    }

    /// <returns>Null unless the workload's controller has been failing to create a pod for a while, and not from the start.</returns>
    private async Task<string?> FindRefusalAsync(Workload workload, CancellationToken stopping)
    {
        KubeObject owner = workload.Object;
        bool IsLasting(DateTimeOffset? since) => IsLongAgo(since) && IsWellAfter(since, BirthOf(owner));
        if (workload.Kind is "Deployment" or "ReplicaSet")
        {
            JsonElement failure = owner.Condition("ReplicaFailure"), progress = owner.Condition("Progressing");
            if (progress.Text("reason") == "ReplicaSetCreateError" && IsLasting(TimeOf(progress, "lastTransitionTime")))
            {
                return progress.Text("message");
            }

            return failure.Text("status") == "True" && IsLasting(TimeOf(failure, "lastTransitionTime")) ? failure.Text("message") : null;
        }

        (string kind, KubeObject? creator) = workload.Kind switch
        {
            "StatefulSet" or "DaemonSet" => (workload.Kind, owner),
            "CronJob" when owner.Status.Has("lastSuccessfulTime") => ("Job", await client.FindAsync(Resources.Jobs,
                new ObjectKey(owner.Namespace, owner.Status.Items("active").First().Text("name")), stopping)),
            _ => ("", null),
        };
        return creator is not null && await RefusedWorkloads.FindLastAsync(client, kind, creator, stopping) is { } last
            && IsLasting(TimeOf(last.Root, "firstTimestamp")) ? last.Root.Text("message") : null;
    }

    /// <returns>Null if the fault is the program's, or nothing has failed yet, as during a pull.</returns>
    private async Task<(string Why, string Next)?> ExplainAsync(KubeObject pod, CancellationToken stopping)
    {
        string why = Why(pod), node = pod.Spec.Text("nodeName");
        string damaged = $"if its image's files on {node} are damaged: {reset(node)}";
        if (node.Length == 0)
        {
            JsonElement scheduled = pod.Condition("PodScheduled");
            string move = PodReferences.ClaimsOf(pod) is [var claim, ..]
                ? $"; if its claim is on the wrong node: kapell volumes move {pod.Namespace}/{claim} NODE" : "";
            return await FindRejectedBindingAsync(pod, stopping) is { } rejection ? (rejection, why)
                : scheduled.Text("reason") == "Unschedulable" ? (scheduled.Text("message"), why + move) : null;
        }

        // A container that runs and is not ready may only be waiting for one that cannot start.
        JsonElement[] unready = [.. pod.Status.Items("initContainerStatuses").Concat(pod.Status.Items("containerStatuses"))
            .Where(container => !container.Bool("ready") && !HasEndedForGood(pod, container))];
        if (unready.Length == 0 && pod.Status.Text("phase") == "Running")
        {
            return null;
        }

        if (unready.Any(IsUpToProgram) && unready.All(container => IsUpToProgram(container) || AwaitsItsTurn(container)))
        {
            foreach (JsonElement ended in unready.Where(container => IsUpToProgram(container) && !container.Get("state").Has("running")))
            {
                string line = await ReadLastLineAsync(pod, ended.Text("name"), stopping);
                if (Array.Exists(DamageSigns, sign => line.EndsWith(sign, StringComparison.Ordinal)))
                {
                    return (line, $"{why}; {damaged}");
                }
            }

            return null;
        }

        ListOptions ofPod = ListOptions.None with { FieldSelector = $"involvedObject.uid={pod.Uid},type=Warning" };
        if ((await client.ListAsync(Resources.Events, pod.Namespace, ofPod, stopping)).Items
            .Where(static warning => warning.Root.Text("reason") is not ("BackOff" or "FailedScheduling" or "NodeNotReady" or "Unhealthy"))
            .MaxBy(static warning => (warning.Root.Text("reason") != "FailedSync", warning.Root.Text("lastTimestamp"),
                warning.Root.Text("message").Length)) is not { } last)
        {
            return (time.GetUtcNow() - DownSince(pod))?.Duration() >= SilenceMax
                ? ($"it has waited on {node} for over {SilenceMax.TotalMinutes:0} minutes, without an error",
                    $"{why}; on {node}, look for a share or disk that hangs, or a pull that does not advance") : null;
        }

        string next = last.Root.Text("reason") switch
        {
            "FailedKillPod" => $"kubectl delete pod {pod.Name} --namespace {pod.Namespace}",
            _ when SandboxFaults.StartErrors(pod).Any() => $"{why}; make sure that /run on {node} has room; {damaged}",
            _ => why,
        };
        return (last.Root.Text("message"), next);
    }

    /// <summary>A failed binding shows only in an event, and the pod's condition may be older.</summary>
    private async Task<string?> FindRejectedBindingAsync(KubeObject pod, CancellationToken stopping)
    {
        ListOptions ofPod = ListOptions.None with { FieldSelector = $"involvedObject.uid={pod.Uid},reason=FailedScheduling" };
        string? last = (await client.ListAsync(Resources.Events, pod.Namespace, ofPod, stopping)).Items
            .MaxBy(static failure => (failure.ResourceVersion.Length, failure.ResourceVersion))?.Root.Text("message");
        return last?.StartsWith("binding rejected", StringComparison.Ordinal) == true ? last : null;
    }

    private static bool HasEndedForGood(KubeObject pod, JsonElement container) =>
        container.Get("state").Has("terminated") && pod.Spec.Text("restartPolicy") switch
        {
            "Never" => true,
            "OnFailure" => container.Get("state", "terminated").Long("exitCode") == 0,
            _ => false,
        };

    private static bool AwaitsItsTurn(JsonElement container) =>
        container.Get("state", "waiting").Text("reason") is "PodInitializing" or "ContainerCreating";

    /// <summary>True if a container's program runs, or ends by itself. One that stays ended cannot start again.</summary>
    private bool IsUpToProgram(JsonElement container)
    {
        JsonElement state = container.Get("state");
        bool backsOff = state.Get("waiting").Text("reason") == "CrashLoopBackOff";
        JsonElement end = (backsOff ? container.Get("lastState") : state).Get("terminated");
        return state.Has("running")
            || (end.Text("reason") is "Error" or "OOMKilled" or "Completed" && (backsOff || !IsLongAgo(TimeOf(end, "finishedAt"))));
    }

    /// <returns>Empty if the log is gone, as when the container has just started again, or if its node does not send it.</returns>
    private async Task<string> ReadLastLineAsync(KubeObject pod, string container, CancellationToken stopping)
    {
        if (_silentNodes.Contains(pod.Spec.Text("nodeName")))
        {
            return "";
        }

        Uri route = new($"/api/v1/namespaces/{pod.Namespace}/pods/{pod.Name}/log?container={container}&tailLines=1&limitBytes=1000",
            UriKind.Relative);
        using CancellationTokenSource deadline = new(LogWithin, time);
        using CancellationTokenRegistration stop = stopping.Register(deadline.Cancel);
        try
        {
            using HttpRequestMessage request = new(HttpMethod.Get, route);
            using HttpResponseMessage answer = await client.SendAsync(request, deadline.Token);
            return answer.IsSuccessStatusCode ? (await answer.Content.ReadAsStringAsync(deadline.Token)).Trim() : "";
        }
        catch (OperationCanceledException) when (!stopping.IsCancellationRequested)
        {
            _silentNodes.Add(pod.Spec.Text("nodeName"));
            return "";
        }
    }
}
