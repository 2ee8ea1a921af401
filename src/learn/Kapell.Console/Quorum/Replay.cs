namespace Kapell.WebConsole.Quorum;

/// <summary>A write or an election, as the members of a store recorded it.</summary>
/// <param name="Kind"><c>write</c> or <c>election</c>.</param>
/// <param name="Members">All members, as they were before the first step.</param>
/// <param name="Sides">The groups of members that reach each other.</param>
/// <param name="Key">The written key; empty for an election.</param>
/// <param name="Index">The write's place in the log; 0 if it reached none.</param>
internal sealed record Replay(string Kind, IReadOnlyList<ReplayMember> Members, IReadOnlyList<IReadOnlyList<string>> Sides, int Majority,
    IReadOnlyList<ReplayStep> Steps, string Key = "", string Value = "", ulong Index = 0);

/// <param name="Answers">False for a member whose events could not be read.</param>
/// <param name="Value">The member's own value of the key; null if it has none.</param>
internal sealed record ReplayMember(string Name, bool Answers, bool Leads, ulong Term, string? Value);

/// <summary>Events of one kind that follow each other.</summary>
/// <param name="Kind">The kind of the recorded events; a follower's commit is <c>apply</c>.</param>
/// <param name="Micros">The time of the last of the events, since the first step.</param>
/// <param name="From">The members that act, or send.</param>
/// <param name="To">The members that receive.</param>
internal sealed record ReplayStep(string Kind, long Micros, IReadOnlyList<string> From, IReadOnlyList<string> To, ulong Term,
    string English, string Korean);
