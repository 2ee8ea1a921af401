using System.Runtime.ExceptionServices;
using Kapell.Base;

namespace Kapell.Storage.Wal;

/// <summary>
/// The write-ahead log: opaque, checksummed records in preallocated, zeroed segments. <see cref="Append"/> writes and <see cref="Sync"/>
/// makes durable; many appends can share one sync. Not thread-safe, except that <see cref="PrepareSpare"/> may run concurrently. After an
/// I/O failure every call throws the same exception: the process must stop and replay.
/// </summary>
public sealed class WriteAheadLog : IDisposable
{
    private const string TemporaryExtension = ".tmp";

    // The first segment is small because a new member's startup waits for it to be zeroed; later ones are prepared in the background.
    private const int FirstSegmentBytes = 2 << 20;

    private readonly IDisk _disk;
    private readonly string _directory;
    private readonly WalOptions _options;
    private readonly List<WalSegmentInfo> _segments;
    private readonly Lock _spareLock = new(); // Guards the spare file and the flag below.
    private bool _hasSpare;
    private bool _isSpareAwaited; // True while a writer waits for the spare segment: its preparation is no longer throttled.
    private IDiskFile _file;
    private long _fileBytes;
    private long _offset;
    private long _synced;
    private long _syncedAtMark; // The value of _synced at the last MarkDurable in this segment.
    private bool _isZeroed; // True if this process zeroed the current segment, so all its blocks are allocated.
    private byte[] _buffer = new byte[64 * 1024];
    private int _buffered;
    private ExceptionDispatchInfo? _failure;

    private WriteAheadLog(IDisk disk, string directory, WalOptions options, WalReplay replay, WalRecovery recovery)
    {
        (_disk, _directory, _options, Recovery) = (disk, directory, options, recovery);
        _segments = replay.Segments;
        if (_segments.Count == 0)
        {
            // Refuse to start on a disk that has room for the small first segment but not for a full-sized second one.
            if (disk.FreeBytes(directory) < options.SegmentBytes)
            {
                throw new DiskFullException(PathOf(1), "write");
            }

            _file = Begin(1, Math.Min(options.SegmentBytes, FirstSegmentBytes));
            return;
        }

        _file = disk.Open(PathOf(_segments[^1].Number), DiskOpen.ReadWrite);
        _fileBytes = _file.Length;
        _offset = _synced = replay.EndOffset;
    }

    /// <summary>The result of the replay when the log was opened.</summary>
    public WalRecovery Recovery { get; }

    /// <summary>True when it is time to prepare the next segment. Read it only on the writing thread.</summary>
    public bool IsHalfFull => _offset > _fileBytes / 2;

    /// <summary>The number of segments created since the log was opened.</summary>
    public int SegmentsBegun { get; private set; }

    /// <summary>The number of segment files.</summary>
    public int SegmentCount => _segments.Count;

    /// <summary>Opens the log in a directory (created if missing) and passes every record to <paramref name="replay"/>, in order.</summary>
    /// <exception cref="CorruptLogException">A record before the end is damaged.</exception>
    public static WriteAheadLog Open(IDisk disk, string directory, WalOptions options, Action<WalRecord> replay)
    {
        Check.That(options.SegmentBytes >= 4096);
        disk.CreateDirectory(directory);
        WalReplay reader = new(disk, directory, options, replay);
        WalRecovery recovery = reader.Run();
        foreach (string left in disk.List(directory).Where(n => n.EndsWith(TemporaryExtension, StringComparison.Ordinal)))
        {
            disk.Delete(Path.Combine(directory, left));
        }

        return new WriteAheadLog(disk, directory, options, reader, recovery);
    }

    /// <summary>Replays a log that no process is writing, without changing it: a torn write at the end is only reported.</summary>
    /// <exception cref="CorruptLogException">A record before the end is damaged, or a segment is missing.</exception>
    public static WalRecovery Read(IDisk disk, string directory, WalOptions options, Action<WalRecord> replay) =>
        new WalReplay(disk, directory, options, replay, mends: false).Run();

    /// <summary>Writes the records; they are durable after the next <see cref="Sync"/>.</summary>
    public void Append(IReadOnlyList<WalRecord> batch) => Guarded(() =>
    {
        foreach (WalRecord record in batch)
        {
            Check.That(record.Type != 0);
            Check.That(record.Payload.Length <= _options.RecordBytesMax);
            long bytes = RecordFormat.TotalBytes(record.Payload.Length);
            if (_offset + _buffered + bytes > _fileBytes)
            {
                Cut(bytes);
            }

            Buffer(record);
        }

        WriteBuffer();
    });

    /// <summary>Makes all appended records durable.</summary>
    public void Sync() => Guarded(Flush);

    /// <summary>
    /// Notes in the segment what was durable at the previous call. The delay spares a disk that loses its last flushed writes in a power
    /// cut: those still count as torn.
    /// </summary>
    internal void MarkDurable() => Guarded(() =>
    {
        if (_syncedAtMark > 0)
        {
            Segment.MarkDurable(_file, _syncedAtMark);
        }

        _syncedAtMark = _synced;
    });

    /// <summary>Starts a new segment, so that the current one can be released before it is full.</summary>
    internal void EndSegment() => Guarded(() =>
    {
        Cut(recordBytes: 0);
        WriteBuffer();
    });

    /// <summary>
    /// Deletes the oldest segments whose records all have a tag below this one, which a checkpoint must cover, and returns their number.
    /// The current segment always stays.
    /// </summary>
    public int ReleaseBelow(ulong tag)
    {
        int released = 0;
        while (ReleaseOne(tag) is { } path)
        {
            Guarded(() => _disk.Delete(path));
            released++;
        }

        return released;
    }

    /// <summary>
    /// Removes one segment as <see cref="ReleaseBelow"/> does, but only renames its file and returns the path for the caller to delete;
    /// null if no segment can be released. <see cref="Open"/> deletes leftover files.
    /// </summary>
    public string? ReleaseOne(ulong tag)
    {
        string? released = null;
        Guarded(() =>
        {
            if (_segments.Count > 1 && _segments[0].TagMax < tag)
            {
                // The newest segment repeats records of older ones (SegmentHead). Those copies must be durable before the originals are
                // deleted.
                Flush();
                string path = PathOf(_segments[0].Number);
                _disk.Rename(path, path + TemporaryExtension);
                // Flush after each rename, or a crash could keep an older segment and drop a newer one, leaving a gap.
                _disk.SyncDirectory(_directory);
                _segments.RemoveAt(0);
                released = path + TemporaryExtension;
            }
        });
        return released;
    }

    /// <summary>Preallocates the next segment, so that no append waits for a whole segment to be zeroed. Thread-safe.</summary>
    /// <param name="rest">Called between steps to throttle the work, unless an append already waits for the segment.</param>
    public void PrepareSpare(Action? rest = null)
    {
        lock (_spareLock)
        {
            if (_hasSpare)
            {
                return;
            }

            Segment.MakeZeroed(_disk, Path.Combine(_directory, Segment.SpareName), _options.SegmentBytes, () =>
            {
                if (!Volatile.Read(ref _isSpareAwaited))
                {
                    rest?.Invoke();
                }
            });
            _hasSpare = true;
        }
    }

    /// <summary>Deletes the partial file that a failed <see cref="PrepareSpare"/> left. Thread-safe.</summary>
    public void ForgetSpare()
    {
        lock (_spareLock)
        {
            string spare = Path.Combine(_directory, Segment.SpareName);
            if (!_hasSpare && _disk.List(_directory).Contains(Segment.SpareName))
            {
                _disk.Delete(spare);
            }
        }
    }

    /// <summary>Closes the current segment without flushing it.</summary>
    public void Dispose() => _file.Dispose();

    private void Flush()
    {
        if (_synced != _offset)
        {
            if (_isZeroed)
            {
                _file.FlushContent(_synced, _offset - _synced);
            }
            else
            {
                // A segment from before the start may be a sparse copy, so its metadata must be flushed too.
                _file.Flush();
            }

            _synced = _offset;
        }
    }

    private void Buffer(WalRecord record)
    {
        int bytes = checked((int)RecordFormat.TotalBytes(record.Payload.Length));
        if (_buffer.Length - _buffered < bytes)
        {
            WriteBuffer();
            if (_buffer.Length < bytes)
            {
                _buffer = new byte[bytes];
            }
        }

        long offset = _offset + _buffered;
        RecordFormat.Write(_buffer.AsSpan(_buffered, bytes), record, _segments[^1].Number, offset, _synced);
        _buffered += bytes;
        _segments[^1].TagMax = Math.Max(_segments[^1].TagMax, record.Tag);
    }

    private void WriteBuffer()
    {
        if (_buffered > 0)
        {
            _file.Write(_offset, _buffer.AsSpan(0, _buffered));
            _offset += _buffered;
            _buffered = 0;
        }

        if (_buffer.Length > 4 * 1024 * 1024)
        {
            // Shrink the buffer, so one large record does not keep it large for ever.
            _buffer = new byte[64 * 1024];
        }
    }

    /// <summary>Closes the current segment and starts the next, with room for a record of this size after its head records.</summary>
    private void Cut(long recordBytes)
    {
        WriteBuffer();
        // Flush before the next segment exists, or replay could not distinguish a torn write from corruption.
        _file.Flush();
        using IDiskFile ended = _file;
        IReadOnlyList<WalRecord> head = _options.SegmentHead?.Invoke() ?? [];
        long needed = Segment.HeadBytes + recordBytes + head.Sum(r => RecordFormat.TotalBytes(r.Payload.Length));
        _file = Begin(_segments[^1].Number + 1, Math.Max(_options.SegmentBytes, needed));
        Segment.MarkSuccessor(ended);
        foreach (WalRecord record in head)
        {
            Buffer(record);
        }
    }

    private IDiskFile Begin(ulong number, long bytes)
    {
        string spare = Path.Combine(_directory, Segment.SpareName);
        Volatile.Write(ref _isSpareAwaited, true);
        lock (_spareLock)
        {
            Volatile.Write(ref _isSpareAwaited, false);
            if (!_hasSpare || bytes > _options.SegmentBytes)
            {
                Segment.MakeZeroed(_disk, spare, bytes);
            }

            using (IDiskFile file = _disk.Open(spare, DiskOpen.ReadWrite))
            {
                file.Write(0, Segment.MakeHead(number));
                file.Flush();
            }

            _disk.Rename(spare, PathOf(number));
            _hasSpare = false;
        }

        _disk.SyncDirectory(_directory);
        SegmentsBegun++;
        _segments.Add(new WalSegmentInfo(number));
        _fileBytes = bytes;
        _offset = _synced = Segment.HeadBytes;
        _syncedAtMark = 0;
        _isZeroed = true;
        return _disk.Open(PathOf(number), DiskOpen.ReadWrite);
    }

    private string PathOf(ulong number) => Path.Combine(_directory, Segment.NameOf(number));

    private void Guarded(Action action)
    {
        _failure?.Throw();
        try
        {
            action();
        }
        catch (IOException e)
        {
            _failure = ExceptionDispatchInfo.Capture(e);
            throw;
        }
    }
}
