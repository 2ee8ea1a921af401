namespace Kapell.Raft;

/// <summary>
/// The host's storage for the entries that a leader drops from memory while a follower gets a snapshot. Without them, the follower of a
/// busy store would need the next snapshot as soon as it has installed one. After any failure the spill is empty.
/// </summary>
internal interface ILogSpill
{
    /// <summary>The index before the first entry; null if the spill is empty.</summary>
    LogIndex? Start { get; }

    /// <summary>Stores a batch that follows the last one; false on failure.</summary>
    bool TryAppend(AppendRequest batch);

    /// <summary>Returns the rest of a batch, after this index; null if the spill lacks the next entry.</summary>
    AppendRequest? ReadAfter(LogIndex previous);

    void Clear();
}
