using System.Text.Json;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>Judges a node by what its present kubelet reports. After a boot the stored status still says Ready.</summary>
/// <param name="stored">The Node before the kubelet started.</param>
/// <param name="start">The time just before the kubelet started.</param>
/// <param name="needsNetwork">False if the user installs the pod network later, which takes a cluster that is up.</param>
internal sealed class NodeReadiness(KubeObject? stored, DateTimeOffset start, bool needsNetwork)
{
    private const string NoNetwork = "container runtime network not ready";

    /// <returns>Null if the node is ready.</returns>
    public string? WhyNot(KubeObject? node)
    {
        if (node?.Condition("Ready") is not { ValueKind: JsonValueKind.Object } ready)
        {
            return "it did not register";
        }

        // Heartbeats have whole seconds, so the new one may equal one from the second of the start.
        string beat = ready.Text("lastHeartbeatTime");
        bool isOld = beat == stored?.Condition("Ready").Text("lastHeartbeatTime")
            && KubeTime.TryParse(beat, out DateTimeOffset at) && at.ToUnixTimeSeconds() != start.ToUnixTimeSeconds();
        return isOld ? "its kubelet has not reported yet"
            : node.IsReady() || (!needsNetwork && ready.Text("message").StartsWith(NoNetwork, StringComparison.Ordinal)) ? null
            : ready.Text("message");
    }

    /// <summary>The node's container runtime, and what it still lacks.</summary>
    public static string Describe(KubeObject node) =>
        node.Status.Get("nodeInfo").Text("containerRuntimeVersion") + (node.IsReady() ? "" : "; not Ready until you install a CNI");
}
