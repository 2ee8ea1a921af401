using Kapell.Autoscaler.Groups;
using Kapell.Autoscaler.ScaleDown;

namespace Kapell.Autoscaler;

/// <summary>The options of the scaling loop.</summary>
/// <param name="Pause">The scan interval between two rounds.</param>
/// <param name="ScaleDown">False if nodes are only added.</param>
/// <param name="Removal">The timeouts and limits for removing nodes.</param>
/// <param name="Usual">The defaults for node groups without settings of their own.</param>
internal sealed record AutoscalerOptions(TimeSpan Pause, bool ScaleDown, RemovalSettings Removal, ScaleDownSettings Usual)
{
    public string Namespace { get; init; } = "kube-system";

    /// <summary>The name of the status ConfigMap; empty to write none.</summary>
    public string StatusName { get; init; } = "cluster-autoscaler-status";

    /// <summary>How long scale-down is suspended after a scale-up.</summary>
    public TimeSpan DelayAfterAdd { get; init; }

    /// <summary>The maximum number of nodes whose deletion candidate taint is added or removed in one round.</summary>
    public int MarksMax { get; init; } = 10;

    /// <summary>True if groups below their minimum size are scaled up even without pending pods.</summary>
    public bool EnforcesMinSize { get; init; }
}
