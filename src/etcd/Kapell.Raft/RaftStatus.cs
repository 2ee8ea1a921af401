namespace Kapell.Raft;

/// <summary>The state of a node at one moment, for metrics and for deciding whether a learner has caught up.</summary>
public sealed record RaftStatus
{
    /// <summary>The ID of this member.</summary>
    public required MemberId Id { get; init; }

    /// <summary>The known leader and this member's role.</summary>
    public required SoftState SoftState { get; init; }

    /// <summary>The current term, vote and commit index.</summary>
    public required HardState HardState { get; init; }

    /// <summary>The active membership.</summary>
    public required ConfState ConfState { get; init; }

    /// <summary>The last index that the host has reported as applied.</summary>
    public required LogIndex Applied { get; init; }

    /// <summary>The last index that the host has reported as persisted.</summary>
    public required LogIndex Durable { get; init; }

    /// <summary>The position of the last log entry.</summary>
    public required LogPosition Last { get; init; }

    /// <summary>The first log index still held in memory.</summary>
    public required LogIndex First { get; init; }

    /// <summary>The target of the leadership transfer in progress, or <see cref="MemberId.None"/>.</summary>
    public required MemberId Successor { get; init; }

    /// <summary>The replication progress of all members; empty unless this member is the leader.</summary>
    public required IReadOnlyList<MemberProgress> Members { get; init; }
}

/// <summary>
/// The leader's view of one member: <c>Match</c> is the highest index known to be replicated there, <c>Next</c> the next to send.
/// </summary>
public readonly record struct MemberProgress(
    MemberId Id, ProgressState State, LogIndex Match, LogIndex Next, bool RecentActive, bool IsLearner);
