namespace Kapell.Raft;

/// <summary>The type of a log entry's data.</summary>
public enum EntryKind : byte
{
    /// <summary>Application data, opaque to Raft. Empty data marks the no-op entry that a new leader appends.</summary>
    Normal = 0,

    /// <summary>The data is a <see cref="ConfChange"/>; the host calls <see cref="RaftNode.ApplyConfChange"/> when it applies it.</summary>
    ConfChange = 1,
}

/// <summary>One entry of the Raft log. The data is not copied, so it must not be modified afterwards.</summary>
public sealed record Entry(LogIndex Index, Term Term, EntryKind Kind, ReadOnlyMemory<byte> Data)
{
    /// <summary>The term and index of this entry.</summary>
    public LogPosition Position => new(Term, Index);
}

/// <summary>A proposal that has no index or term yet; the leader assigns both.</summary>
public sealed record ProposedEntry(EntryKind Kind, ReadOnlyMemory<byte> Data);
