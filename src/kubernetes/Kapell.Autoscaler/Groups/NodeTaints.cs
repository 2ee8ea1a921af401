using Kapell.Machinery;

namespace Kapell.Autoscaler.Groups;

/// <summary>The taints that upstream's cluster autoscaler puts on nodes.</summary>
internal static class NodeTaints
{
    /// <summary>The NoSchedule taint of a node that is being removed. Its value is the Unix time in seconds.</summary>
    public const string ToBeDeleted = "ToBeDeletedByClusterAutoscaler";

    /// <summary>The PreferNoSchedule taint of an unneeded node.</summary>
    public const string Candidate = "DeletionCandidateOfClusterAutoscaler";

    public static bool Has(KubeObject node, string key) => node.Spec.Items("taints").Any(t => t.Text("key") == key);
}
