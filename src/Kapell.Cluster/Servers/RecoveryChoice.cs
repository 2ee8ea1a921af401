namespace Kapell.Cluster.Servers;

/// <summary>The servers that a recovery gives up, which the user must name with <c>--lost</c>.</summary>
/// <param name="Lost">Their names, sorted. Never empty, so that a command without <c>--lost</c> confirms nothing.</param>
/// <param name="State">A sentence that says why these are given up.</param>
internal sealed record RecoveryChoice(IReadOnlyList<string> Lost, string State)
{
    /// <param name="others">The other servers of a store without a leader.</param>
    public static RecoveryChoice Of(IReadOnlyList<(string Name, bool Answers)> others)
    {
        string[] all = [.. others.Select(static o => o.Name).Order(StringComparer.Ordinal)];
        string[] silent = [.. all.Except(others.Where(static o => o.Answers).Select(static o => o.Name))];
        return silent.Length > 0 ? new(silent, $"{string.Join(',', silent)} do not answer, and this server has no majority")
            : all.Length > 0 ? new(all, "all servers answer, but none leads: an election may be under way, or port 2380 blocked")
            : new(["none"], "no other server is known, so kapell up should be enough");
    }

    public bool IsConfirmedBy(IEnumerable<string> named) => Lost.SequenceEqual(named.Order(StringComparer.Ordinal));
}
