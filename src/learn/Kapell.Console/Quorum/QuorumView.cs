namespace Kapell.WebConsole.Quorum;

/// <summary>The quorum as the page shows it.</summary>
/// <param name="Facts">The members.</param>
/// <param name="Sides">The groups of members that can reach each other; more than one during a network partition.</param>
/// <param name="Moments">The timeline of elections, failures and partitions, oldest first.</param>
internal sealed record QuorumView(QuorumFacts Facts, IReadOnlyList<Side> Sides, IReadOnlyList<Moment> Moments);

/// <summary>One side of a network partition: members that can reach each other.</summary>
/// <param name="Members">The members' names.</param>
/// <param name="Writes">True if this side has a leader and a majority, and so accepts writes.</param>
internal sealed record Side(IReadOnlyList<string> Members, bool Writes)
{
    /// <summary>Two members are on the same side if no cut separates them.</summary>
    public static IReadOnlyList<Side> Of(QuorumFacts facts) =>
    [
        .. facts.Members
            .GroupBy(m => string.Concat(facts.Cuts.Select(c => c.Contains(m.Name) ? '1' : '0')), StringComparer.Ordinal)
            .Select(g => new Side([.. g.Select(static m => m.Name)],
                facts.Leader.Length > 0 && g.Any(m => m.Name == facts.Leader))),
    ];
}
