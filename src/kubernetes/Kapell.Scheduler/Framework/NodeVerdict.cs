namespace Kapell.Scheduler.Framework;

/// <summary>The filter and score results of one node for one pod.</summary>
/// <param name="Filter">The plugin that rejects the node; empty when the pod fits.</param>
/// <param name="Reasons">The reasons for the rejection.</param>
/// <param name="Scores">The weighted score of each plugin; empty for a rejected node.</param>
public sealed record NodeVerdict(string Node, string Filter, IReadOnlyList<string> Reasons,
    IReadOnlyList<(string Plugin, long Points)> Scores)
{
    /// <summary>True if no filter rejected the node.</summary>
    public bool IsFit => Filter.Length == 0;

    /// <summary>The sum of the weighted scores.</summary>
    public long Total => Scores.Sum(static s => s.Points);
}
