using System.Text.Json;
using Kapell.Core.Nodes;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.NodeAffinity;

/// <summary>nodeSelector and required node affinity must match; preferred terms add their weights.</summary>
public sealed class NodeAffinityPlugin : IFilterPlugin, IScorePlugin
{
    private readonly IReadOnlyList<NodeSelectorTerm>? _required;
    private readonly IReadOnlyList<(long Weight, NodeSelectorTerm Term)> _preferred;

    /// <summary>Creates the plugin.</summary>
    /// <param name="added">A node affinity that applies to every pod in addition to its own.</param>
    public NodeAffinityPlugin(JsonElement added = default)
    {
        JsonElement required = added.Get("requiredDuringSchedulingIgnoredDuringExecution");
        _required = required.ValueKind == JsonValueKind.Object ? [.. required.Items("nodeSelectorTerms").Select(NodeSelectorTerm.From)]
            : null;
        _preferred = [.. added.Items("preferredDuringSchedulingIgnoredDuringExecution")
            .Select(static p => (p.Long("weight"), NodeSelectorTerm.From(p.Get("preference"))))];
    }

    /// <inheritdoc/>
    public string Name => "NodeAffinity";

    /// <inheritdoc/>
    public int Weight { get; init; } = 2;

    /// <inheritdoc/>
    public bool Concerns(PodInfo pod) => _required is not null || pod.NodeSelector.Count > 0 || pod.RequiredNodeTerms is not null;

    /// <inheritdoc/>
    public bool MayHelp(PodInfo pod, ClusterChange change) => change.MakesFit(this, pod);

    /// <inheritdoc/>
    public FilterResult Filter(PodInfo pod, NodeInfo node)
    {
        if (_required is not null && !Any(_required, node.Node!))
        {
            return FilterResult.Never("node(s) didn't match scheduler-enforced node affinity");
        }

        foreach ((string key, string want) in pod.NodeSelector)
        {
            if (!node.Node!.Labels.TryGetValue(key, out string? have) || have != want)
            {
                return Refused;
            }
        }

        return pod.RequiredNodeTerms is null || Any(pod.RequiredNodeTerms, node.Node!) ? FilterResult.Fits : Refused;
    }

    /// <inheritdoc/>
    public bool BeginScore(PodInfo pod, IReadOnlyList<NodeInfo> fitting) => pod.PreferredNodeTerms.Count + _preferred.Count > 0;

    /// <inheritdoc/>
    public long Score(PodInfo pod, NodeInfo node) => Sum(pod.PreferredNodeTerms, node.Node!) + Sum(_preferred, node.Node!);

    /// <inheritdoc/>
    public void Normalize(Span<long> scores) => Scores.ScaleToMax(scores, reverse: false);

    private static FilterResult Refused => FilterResult.Never("node(s) didn't match Pod's node affinity/selector");

    private static bool Any(IReadOnlyList<NodeSelectorTerm> terms, KubeObject node) => terms.Any(t => t.Matches(node));

    private static long Sum(IReadOnlyList<(long Weight, NodeSelectorTerm Term)> terms, KubeObject node)
    {
        long sum = 0;
        foreach ((long weight, NodeSelectorTerm term) in terms)
        {
            sum += term.Matches(node) ? weight : 0;
        }

        return sum;
    }
}
