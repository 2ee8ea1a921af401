namespace Kapell.Raft;

/// <summary>
/// A batch of work for the host. The host may hold several, but must process them in the order of <see cref="Number"/>:
/// <list type="number">
/// <item>send <see cref="Messages"/> at once;</item>
/// <item>write <see cref="Snapshot"/>, then <see cref="Entries"/>, then <see cref="HardState"/> (in this order, so that a torn
/// write never leaves a commit index beyond the log), flush if <see cref="MustSync"/>;</item>
/// <item>call <see cref="RaftNode.Persisted"/> with the number, and send <see cref="MessagesAfterPersist"/>;</item>
/// <item>apply <see cref="Committed"/> and call <see cref="RaftNode.Applied"/>, at any time: these entries are already durable.</item>
/// </list>
/// With a snapshot, <see cref="RaftNode.Persisted"/> also reports that the snapshot has replaced the state machine.
/// </summary>
public sealed record Ready
{
    /// <summary>The sequence number to pass to <see cref="RaftNode.Persisted"/>.</summary>
    public required ulong Number { get; init; }

    /// <summary>The known leader and this member's role; null if unchanged.</summary>
    public SoftState? SoftState { get; init; }

    /// <summary>The term, vote and commit index to persist; null if unchanged.</summary>
    public HardState? HardState { get; init; }

    /// <summary>A snapshot from the leader that replaces the log and the state machine; usually null.</summary>
    public SnapshotMetadata? Snapshot { get; init; }

    /// <summary>Entries to append to the log on disk. An index that was written before replaces that entry and all later ones.</summary>
    public IReadOnlyList<Entry> Entries { get; init; } = [];

    /// <summary>Entries to apply, in order. They are committed and durable on this member, and are handed out only once.</summary>
    public IReadOnlyList<Entry> Committed { get; init; } = [];

    /// <summary>Messages that may be sent immediately, before anything is persisted.</summary>
    public IReadOnlyList<Message> Messages { get; init; } = [];

    /// <summary>Messages that may be sent only after this <see cref="Ready"/> and all earlier ones are persisted.</summary>
    public IReadOnlyList<Message> MessagesAfterPersist { get; init; } = [];

    /// <summary>The results of <see cref="RaftNode.ReadIndex"/> requests.</summary>
    public IReadOnlyList<ReadState> ReadStates { get; init; } = [];

    /// <summary>
    /// True if the writes must be flushed before <see cref="RaftNode.Persisted"/>. A new commit index alone needs no flush.
    /// </summary>
    public bool MustSync { get; init; }

    /// <summary>True if the host must call <see cref="RaftNode.Persisted"/> for this <see cref="Ready"/>.</summary>
    public bool NeedsPersist => HardState is not null || Snapshot is not null || Entries.Count > 0 || MessagesAfterPersist.Count > 0;
}
