using System.Globalization;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Autoscaler.ScaleDown;

/// <summary>How a pod affects the removal of its node.</summary>
internal enum DrainVerdict
{
    /// <summary>The pod is not evicted and ends with the node, like a DaemonSet pod.</summary>
    Stays,

    /// <summary>The pod must be evicted and rescheduled.</summary>
    Moves,

    /// <summary>The pod prevents the removal of the node.</summary>
    Blocks,
}

/// <summary>Decides which pods block the removal of their node.</summary>
/// <remarks>Kubernetes: cluster-autoscaler/simulator/drainability/rules</remarks>
/// <param name="KeepsLocalStorage">True if pods with local storage block it.</param>
/// <param name="KeepsSystemPods">True if kube-system pods without a disruption budget block it.</param>
/// <param name="KeepsCustomPods">True if pods of custom controllers block it.</param>
internal sealed record DrainRules(bool KeepsLocalStorage = true, bool KeepsSystemPods = true, bool KeepsCustomPods = true)
{
    private const string Prefix = "cluster-autoscaler.kubernetes.io/";
    private static readonly TimeSpan LongAfterGrace = TimeSpan.FromSeconds(30);
    private static readonly string[] Replicated = ["ReplicationController", "ReplicaSet", "StatefulSet", "Job"];

    /// <param name="budgets">The remaining disruption budgets. A pod that is to be evicted is charged to them.</param>
    public (DrainVerdict Verdict, string Why) Judge(KubeObject pod, RemainingBudgets budgets, DateTimeOffset now)
    {
        string owner = pod.Metadata.Items("ownerReferences").FirstOrDefault(static r => r.Bool("controller")).Text("kind");
        string safe = pod.Annotations.GetValueOrDefault(Prefix + "safe-to-evict", "");
        if (MirrorPods.Is(pod) || HasOutlivedItsEnd(pod, now) || owner == "DaemonSet"
            || pod.Annotations.GetValueOrDefault(Prefix + "daemonset-pod") == "true")
        {
            return (DrainVerdict.Stays, "");
        }

        if (safe == "true" || IsOver(pod))
        {
            return (DrainVerdict.Moves, "");
        }

        string? why = owner.Length == 0 || (KeepsCustomPods && !Replicated.Contains(owner)) ? "is not replicated"
            : KeepsSystemPods && pod.Namespace == "kube-system" && !budgets.Knows(pod) ? "is of kube-system and has no disruption budget"
            : safe == "false" ? "is not safe to evict"
            : KeepsLocalStorage && HasLocalStorage(pod) ? "has local storage"
            : !budgets.Take(pod) ? "has a disruption budget that allows no more" : null;
        return why is null ? (DrainVerdict.Moves, "") : (DrainVerdict.Blocks, $"pod {pod.Key} {why}");
    }

    private static bool HasOutlivedItsEnd(KubeObject pod, DateTimeOffset now) =>
        pod.IsDeleting && DateTimeOffset.TryParse(pod.Metadata.Text("deletionTimestamp"), CultureInfo.InvariantCulture,
            out DateTimeOffset end)
        && end + TimeSpan.FromSeconds(pod.Spec.Long("terminationGracePeriodSeconds", 30)) + LongAfterGrace < now;

    private static bool IsOver(KubeObject pod) => pod.Status.Text("phase") switch
    {
        "Failed" => true,
        "Succeeded" => pod.Spec.Text("restartPolicy") is "Never" or "OnFailure",
        _ => false,
    };

    private static bool HasLocalStorage(KubeObject pod)
    {
        string[] spared = pod.Annotations.GetValueOrDefault(Prefix + "safe-to-evict-local-volumes", "").Split(',');
        return pod.Spec.Items("volumes")
            .Any(v => (v.Has("hostPath") || (v.Has("emptyDir") && v.Get("emptyDir").Text("medium") != "Memory"))
                && !spared.Contains(v.Text("name")));
    }
}
