using System.Net;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>Reads the status of a control plane's or a node's pod.</summary>
internal static class PodFacts
{
    private const string LostFiles = "delete the Cluster, and run kapell restore BACKUP --hosted";

    /// <summary>A pod that takes longer to start or to stop is stuck.</summary>
    private static readonly TimeSpan StuckAfter = TimeSpan.FromMinutes(1);

    /// <summary>Words of the scheduler, which gives its reasons only as text, and the remedy for each.</summary>
    private static readonly (string Words, string Remedy)[] Remedies =
    [
        ("Insufficient", "add a machine, or put other clusters to sleep"),
        ("unbound immediate", "the managing cluster needs a default storage class that works; see kubectl describe pvc"),
        ("PersistentVolume's node affinity", $"bring back the machine with its claim; if that is lost, {LostFiles}"),
        ("volume node affinity", $"bring back the machine with its claim; if that is lost, {LostFiles}"),
        ("node affinity/selector", "label a machine, or correct spec.nodeSelector"),
        ("untolerated taint", "bring back or untaint a machine, or add spec.tolerations"),
        ("unschedulable", "uncordon a machine"),
    ];

    public static DateTimeOffset? CreationOf(KubeObject made) =>
        KubeTime.TryParse(made.Metadata.Text("creationTimestamp"), out DateTimeOffset at) ? at : null;

    public static IPAddress? AddressOf(KubeObject? pod)
    {
        if (pod is null || pod.IsDeleting || HasEnded(pod))
        {
            return null;
        }

        return IPAddress.TryParse(pod.Status.Text("podIP"), out IPAddress? address) ? address : null;
    }

    /// <summary>True after an eviction or a node's shutdown.</summary>
    public static bool HasEnded(KubeObject pod) => pod.Status.Text("phase") is "Failed" or "Succeeded";

    /// <returns>Null unless a container has failed, or cannot be created.</returns>
    public static string? FaultOf(KubeObject pod)
    {
        foreach (JsonElement container in pod.Status.Items("initContainerStatuses").Concat(pod.Status.Items("containerStatuses")))
        {
            JsonElement state = container.Get("state"), waiting = state.Get("waiting");
            JsonElement ended = state.Has("waiting") ? container.Get("lastState", "terminated") : state.Get("terminated");
            if (ended.Long("exitCode") != 0)
            {
                return $"the pod {pod.Name} ended ({ended.Text("reason")}): {LastError(ended.Text("message"))}";
            }

            if (waiting.Text("reason") is not ("" or "ContainerCreating" or "PodInitializing" or "CrashLoopBackOff"))
            {
                string fault = $"the pod {pod.Name} cannot start ({waiting.Text("reason")}): {waiting.Text("message")}";
                bool lacksImage = waiting.Text("reason").Contains("Image", StringComparison.Ordinal);
                return lacksImage ? fault + "; kapell images build --node makes the image" : fault;
            }
        }

        return null;
    }

    /// <returns>The obstacle and its remedy; null if the pod's status shows none.</returns>
    public static string? WhyNotRunning(KubeObject pod, DateTimeOffset now)
    {
        if (FaultOf(pod) is { } fault)
        {
            return fault;
        }

        if (Unschedulable(pod) is { } refusal)
        {
            string? remedy = Array.Find(Remedies, r => refusal.Contains(r.Words, StringComparison.Ordinal)).Remedy;
            return remedy is null ? refusal : $"{refusal.TrimEnd('.', ' ')}; {remedy}";
        }

        return now - CreationOf(pod) > StuckAfter ? WhyStuck(pod) : null;
    }

    public static string WhyStopping(KubeObject pod, DateTimeOffset now)
    {
        bool isOverdue = KubeTime.TryParse(pod.Metadata.Text("deletionTimestamp"), out DateTimeOffset due) && now - due > StuckAfter;
        return isOverdue ? Silent(pod) : $"the pod {pod.Name} stops";
    }

    /// <returns>The scheduler's message; null unless it finds no node.</returns>
    public static string? Unschedulable(KubeObject pod) => pod.Status.Items("conditions")
        .Where(static c => c.Text("type") == "PodScheduled" && c.Text("status") == "False")
        .Select(c => $"the pod {pod.Name} waits for a node: {c.Text("message")}").FirstOrDefault();

    private static string Silent(KubeObject pod) =>
        $"the machine {pod.Spec.Text("nodeName")} does not report on the pod {pod.Name}; bring it back, or delete its Node";

    private static string? WhyStuck(KubeObject pod)
    {
        bool IsFalse(string type) => pod.Status.Items("conditions").Any(c => c.Text("type") == type && c.Text("status") == "False");
        if (pod.Spec.Text("nodeName").Length == 0)
        {
            return $"the pod {pod.Name} waits for its claim's volume, or for the scheduler; see kubectl describe pvc {pod.Name}";
        }

        if (IsFalse("PodReadyToStartContainers"))
        {
            return $"the pod {pod.Name} gets no volume or no network; see kubectl describe pod {pod.Name}. "
                + $"If its claim's files are lost, {LostFiles}";
        }

        // Only the node controller marks a pod as not ready while its containers are.
        return IsFalse("Ready") && !IsFalse("ContainersReady") ? Silent(pod) : null;
    }

    /// <summary>Picks the error and its remedy from the end of a container's log. Hints and stack frames are indented.</summary>
    private static string LastError(string log) => log.Replace("\n  next:", ";", StringComparison.Ordinal).Split('\n')
        .LastOrDefault(static line => line.Length > 0 && char.IsLetter(line[0]), "see kubectl logs --previous");
}
