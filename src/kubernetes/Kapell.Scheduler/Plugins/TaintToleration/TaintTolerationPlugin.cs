using Kapell.Core.Nodes;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.TaintToleration;

/// <summary>
/// Rejects nodes with NoSchedule or NoExecute taints that the pod does not tolerate. Untolerated PreferNoSchedule taints only lower the
/// score.
/// </summary>
public sealed class TaintTolerationPlugin : IFilterPlugin, IScorePlugin
{
    private PodInfo? _pod;
    private IReadOnlyList<Taint>? _taints;
    private FilterResult _result;

    /// <inheritdoc/>
    public string Name => "TaintToleration";

    /// <inheritdoc/>
    public int Weight { get; init; } = 3;

    /// <inheritdoc/>
    public bool MayHelp(PodInfo pod, ClusterChange change) => change.MakesFit(this, pod);

    /// <inheritdoc/>
    public FilterResult Filter(PodInfo pod, NodeInfo node)
    {
        if (node.Taints.Count == 0)
        {
            return FilterResult.Fits;
        }

        // Most nodes share their taint list with the previous node, so the last result is reused.
        if (!ReferenceEquals(pod, _pod) || !ReferenceEquals(node.Taints, _taints))
        {
            (_pod, _taints, _result) = (pod, node.Taints, Filter(pod, node.Taints));
        }

        return _result;
    }

    /// <inheritdoc/>
    public bool BeginScore(PodInfo pod, IReadOnlyList<NodeInfo> fitting)
    {
        IReadOnlyList<Taint>? last = null;
        foreach (NodeInfo node in fitting)
        {
            if (!ReferenceEquals(node.Taints, last) && node.Taints.Any(static t => t.Effect == "PreferNoSchedule"))
            {
                return true;
            }

            last = node.Taints;
        }

        return false;
    }

    /// <inheritdoc/>
    public long Score(PodInfo pod, NodeInfo node) =>
        node.Taints.Count == 0 ? 0 : node.Taints.Count(taint => taint.Effect == "PreferNoSchedule"
            && !pod.Tolerations.Any(t => t.Effect is "" or "PreferNoSchedule" && t.Tolerates(taint)));

    /// <inheritdoc/>
    public void Normalize(Span<long> scores) => Scores.ScaleToMax(scores, reverse: true);

    private static FilterResult Filter(PodInfo pod, IReadOnlyList<Taint> taints)
    {
        foreach (Taint taint in taints)
        {
            if (taint.Effect is "NoSchedule" or "NoExecute" && !pod.Tolerations.Any(t => t.Tolerates(taint)))
            {
                return FilterResult.Never($"node(s) had untolerated taint {taint}");
            }
        }

        return FilterResult.Fits;
    }
}
