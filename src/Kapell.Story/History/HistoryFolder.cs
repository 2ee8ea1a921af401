namespace Kapell.Story.History;

/// <summary>How much history is kept.</summary>
/// <param name="Age">Older files are deleted.</param>
/// <param name="Bytes">Of all files together; the oldest go first.</param>
/// <param name="FileBytes">A new file begins after so many bytes.</param>
/// <param name="FileAge">A new file begins after this time.</param>
internal sealed record HistoryLimits(TimeSpan Age, long Bytes, long FileBytes, TimeSpan FileAge)
{
    public static readonly HistoryLimits Usual = new(TimeSpan.FromDays(7), 1L << 30, 64L << 20, TimeSpan.FromHours(6));
}

/// <summary>
/// The history on disk, and what is not written yet. Records are written in blocks, a few seconds late: what the process has not written
/// when it is killed is lost, and the next file begins with all objects again. Safe for concurrent use.
/// </summary>
internal sealed class HistoryFolder(string folder, HistoryLimits limits, TimeProvider time)
{
    private const int BlockBytes = 256 * 1024;
    private const int WaitingBytesMax = 1024 * 1024;
    private static readonly TimeSpan BlockAge = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan NamedWithin = TimeSpan.FromSeconds(1);
    private readonly Lock _lock = new(); // guards the fields below and the order of blocks in the file
    private readonly List<StoryRecord> _waiting = [];
    private long _waitingBytes;
    private HistoryFile? _file;
    private Exception? _fault; // of the last write; Flush tells it
    private bool _isBroken; // the file may end with half a block, behind which nobody reads

    /// <summary>Begins a new file. The caller adds all objects that are there, and then says <see cref="CompleteFile"/>.</summary>
    public void BeginFile()
    {
        lock (_lock)
        {
            Write();
            PrivateFolder.Create(folder);
            _file = HistoryFile.New(folder, time.GetUtcNow());
            using FileStream made = File.Create(_file.Path);
            _isBroken = false;
        }

        DeleteOld();
    }

    public void CompleteFile()
    {
        lock (_lock)
        {
            Write();
            _file!.MarkComplete(time.GetUtcNow()); // after BeginFile
        }
    }

    /// <summary>True when it is time for <see cref="BeginFile"/>.</summary>
    public bool IsFileFull
    {
        get
        {
            lock (_lock)
            {
                return _isBroken || (_file is { } file
                    && (file.Bytes > limits.FileBytes || time.GetUtcNow() - file.Begin > limits.FileAge));
            }
        }
    }

    public void Add(StoryRecord record)
    {
        lock (_lock)
        {
            _waiting.Add(record);
            _waitingBytes += record.Document.Length;
            if (_waitingBytes > WaitingBytesMax)
            {
                Write();
            }
        }
    }

    /// <summary>Writes what has waited long enough, or is enough for a block.</summary>
    /// <param name="all">Everything, as before the end of the process.</param>
    /// <exception cref="HistoryWriteException">Since the last call a write has failed.</exception>
    public void Flush(bool all)
    {
        lock (_lock)
        {
            if (_fault is { } fault)
            {
                _fault = null;
                throw new HistoryWriteException(fault);
            }

            if (_waiting.Count > 0 && (all || _waitingBytes > BlockBytes || time.GetUtcNow() - _waiting[0].At > BlockAge))
            {
                // A record that came after the last call of Name stays for the next one.
                DateTimeOffset young = time.GetUtcNow() - NamedWithin;
                int unnamed = all ? -1 : _waiting.FindIndex(r => r.Writer.User.Length == 0 && r.At > young);
                Write(unnamed < 0 ? _waiting.Count : unnamed);
            }
        }
    }

    /// <summary>The lowest revision of the waiting writes without a writer that came after a moment; null without any.</summary>
    public long? FirstUnnamed(DateTimeOffset after)
    {
        lock (_lock)
        {
            return _waiting.Where(r => r is { Writer.User.Length: 0, OwnsRevision: true, Kind: not RecordKind.Present } && r.At > after)
                .Min(static r => (long?)r.Revision);
        }
    }

    /// <summary>Fills in who wrote the records that are not on disk yet.</summary>
    public void Name(Func<long, Writer?> writerOf)
    {
        lock (_lock)
        {
            for (int i = 0; i < _waiting.Count; i++)
            {
                if (_waiting[i] is { Writer.User.Length: 0, OwnsRevision: true } && writerOf(_waiting[i].Revision) is { } writer)
                {
                    _waiting[i] = _waiting[i] with { Writer = writer };
                }
            }
        }
    }

    /// <summary>The first moment of which all objects are known; null without any.</summary>
    public DateTimeOffset? Begin => HistoryFile.All(folder).Select(static f => f.Complete).FirstOrDefault(static c => c is not null);

    /// <summary>
    /// The blocks from the newest file on that knew all objects at <paramref name="since"/>, until <paramref name="until"/>, oldest first.
    /// The last ones may also hold later records.
    /// </summary>
    /// <param name="wants">Says by its head whether a block may hold something.</param>
    public IReadOnlyList<IBlock> Blocks(DateTimeOffset since, DateTimeOffset until, Func<BlockHead, bool> wants)
    {
        IReadOnlyList<HistoryFile> files;
        StoryRecord[] waiting;
        lock (_lock)
        {
            files = HistoryFile.All(folder);
            waiting = [.. _waiting];
        }

        int first = Math.Max(0, files.ToList().FindLastIndex(f => f.Complete is { } complete && complete <= since));
        return
        [
            .. files.Skip(first).TakeWhile(f => f.Begin <= until).SelectMany(f => f.Blocks(head => head.First <= until && wants(head))),
            new WaitingBlock(waiting),
        ];
    }

    private void Write() => Write(_waiting.Count);

    /// <summary>Writes the oldest waiting records as one block.</summary>
    private void Write(int count)
    {
        if (count == 0 || _file is null)
        {
            return;
        }

        try
        {
            byte[] block = BlockHead.Write(_waiting[..count]);
            using FileStream file = new(_file.Path, FileMode.Append, FileAccess.Write, FileShare.ReadWrite | FileShare.Delete);
            file.Write(block);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            (_fault, _isBroken) = (e, true); // told by Flush: whoever adds a record cannot help it
        }

        _waiting.RemoveRange(0, count);
        _waitingBytes = _waiting.Sum(static r => r.Document.Length);
    }

    private void DeleteOld()
    {
        foreach (string file in HistoryFile.Foreign(folder))
        {
            File.Delete(file);
        }

        IReadOnlyList<HistoryFile> files = HistoryFile.All(folder);
        long bytes = files.Sum(static f => f.Bytes);
        foreach (HistoryFile file in files.SkipLast(1))
        {
            // The next file's beginning is this one's end.
            DateTimeOffset end = files[files.ToList().IndexOf(file) + 1].Begin;
            if (bytes <= limits.Bytes && time.GetUtcNow() - end <= limits.Age)
            {
                return;
            }

            bytes -= file.Bytes;
            file.Delete();
        }
    }
}
