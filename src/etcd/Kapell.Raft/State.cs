namespace Kapell.Raft;

/// <summary>The role of a member in its current term.</summary>
public enum Role : byte
{
    /// <summary>Replicates the leader's log. Learners have this role too.</summary>
    Follower,

    /// <summary>Runs a pre-vote, without having raised its term.</summary>
    PreCandidate,

    /// <summary>Has raised its term and requests votes.</summary>
    Candidate,

    /// <summary>Accepts proposals and replicates them to the other members.</summary>
    Leader,
}

/// <summary>The state that must be on disk before any message that depends on it is sent (Raft figure 2, persistent state).</summary>
public readonly record struct HardState(Term Term, MemberId Vote, LogIndex Commit);

/// <summary>Volatile state that is not persisted, for logs, metrics and routing.</summary>
public readonly record struct SoftState(MemberId Leader, Role Role);

/// <summary>The result of a ReadIndex request: the read with this context is linearizable once the host has applied the index.</summary>
public readonly record struct ReadState(ulong Context, LogIndex Index);

/// <summary>Describes a snapshot: the position of the last entry that it includes, and the membership at that position.</summary>
public sealed record SnapshotMetadata(LogPosition Position, ConfState ConfState)
{
    /// <summary>The index of the last entry that the snapshot includes.</summary>
    public LogIndex Index => Position.Index;
}

/// <summary>The state that the host recovered from disk; empty for a new member.</summary>
public sealed record RaftStart
{
    /// <summary>The last persisted term, vote and commit index.</summary>
    public HardState HardState { get; init; }

    /// <summary>The newest checkpoint's metadata; index zero and no members before the first checkpoint.</summary>
    public SnapshotMetadata Snapshot { get; init; } = new(default, ConfState.Empty);

    /// <summary>
    /// True if the host reached <see cref="Snapshot"/> by applying its log, and has no checkpoint of that state to send to followers.
    /// </summary>
    public bool IsSnapshotReplayed { get; init; }

    /// <summary>The log after the checkpoint, without gaps.</summary>
    public IReadOnlyList<Entry> Entries { get; init; } = [];
}

/// <summary>The result of a proposal. With any result but <see cref="Accepted"/>, the entry is in no log and never will be.</summary>
public enum ProposeResult
{
    /// <summary>
    /// The entry is in the leader's log or on its way there. It can still be lost; only applying it proves that it was committed.
    /// </summary>
    Accepted,

    /// <summary>No leader is known.</summary>
    NoLeader,

    /// <summary>The leader is transferring its leadership.</summary>
    TransferInProgress,

    /// <summary>Too many bytes are uncommitted; retry later.</summary>
    TooManyUncommitted,

    /// <summary>The leader itself is no longer a member of the cluster.</summary>
    NotMember,

    /// <summary>An earlier membership change is not applied yet.</summary>
    ConfChangePending,

    /// <summary>The membership change would result in an invalid configuration.</summary>
    ConfChangeInvalid,
}

/// <summary>The result of passing a message to <see cref="RaftNode.Step"/>.</summary>
public enum StepResult
{
    /// <summary>The message is valid. It may still have been ignored, for example because of a stale term.</summary>
    Taken,

    /// <summary>The message was dropped: it is a response or forwarded request from outside the membership.</summary>
    NotMember,

    /// <summary>The message was dropped: it is misaddressed, or no correct member can have sent it.</summary>
    Malformed,
}
