using System.Text;

namespace Kapell.Scheduler.Framework;

/// <summary>The result of filtering the nodes for one pod.</summary>
public sealed class Candidates
{
    private readonly SortedDictionary<string, int> _reasons = new(StringComparer.Ordinal);

    /// <summary>The feasible nodes, which passed all filters.</summary>
    public List<NodeInfo> Fitting { get; } = [];

    /// <summary>The names of nodes where preemption would not help (UnschedulableAndUnresolvable).</summary>
    public HashSet<string> Hopeless { get; } = new(StringComparer.Ordinal);

    /// <summary>The filter plugins that rejected at least one node. Rejections by extenders are not recorded here.</summary>
    public HashSet<IFilterPlugin> Refusers { get; } = [];

    /// <summary>The number of nodes that were evaluated.</summary>
    public int Considered { get; set; }

    /// <summary>Records why a node was rejected.</summary>
    public void Refuse(string node, FilterResult result)
    {
        if (result.Unresolvable)
        {
            Hopeless.Add(node);
        }

        foreach (string reason in result.Reasons!)
        {
            _reasons[reason] = _reasons.GetValueOrDefault(reason) + 1;
        }
    }

    /// <summary>Returns the FailedScheduling message in upstream's format.</summary>
    public string Explain()
    {
        if (Considered == 0)
        {
            return "no nodes available to schedule pods";
        }

        StringBuilder text = new($"0/{Considered} nodes are available: ");
        text.AppendJoin(", ", _reasons.Select(r => $"{r.Value} {r.Key}").Order(StringComparer.Ordinal));
        return text.Append('.').ToString();
    }
}
