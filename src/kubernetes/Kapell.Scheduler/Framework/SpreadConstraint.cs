using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Scheduler.Framework;

/// <summary>One entry of topologySpreadConstraints: how evenly matching pods must be spread over the values of a node label.</summary>
public sealed class SpreadConstraint
{
    private SpreadConstraint(JsonElement constraint, string ns, LabelSelector pods)
    {
        (Namespace, Pods) = (ns, pods);
        TopologyKey = constraint.Text("topologyKey");
        MaxSkew = Math.Max(1, constraint.Long("maxSkew", 1));
        MinDomains = Math.Max(1, constraint.Long("minDomains", 1));
        IsRequired = constraint.Text("whenUnsatisfiable") != "ScheduleAnyway";
        HonorsAffinity = constraint.Text("nodeAffinityPolicy") != "Ignore";
        HonorsTaints = constraint.Text("nodeTaintsPolicy") == "Honor";
    }

    /// <summary>The namespace in which matching pods are counted.</summary>
    public string Namespace { get; }

    /// <summary>The selector of the pods that are spread.</summary>
    public LabelSelector Pods { get; }

    /// <summary>The node label whose values are the topology domains.</summary>
    public string TopologyKey { get; }

    /// <summary>The maximum allowed difference between a domain's pod count and the global minimum.</summary>
    public long MaxSkew { get; }

    /// <summary>The minimum number of eligible domains. With fewer, the global minimum is treated as 0.</summary>
    public long MinDomains { get; }

    /// <summary>True for DoNotSchedule, which filters nodes; false for ScheduleAnyway, which only scores them.</summary>
    public bool IsRequired { get; }

    /// <summary>True if nodes that the pod's node affinity or selector excludes are left out of the skew (nodeAffinityPolicy).</summary>
    public bool HonorsAffinity { get; }

    /// <summary>True if nodes with taints that the pod does not tolerate are left out of the skew (nodeTaintsPolicy).</summary>
    public bool HonorsTaints { get; }

    /// <summary>Reads the constraints in the pod's spec.</summary>
    public static IReadOnlyList<SpreadConstraint> Of(KubeObject pod) =>
        [.. pod.Spec.Items("topologySpreadConstraints").Select(c => new SpreadConstraint(c, pod.Namespace, PodSelectors.With(c, pod)))];

    /// <summary>Builds a default constraint for a pod that has none, with the given selector of related pods.</summary>
    public static SpreadConstraint For(JsonElement constraint, KubeObject pod, LabelSelector pods) => new(constraint, pod.Namespace, pods);

    /// <summary>True if the pod is in the constraint's namespace, matches its selector and is not terminating.</summary>
    public bool Counts(KubeObject pod) => pod.Namespace == Namespace && !pod.IsDeleting && Pods.Matches(pod.Labels);
}
