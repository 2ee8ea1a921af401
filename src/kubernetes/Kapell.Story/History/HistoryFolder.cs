using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Story.History;

/// <summary>The retention and rotation limits of the history.</summary>
/// <param name="Age">The age after which files are deleted.</param>
/// <param name="Bytes">The total size of all files, above which the oldest are deleted.</param>
/// <param name="FileBytes">The size of the changes at which a new snapshot is written, unless the last snapshot is larger.</param>
/// <param name="FileAge">The age at which a new snapshot is written, if the changes are as large as the last one.</param>
internal sealed record HistoryLimits(TimeSpan Age, long Bytes, long FileBytes, TimeSpan FileAge)
{
    public static readonly HistoryLimits Usual = new(TimeSpan.FromDays(7), 1L << 30, 64L << 20, TimeSpan.FromHours(6));
}

/// <summary>
/// The history files on disk and the buffer of unwritten records. Records are flushed in blocks, a few seconds late. A killed process loses
/// its buffer, which the next one reports as a gap. Safe for concurrent use.
/// </summary>
internal sealed class HistoryFolder(string folder, HistoryLimits limits, TimeProvider time)
{
    private const int BlockBytes = 256 * 1024;
    private const int WaitingBytesMax = 1024 * 1024;
    private static readonly TimeSpan BlockAge = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan NamedWithin = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan CoverageAge = TimeSpan.FromSeconds(30);

    // Without new records the sign of life is rarer: each one costs two commits of the file system's journal.
    private static readonly TimeSpan IdleCoverageAge = TimeSpan.FromMinutes(5);
    private readonly Lock _lock = new(); // guards the fields below and the order of blocks in the file
    private readonly List<StoryRecord> _waiting = [];
    private readonly Dictionary<ObjectCollection, DateTimeOffset> _collections = []; // the time of each one's newest record
    private long _waitingBytes;
    private HistoryFile? _file;
    private long _fileBytes, _snapshotBytes, _changeBytes; // the changes are those since the newest snapshot
    private DateTimeOffset _snapshotAt, _coveredAt;
    private long _coveredBytes;
    private DateTimeOffset _latestRecord; // the latest time of a record since the newest snapshot
    private (DateTimeOffset Time, long Timestamp) _retentionClock = (time.GetUtcNow(), time.GetTimestamp());
    private Exception? _fault; // after a write error the file may end in a torn block, so nothing is appended until BeginFile

    public GapList Gaps { get; } = new(time);

    /// <summary>The earliest time with a complete snapshot; null if no file has one.</summary>
    public DateTimeOffset? Begin => HistoryFile.All(folder).Min(static f => f.Complete);

    /// <summary>The collections that have records.</summary>
    public IReadOnlyList<ObjectCollection> Collections
    {
        get
        {
            lock (_lock)
            {
                return [.. _collections.Keys];
            }
        }
    }

    /// <summary>
    /// True if a new snapshot should be written. Except for one per retention period, a snapshot follows at least its own size in changes,
    /// so that the cost of the history follows the changes and not the size of the cluster.
    /// </summary>
    public bool IsSnapshotDue
    {
        get
        {
            lock (_lock)
            {
                if (_latestRecord - time.GetUtcNow() > Timeline.StepMax)
                {
                    return true; // The clock was set back, and answers ignore the records from its future.
                }

                TimeSpan age = time.GetUtcNow() - _snapshotAt;
                bool isLong = _changeBytes > Math.Min(limits.FileBytes, limits.Bytes / 4) || age > limits.FileAge;
                return _changeBytes > 0 && ((isLong && _changeBytes >= _snapshotBytes) || age > limits.Age);
            }
        }
    }

    /// <summary>Returns the time of a collection's newest record, or null.</summary>
    public DateTimeOffset? LastRecordOf(ObjectCollection collection)
    {
        lock (_lock)
        {
            return _collections.TryGetValue(collection, out DateTimeOffset last) ? last : null;
        }
    }

    /// <summary>Reads the gaps and collections that earlier processes left, and opens the gap since their end. Call it first.</summary>
    public void Load()
    {
        IReadOnlyList<HistoryFile> files = HistoryFile.All(folder);
        Coverage? coverage = SideFiles.Read(Path.Combine(folder, Coverage.Name), SideFiles.Default.Coverage);
        foreach (Gap gap in (IEnumerable<Gap>)[.. coverage?.Gaps ?? [], .. Downtimes(files, coverage)])
        {
            Gaps.Add(gap);
        }

        CollectionIndex? index = SideFiles.Read(Path.Combine(folder, CollectionIndex.Name), SideFiles.Default.CollectionIndex);
        if (index?.Collections.Any(static u => u.Collection is not { Group: not null, Resource: not null, Namespace: not null }) == true)
        {
            index = null; // Damage has renamed a field.
        }

        lock (_lock)
        {
            if (coverage is not null)
            {
                _retentionClock.Time = coverage.KnownUntil;
                _latestRecord = coverage.KnownUntil;
            }

            foreach (CollectionUse use in index?.Collections ?? [])
            {
                _collections[use.Collection] = use.Last;
            }

            foreach (HistoryFile file in files.Where(f => !(f.Begin < index?.Before)))
            {
                foreach (IBlock block in file.Blocks(long.MaxValue, static _ => true, from => NoteDamage(file, from)))
                {
                    _ = block.Read(null, record =>
                    {
                        _collections[record.Place.Collection] = record.At;
                        return false;
                    });
                }
            }

            HistoryFile[] series = [.. files.Skip(Math.Max(0, files.ToList().FindLastIndex(static f => f.Complete is not null)))];
            if (series is [{ Complete: { } complete } snapshot, ..])
            {
                (_snapshotAt, _snapshotBytes) = (complete, snapshot.EndOf(head => head.First <= complete).Bytes);
                _changeBytes = series.Sum(static f => f.Bytes) - _snapshotBytes;
            }
        }
    }

    /// <summary>
    /// Starts a new file, which continues the previous one unless the caller adds all existing objects and calls
    /// <see cref="CompleteFile"/>.
    /// </summary>
    public void BeginFile()
    {
        lock (_lock)
        {
            Write(_waiting.Count);
            PrivateFolder.Create(folder);
            DeleteOld(); // first, because it may free a full disk
            DateTimeOffset now = time.GetUtcNow();
            DateTimeOffset free = HistoryFile.All(folder) is [.., { } last] ? last.Begin.AddMilliseconds(1) : now;
            HistoryFile file = HistoryFile.New(folder, now > free ? now : free); // the clock may have been set back
            SideFiles.Write(Path.Combine(folder, CollectionIndex.Name),
                new CollectionIndex(file.Begin, [.. _collections.Select(static c => new CollectionUse(c.Key, c.Value))]),
                SideFiles.Default.CollectionIndex);
            DurableFile.Write(file.Path, []);
            (_file, _fileBytes, _fault) = (file, 0, null);
            WriteCoverage(always: true);
        }
    }

    /// <summary>Marks the current file as one that begins with a snapshot of all objects.</summary>
    /// <exception cref="HistoryWriteException">A part of the snapshot could not be written.</exception>
    public void CompleteFile()
    {
        lock (_lock)
        {
            Write(_waiting.Count);
            ThrowIfBroken();
            _file!.MarkComplete(time.GetUtcNow()); // set by BeginFile
            (_snapshotAt, _snapshotBytes, _changeBytes) = (time.GetUtcNow(), _fileBytes, 0);
            _latestRecord = _snapshotAt;
            DeleteOld();
        }
    }

    public void Add(StoryRecord record)
    {
        record = record with { At = DateTimeOffset.FromUnixTimeMilliseconds(record.At.ToUnixTimeMilliseconds()) }; // as on disk
        lock (_lock)
        {
            _waiting.Add(record);
            _latestRecord = record.At > _latestRecord ? record.At : _latestRecord;
            _collections[record.Place.Collection] = record.At;
            _waitingBytes += record.Document.Length;
            if (_waitingBytes > WaitingBytesMax)
            {
                Write(_waiting.Count);
            }
        }
    }

    /// <summary>Writes the buffered records if they are old enough or fill a block.</summary>
    /// <param name="all">True writes all buffered records, as at shutdown.</param>
    /// <exception cref="IOException">A write has failed since <see cref="BeginFile"/>.</exception>
    public void Flush(bool all)
    {
        lock (_lock)
        {
            if (_waiting.Count > 0 && (all || _waitingBytes > BlockBytes || (time.GetUtcNow() - _waiting[0].At).Duration() > BlockAge))
            {
                // Hold back recent records that lack a user, so that the next call of Name can still fill it in.
                DateTimeOffset now = time.GetUtcNow();
                int unnamed = all ? -1 : _waiting.FindIndex(r => r.Writer.User.Length == 0 && (now - r.At).Duration() < NamedWithin);
                Write(unnamed < 0 ? _waiting.Count : unnamed);
            }

            ThrowIfBroken();
            WriteCoverage(always: all);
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
                if (_waiting[i] is { Writer.User.Length: 0, OwnsRevision: true, Kind: not RecordKind.Present }
                    && writerOf(_waiting[i].Revision) is { } writer)
                {
                    _waiting[i] = _waiting[i] with { Writer = writer };
                }
            }
        }
    }

    /// <summary>
    /// Returns the blocks up to <paramref name="until"/>, oldest first, starting with the newest file whose snapshot was complete at
    /// <paramref name="since"/>. The last blocks may also hold later records.
    /// </summary>
    /// <param name="wants">A filter on block headers that skips irrelevant blocks.</param>
    public IReadOnlyList<IBlock> Blocks(DateTimeOffset since, DateTimeOffset until, Func<BlockHead, bool> wants)
    {
        IReadOnlyList<HistoryFile> files;
        StoryRecord[] waiting;
        (HistoryFile? File, long Bytes) current; // later blocks would repeat the waiting records
        lock (_lock)
        {
            (files, waiting, current) = (HistoryFile.All(folder), [.. _waiting], (_file, _fileBytes));
        }

        FileRange range = FileRange.Of(files, since, until, time.GetUtcNow());
        IEnumerable<HistoryFile> read = files.Take(range.First..(range.Last + 1));
        return
        [
            .. read.Where(f => f == current.File || !(f.Begin > until && f.FirstRecord > until)).SelectMany(f => f.Blocks(
                f == current.File ? current.Bytes : long.MaxValue, head => head.First <= until && wants(head),
                from => NoteDamage(f, from))),
            new WaitingBlock(waiting),
        ];
    }

    /// <summary>Returns the blocks that hold the newest state of every object.</summary>
    public IReadOnlyList<IBlock> NewestBlocks(Func<BlockHead, bool> wants) =>
        Blocks(DateTimeOffset.MaxValue, DateTimeOffset.MaxValue, wants);

    /// <summary>Deletes the oldest snapshots with their changes while a limit is exceeded. The newest snapshot stays.</summary>
    public void DeleteOld()
    {
        lock (_lock)
        {
            List<HistoryFile> files = [.. HistoryFile.All(folder)];
            long bytes = files.Sum(static f => f.Bytes);
            while (files.Count > 1 && files.FindIndex(1, static f => f.Complete is not null) is > 0 and int next
                && (bytes > limits.Bytes || RetentionTime() - BeginOf(files[next]) > limits.Age))
            {
                // The snapshot goes first: after a crash, one without its changes would give wrong answers.
                foreach (HistoryFile file in files[..next])
                {
                    bytes -= file.Bytes;
                    file.Delete();
                }

                files.RemoveRange(0, next);
                DateTimeOffset begin = BeginOf(files[0]);
                Gaps.DropBefore(begin);
                foreach (ObjectCollection unused in _collections.Where(c => c.Value < begin).Select(static c => c.Key).ToArray())
                {
                    _collections.Remove(unused);
                }
            }
        }
    }

    /// <summary>Returns the gaps after the files that <paramref name="coverage"/> does not account for.</summary>
    private static IEnumerable<Gap> Downtimes(IReadOnlyList<HistoryFile> files, Coverage? coverage)
    {
        for (int i = 0; i < files.Count; i++)
        {
            (HistoryFile file, DateTimeOffset? next) = (files[i], i + 1 < files.Count ? files[i + 1].Begin : null);
            if (file.Begin < coverage?.File && next is not null)
            {
                continue;
            }

            // Releases without a coverage file began a file at each start, and when one had reached the usual size or age.
            TimeSpan? overdue = next - file.Begin - HistoryLimits.Usual.FileAge;
            if (next is not null && file.Begin != coverage?.File
                && (file.Bytes > HistoryLimits.Usual.FileBytes || (overdue > TimeSpan.Zero && overdue < BlockAge)))
            {
                continue;
            }

            (long bytes, DateTimeOffset last) = file.EndOf(static _ => true);
            bool isCovered = file.Begin == coverage?.File && bytes >= coverage.Bytes && coverage.KnownUntil > last;
            yield return new Gap(isCovered ? coverage!.KnownUntil : last, next, // isCovered implies a coverage
                file.Begin == coverage?.File ? Gap.Stopped : Gap.Undated);
        }
    }

    /// <summary>Notes that a file's records from a time on are incomplete. The next file starts from a new list of all objects.</summary>
    private void NoteDamage(HistoryFile file, DateTimeOffset from)
    {
        lock (_lock)
        {
            Gaps.Add(new Gap(from, HistoryFile.All(folder).FirstOrDefault(f => f.Begin > file.Begin)?.Begin, Gap.Damaged));
            _fault ??= file == _file ? new IOException($"{file.Path} is damaged") : null;
        }
    }

    /// <summary>The time by which files expire. After a jump or a downtime it catches up at twice the real pace.</summary>
    private DateTimeOffset RetentionTime()
    {
        DateTimeOffset now = time.GetUtcNow();
        DateTimeOffset latest = _retentionClock.Time + (2 * time.GetElapsedTime(_retentionClock.Timestamp));
        _retentionClock = (now < latest ? now : latest, time.GetTimestamp());
        return _retentionClock.Time;
    }

    /// <summary>The start of a snapshot. Names only ascend, so after a clock that was ahead they are not the files' times.</summary>
    private DateTimeOffset BeginOf(HistoryFile snapshot) =>
        snapshot.Begin > time.GetUtcNow() && snapshot.Complete is { } complete ? complete : snapshot.Begin;

    private void ThrowIfBroken()
    {
        if (_fault is { } fault)
        {
            throw new HistoryWriteException(fault);
        }
    }

    private void WriteCoverage(bool always)
    {
        (Gap[] gaps, bool hasChanged) = Gaps.Take();
        DateTimeOffset now = time.GetUtcNow();
        TimeSpan ageMax = _fileBytes == _coveredBytes ? IdleCoverageAge : CoverageAge;
        if (_file is not null && (always || hasChanged || (now - _coveredAt).Duration() > ageMax))
        {
            SideFiles.Write(Path.Combine(folder, Coverage.Name),
                new Coverage(_waiting.Count > 0 ? _waiting[0].At : now, _file.Begin, _fileBytes, gaps), SideFiles.Default.Coverage);
            (_coveredAt, _coveredBytes) = (now, _fileBytes);
        }
    }

    /// <summary>Writes the oldest waiting records as one block. After a write error they are dropped, which opens a gap.</summary>
    private void Write(int count)
    {
        if (count == 0 || _file is null)
        {
            return;
        }

        try
        {
            if (_fault is null)
            {
                byte[] block = BlockHead.Write(_waiting[..count]);
                _file.Append(_fileBytes, block);
                (_fileBytes, _changeBytes) = (_fileBytes + block.Length, _changeBytes + block.Length);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            _fault = e; // Flush reports it: callers of Add cannot handle the error
        }

        if (_fault is not null)
        {
            Gaps.Add(new Gap(_waiting[0].At.AddMilliseconds(-1), null, Gap.Disk));
        }

        _waiting.RemoveRange(0, count);
        _waitingBytes = _waiting.Sum(static r => r.Document.Length);
    }
}
