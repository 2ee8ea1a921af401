using System.Text.Json;
using Kapell.Machinery;
using Kapell.Story.Diagnosis;

namespace Kapell.WebConsole.Cluster;

/// <summary>The fields of a node that the overview needs.</summary>
/// <param name="State">x not ready, p under pressure, c cordoned, or a space if healthy.</param>
/// <param name="Capacity">The node's allocatable number of pods.</param>
internal sealed record NodeSummary(string Name, char State, long Capacity)
{
    public static NodeSummary Of(KubeObject node)
    {
        JsonElement[] conditions = [.. node.Status.Items("conditions")];
        bool isReady = conditions.Any(static c => c.Text("type") == "Ready" && c.Text("status") == "True");
        char state = !isReady ? 'x' : conditions.Any(static c => c.Text("type") != "Ready" && c.Text("status") == "True") ? 'p'
            : node.Spec.Bool("unschedulable") ? 'c' : ' ';
        return new NodeSummary(node.Name, state,
            Quantity.TryParse(node.Status.Get("allocatable").Text("pods"), out Quantity pods) ? pods.Value : 110);
    }
}

/// <summary>The fields of a pod that the overview needs.</summary>
internal sealed record PodSummary(string Namespace, string Name, string Node, string Phase, bool IsReady)
{
    public static PodSummary Of(KubeObject pod) => new(pod.Namespace, pod.Name, pod.Spec.Text("nodeName"), pod.Status.Text("phase"),
        pod.Status.Items("conditions").Any(static c => c.Text("type") == "Ready" && c.Text("status") == "True"));
}

/// <summary>A node with its pods.</summary>
/// <param name="State">See <see cref="NodeSummary.State"/>; empty if healthy.</param>
internal sealed record PlacedView(string Node, string State, IReadOnlyList<PodSummary> Pods);

/// <summary>The status of a hosted cluster.</summary>
/// <param name="Fault">The reason why it is not Ready, or Degraded; otherwise empty.</param>
internal sealed record HostedSummary(string Name, string Phase, string Version, DateTimeOffset? LastBackup, string Fault)
{
    public static GroupVersionResource Resource { get; } = new("kapell.io", "v1alpha1", "clusters");

    public static HostedSummary Of(KubeObject cluster)
    {
        string phase = cluster.Status.Text("phase"), condition = phase is "Ready" or "Sleeping" ? "Degraded" : "Ready";
        return new(cluster.Key.ToString(), phase, cluster.Status.Text("version"), cluster.Status.Time("lastBackup"),
            cluster.Status.Items("conditions").FirstOrDefault(c => c.Text("type") == condition).Text("message"));
    }
}
