using Kapell.Storage;

namespace Kapell.Story.History;

/// <summary>The retention and rotation limits of the history.</summary>
/// <param name="Age">The age after which files are deleted.</param>
/// <param name="Bytes">The total size of all files, above which the oldest are deleted.</param>
/// <param name="FileBytes">The size at which a new file is started.</param>
/// <param name="FileAge">The age at which a new file is started.</param>
internal sealed record HistoryLimits(TimeSpan Age, long Bytes, long FileBytes, TimeSpan FileAge)
{
    public static readonly HistoryLimits Usual = new(TimeSpan.FromDays(7), 1L << 30, 64L << 20, TimeSpan.FromHours(6));
}

/// <summary>
/// The history files on disk and the buffer of unwritten records. Records are flushed in blocks, a few seconds late. A killed process loses
/// its buffer; the next file starts with a full snapshot again. Safe for concurrent use.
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
    private Exception? _fault; // the last write error, which Flush throws
    private bool _isBroken; // the file may end in a torn block, which hides anything appended

    /// <summary>Starts a new file. The caller then adds all existing objects and calls <see cref="CompleteFile"/>.</summary>
    public void BeginFile()
    {
        lock (_lock)
        {
            Write();
            PrivateFolder.Create(folder);
            _file = HistoryFile.New(folder, time.GetUtcNow());
            using FileStream made = UnsyncedFile.Create(_file.Path);
            _isBroken = false;
        }

        DeleteOld();
    }

    public void CompleteFile()
    {
        lock (_lock)
        {
            Write();
            _file!.MarkComplete(time.GetUtcNow()); // set by BeginFile
        }
    }

    /// <summary>True if the current file is too large, too old or damaged, so that <see cref="BeginFile"/> is due.</summary>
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

    /// <summary>Writes the buffered records if they are old enough or fill a block.</summary>
    /// <param name="all">True writes all buffered records, as at shutdown.</param>
    /// <exception cref="HistoryWriteException">A write has failed since the last call.</exception>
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
                // Hold back recent records that lack a user, so that the next call of Name can still fill it in.
                DateTimeOffset young = time.GetUtcNow() - NamedWithin;
                int unnamed = all ? -1 : _waiting.FindIndex(r => r.Writer.User.Length == 0 && r.At > young);
                Write(unnamed < 0 ? _waiting.Count : unnamed);
            }
        }
    }

    /// <summary>Returns the lowest revision of the buffered writes after a time whose user is unknown, or null.</summary>
    public long? FirstUnnamed(DateTimeOffset after)
    {
        lock (_lock)
        {
            return _waiting.Where(r => r is { Writer.User.Length: 0, OwnsRevision: true, Kind: not RecordKind.Present } && r.At > after)
                .Min(static r => (long?)r.Revision);
        }
    }

    /// <summary>Fills in the writer of buffered records whose user is unknown.</summary>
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

    /// <summary>The earliest time with a complete snapshot; null if no file has one.</summary>
    public DateTimeOffset? Begin => HistoryFile.All(folder).Select(static f => f.Complete).FirstOrDefault(static c => c is not null);

    /// <summary>
    /// Returns the blocks up to <paramref name="until"/>, oldest first, starting with the newest file whose snapshot was complete at
    /// <paramref name="since"/>. The last blocks may also hold later records.
    /// </summary>
    /// <param name="wants">A filter on block headers that skips irrelevant blocks.</param>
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
            using FileStream file = UnsyncedFile.Append(_file.Path);
            file.Write(block);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            (_fault, _isBroken) = (e, true); // Flush reports it: callers of Add cannot handle the error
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
            // A file ends when the next file begins.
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
