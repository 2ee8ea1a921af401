using System.Text.Json;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>
/// Finds the nodes whose containerd cannot start a pod because of its database or a CNI plugin. CRI reports that only as text.
/// </summary>
internal sealed class SandboxFaults(IEnumerable<KubeObject> pods)
{
    public const string EventsPath = "/api/v1/events?fieldSelector=reason%3DFailedCreatePodSandBox";

    private static readonly string[] Signs =
    [
        "missing parent", "failed to rename", "invalid database", "bucket: not found", "snapshot does not exist", "failed to mount rootfs",
        "sandboxes end as soon as they start",
    ];

    private static readonly string[] PluginSigns = ["failed to find plugin", "fork/exec", "netplugin failed"];

    private readonly KubeObject[] _unready = [.. pods
        .Where(static pod => pod.Status.Text("phase") is "Pending" or "Running" && pod.Spec.Has("nodeName") && !pod.IsReady())];

    public bool NeedsEvents => Array.Exists(_unready, LacksSandbox);

    /// <param name="events">The items of <see cref="EventsPath"/>.</param>
    public IEnumerable<string> DamagedSnapshotsIn(IEnumerable<KubeObject> events)
    {
        HashSet<string> refused =
            [.. events.Where(static e => IsSign(e.Root.Text("message"))).Select(static e => e.Root.Get("involvedObject").Text("uid"))];
        return _unready.Where(pod => (LacksSandbox(pod) && refused.Contains(pod.Uid)) || StartErrors(pod).Any(IsSign))
            .Select(static pod => pod.Spec.Text("nodeName")).Distinct();
    }

    /// <summary>The nodes on which a CNI plugin is missing or does not run, each with containerd's message.</summary>
    /// <param name="events">The items of <see cref="EventsPath"/>.</param>
    public IEnumerable<(string Node, string Message)> BrokenPluginsIn(IEnumerable<KubeObject> events)
    {
        IEnumerable<(string Node, string Message)> failures =
            from failure in events
            let message = failure.Root.Text("message")
            let plugin = message.IndexOf("plugin type=", StringComparison.Ordinal)
            where plugin >= 0 && Array.Exists(PluginSigns, sign => message.Contains(sign, StringComparison.Ordinal))
            join pod in _unready.Where(LacksSandbox) on failure.Root.Get("involvedObject").Text("uid") equals pod.Uid
            select (pod.Spec.Text("nodeName"), message[plugin..]);
        return failures.DistinctBy(static failure => failure.Node);
    }

    private static bool LacksSandbox(KubeObject pod) => pod.Condition("PodReadyToStartContainers").Text("status") != "True";

    private static bool IsSign(string message) => Array.Exists(Signs, sign => message.Contains(sign, StringComparison.Ordinal))
        && !message.Contains("no space left", StringComparison.Ordinal);

    /// <summary>The runtime's reasons for not starting the pod's containers. What a container says about its own end is left out.</summary>
    public static IEnumerable<string> StartErrors(KubeObject pod) =>
        from container in pod.Status.Items("initContainerStatuses").Concat(pod.Status.Items("containerStatuses"))
        where container.Get("state").Has("waiting")
        from state in (JsonElement[])[container.Get("state", "waiting"), container.Get("lastState", "terminated")]
        where state.Text("reason") is "CreateContainerError" or "RunContainerError" or "StartError"
        select state.Text("message");
}
