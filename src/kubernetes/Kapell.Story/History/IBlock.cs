namespace Kapell.Story.History;

/// <summary>Consecutive records of the history that are read together.</summary>
internal interface IBlock
{
    /// <summary>Time of the newest record.</summary>
    DateTimeOffset Last { get; }

    /// <summary>Returns the matching records in the order in which they were recorded.</summary>
    /// <param name="anyOf">Object hashes; a block with no matching hash is not decompressed. Null reads every block.</param>
    IReadOnlyList<StoryRecord> Read(IReadOnlySet<uint>? anyOf, Func<StoryRecord, bool> wants);
}

/// <summary>A block of a file. Only its position is held in memory: a week has tens of thousands of blocks.</summary>
/// <param name="NoteDamage">Called with the time of the first record if the block is corrupt.</param>
internal sealed record StoredBlock(HistoryFile File, long Position, DateTimeOffset Last, Action<DateTimeOffset> NoteDamage) : IBlock
{
    public IReadOnlyList<StoryRecord> Read(IReadOnlySet<uint>? anyOf, Func<StoryRecord, bool> wants)
    {
        using FileStream file = File.Open();
        file.Position = Position;
        BlockHead? head = BlockHead.Read(file);
        List<StoryRecord>? records = head is not null && anyOf is not null && !head.Hashes.Any(anyOf.Contains) ? []
            : head?.Records(file, wants);
        if (records is null)
        {
            NoteDamage((head?.First ?? File.Begin).AddMilliseconds(-1));
        }

        return records ?? [];
    }
}

/// <summary>The records that are not on disk yet.</summary>
internal sealed record WaitingBlock(IReadOnlyList<StoryRecord> Records) : IBlock
{
    public DateTimeOffset Last => DateTimeOffset.MaxValue;

    public IReadOnlyList<StoryRecord> Read(IReadOnlySet<uint>? anyOf, Func<StoryRecord, bool> wants) => [.. Records.Where(wants)];
}
