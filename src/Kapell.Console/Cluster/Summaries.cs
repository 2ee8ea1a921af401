using System.Globalization;
using System.Text.Json;
using Kapell.Machinery;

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
/// <param name="Reason">The reason why the pod is not ready; empty if it is ready, has succeeded or is being deleted.</param>
internal sealed record PodSummary(string Namespace, string Name, string Node, string Phase, string Reason, DateTimeOffset? Created)
{
    /// <summary>True if the reason is a normal part of a pod's startup.</summary>
    public bool IsStarting => Reason is "Pending" or "ContainerCreating" or "PodInitializing" or "NotReady";

    public static PodSummary Of(KubeObject pod)
    {
        string phase = pod.Status.Text("phase");
        bool isWell = phase == "Succeeded" || pod.IsDeleting
            || pod.Status.Items("conditions").Any(static c => c.Text("type") == "Ready" && c.Text("status") == "True");
        return new PodSummary(pod.Namespace, pod.Name, pod.Spec.Text("nodeName"), phase, isWell ? "" : ReasonOf(pod, phase),
            TimeOf(pod.Metadata.Text("creationTimestamp")));
    }

    public static DateTimeOffset? TimeOf(string text) =>
        DateTimeOffset.TryParse(text, CultureInfo.InvariantCulture, out DateTimeOffset time) ? time : null;

    private static string ReasonOf(KubeObject pod, string phase)
    {
        string waiting = pod.Status.Items("initContainerStatuses").Concat(pod.Status.Items("containerStatuses"))
            .Select(static c => c.Get("state", "waiting").Text("reason")).FirstOrDefault(static r => r.Length > 0, "");
        string placing = pod.Status.Items("conditions")
            .FirstOrDefault(static c => c.Text("type") == "PodScheduled" && c.Text("status") == "False")
            .Text("reason");
        return waiting.Length > 0 ? waiting : placing.Length > 0 ? placing : phase == "Running" ? "NotReady" : phase;
    }
}
