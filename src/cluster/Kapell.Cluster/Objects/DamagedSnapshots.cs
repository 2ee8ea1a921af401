using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>Finds the nodes whose containerd cannot create a sandbox because of its own database. CRI reports that only as text.</summary>
internal sealed class DamagedSnapshots(IEnumerable<KubeObject> pods)
{
    public const string EventsPath = "/api/v1/events?fieldSelector=reason%3DFailedCreatePodSandBox";

    private static readonly string[] Signs = ["missing parent", "failed to rename", "invalid database", "bucket: not found"];

    /// <summary>The node of each pod that waits for a sandbox, by the pod's UID.</summary>
    private readonly Dictionary<string, string> _waiting = pods
        .Where(static pod => pod.Status.Text("phase") is "Pending" or "Running" && pod.Spec.Has("nodeName"))
        .Where(static pod => !pod.IsReady() && pod.Condition("PodReadyToStartContainers").Text("status") != "True")
        .ToDictionary(static pod => pod.Uid, static pod => pod.Spec.Text("nodeName"));

    public bool IsPossible => _waiting.Count > 0;

    /// <param name="events">The items of <see cref="EventsPath"/>.</param>
    public IEnumerable<string> NodesIn(IEnumerable<KubeObject> events) => events
        .Where(static e => Array.Exists(Signs, sign => e.Root.Text("message").Contains(sign, StringComparison.Ordinal)))
        .Select(e => _waiting.GetValueOrDefault(e.Root.Get("involvedObject").Text("uid"))).OfType<string>().Distinct();
}
