using System.Text.Json;
using Kapell.Base;
using Kapell.Client;
using Kapell.Component;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>
/// Finds the workloads that have run, and are down because their pods cannot start, whatever the cause. A new workload that has never run,
/// and a program that fails by itself, are no faults of the cluster.
/// </summary>
/// <param name="reset">Gives the command that empties a node's containerd.</param>
internal sealed class StuckPods(KubeClient client, Func<string, string> reset, TimeProvider time)
{
    private const int WorkloadsMax = 20, ProblemsMax = 5;

    /// <summary>Within this time, a pod that is down may be starting, and a workload's new pod may be its first.</summary>
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(30);

    /// <summary>The words of runc and of the dynamic linker for a program or library that is empty or damaged.</summary>
    private static readonly string[] DamageSigns = [": exec format error", ": file too short", ": invalid ELF header"];

    public async Task<List<ProblemException>> FindAsync(IEnumerable<KubeObject> pods, CancellationToken stopping)
    {
        IEnumerable<KubeObject> down = pods.Where(static pod => !pod.IsDeleting && pod.Status.Text("phase") is "Pending" or "Running")
            .Where(static pod => KindOf(OwnerOf(pod)) is not null).GroupBy(static pod => OwnerOf(pod).Text("uid"))
            .Where(static workload => !workload.Any(static pod => pod.IsReady())).Select(static workload => workload.First());
        List<ProblemException> found = [];
        foreach (KubeObject pod in down.Where(pod => time.GetUtcNow() - DownSince(pod) >= Grace).Take(WorkloadsMax))
        {
            if (found.Count < ProblemsMax && await HasRunAsync(pod, stopping) && await ExplainAsync(pod, stopping) is { } problem)
            {
                found.Add(problem);
            }
        }

        return found;
    }

    private static JsonElement OwnerOf(KubeObject pod) =>
        pod.Metadata.Items("ownerReferences").FirstOrDefault(static owner => owner.Bool("controller"));

    private static GroupVersionResource? KindOf(JsonElement owner) => owner.Text("kind") switch
    {
        "ReplicaSet" => Resources.ReplicaSets,
        "StatefulSet" => Resources.StatefulSets,
        "DaemonSet" => Resources.DaemonSets,
        _ => null,
    };

    private static DateTimeOffset? TimeOf(JsonElement parent, string field) =>
        KubeTime.TryParse(parent.Text(field), out DateTimeOffset at) ? at : null;

    private static DateTimeOffset? DownSince(KubeObject pod) =>
        TimeOf(pod.Condition("Ready"), "lastTransitionTime") ?? TimeOf(pod.Metadata, "creationTimestamp");

    /// <summary>True if a container's program runs, or has ended by itself.</summary>
    private static bool IsUpToProgram(JsonElement container)
    {
        JsonElement state = container.Get("state");
        JsonElement end = state.Get("waiting").Text("reason") == "CrashLoopBackOff" ? container.Get("lastState") : state;
        return state.Has("running") || end.Get("terminated").Text("reason") is "Error" or "OOMKilled" or "Completed";
    }

    private static ProblemException Problem(KubeObject pod, string why, string next) => new(
        VisibleText.Line($"{OwnerOf(pod).Text("kind")} {pod.Namespace}/{OwnerOf(pod).Text("name")} is down, because its pod {pod.Name} "
            + $"cannot start: {why}"), VisibleText.Line(next));

    /// <summary>True if the pod has once been ready, or replaces another.</summary>
    private async Task<bool> HasRunAsync(KubeObject pod, CancellationToken stopping)
    {
        if (DownSince(pod) - TimeOf(pod.Status, "startTime") > TimeSpan.FromSeconds(5))
        {
            return true;
        }

        JsonElement owner = OwnerOf(pod);
        return KindOf(owner) is { } kind && await client.FindAsync(kind, new(pod.Namespace, owner.Text("name")), stopping) is { } workload
            && TimeOf(pod.Metadata, "creationTimestamp") - TimeOf(workload.Metadata, "creationTimestamp") >= Grace;
    }

    /// <returns>Null if the fault is the program's, or nothing has failed, as during a long pull.</returns>
    private async Task<ProblemException?> ExplainAsync(KubeObject pod, CancellationToken stopping)
    {
        string why = $"kapell why pod/{pod.Name} --namespace {pod.Namespace}", node = pod.Spec.Text("nodeName");
        string damaged = $"if its image's files on {node} are damaged: {reset(node)}";
        if (node.Length == 0)
        {
            JsonElement scheduled = pod.Condition("PodScheduled");
            return scheduled.Text("reason") == "Unschedulable" ? Problem(pod, scheduled.Text("message"), why) : null;
        }

        foreach (JsonElement container in pod.Status.Items("initContainerStatuses").Concat(pod.Status.Items("containerStatuses")))
        {
            if (!container.Bool("ready") && IsUpToProgram(container))
            {
                string line = container.Get("state").Has("running") ? "" : await ReadLastLineAsync(pod, container.Text("name"), stopping);
                return Array.Exists(DamageSigns, sign => line.EndsWith(sign, StringComparison.Ordinal))
                    ? Problem(pod, line, $"{why}; {damaged}") : null;
            }
        }

        ListOptions ofPod = ListOptions.None with { FieldSelector = $"involvedObject.uid={pod.Uid},type=Warning" };
        if ((await client.ListAsync(Resources.Events, pod.Namespace, ofPod, stopping)).Items
            .Where(static warning => warning.Root.Text("reason") is not ("BackOff" or "FailedScheduling" or "NodeNotReady" or "Unhealthy"))
            .MaxBy(static warning => (warning.Root.Text("lastTimestamp"), warning.Root.Text("message").Length)) is not { } last)
        {
            return null;
        }

        string next = last.Root.Text("reason") switch
        {
            "FailedKillPod" => $"kubectl delete pod {pod.Name} --namespace {pod.Namespace}",
            _ when SandboxFaults.StartErrors(pod).Any() => $"{why}; make sure that /run on {node} has room; {damaged}",
            _ => why,
        };
        return Problem(pod, last.Root.Text("message"), next);
    }

    /// <returns>Empty if the log is gone, as when the container has just started again.</returns>
    private async Task<string> ReadLastLineAsync(KubeObject pod, string container, CancellationToken stopping)
    {
        Uri route = new($"/api/v1/namespaces/{pod.Namespace}/pods/{pod.Name}/log?container={container}&tailLines=1&limitBytes=1000",
            UriKind.Relative);
        using HttpRequestMessage request = new(HttpMethod.Get, route);
        using HttpResponseMessage answer = await client.SendAsync(request, stopping);
        return answer.IsSuccessStatusCode ? (await answer.Content.ReadAsStringAsync(stopping)).Trim() : "";
    }
}
