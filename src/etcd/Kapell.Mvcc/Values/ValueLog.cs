using System.Buffers;
using System.Collections.Concurrent;
using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Mvcc.Values;

/// <summary>
/// The value files of one store, as in Bitcask: records are appended to the newest file, and a file is closed with its last live record.
/// The kernel's page cache is the only read cache. The store's rule for threads applies: one writer, or many readers.
/// </summary>
internal sealed class ValueLog(ValueFolder folder) : IDisposable
{
    private const int WritesPerFile = 128, TailBytesMax = 8 << 20;

    // A disk with room for fewer files is short of space.
    private const int RoomyFiles = 32;

    // Each checkpoint completes the newest file. Files below this fraction of the full size are merged, to bound their number.
    private const int SmallShare = 16, SmallFilesMax = 16;

    private readonly Dictionary<int, ValueFile> _files = [];
    private ArrayBufferWriter<byte> _tail = new(); // the records of _newest that are not written yet
    private readonly ConcurrentQueue<ValueFile> _unsynced = new();
    private Task _syncing = Task.CompletedTask;
    private ValueFile? _newest;
    private long _callsBegun;
    private long _callsEnded;

    public ValueFolder Folder => folder;

    /// <summary>The bytes of the live records.</summary>
    public long LiveBytes { get; private set; }

    /// <summary>True until the files are as tight as on a disk that is short of space. Any thread may set it.</summary>
    public bool IsDefragmenting { get; set; }

    /// <summary>Counts the records that have died.</summary>
    public long Released { get; private set; }

    /// <summary>The size of the open files.</summary>
    public long FileBytes => _files.Values.Sum(static file => (long)file.Length);

    public IEnumerable<ValueDamage> Damages => _files.Values.SelectMany(static file => file.Damages);

    /// <summary>Counts the disk calls that block the store. Thread-safe.</summary>
    public (long Begun, long Ended) Calls => (Volatile.Read(ref _callsBegun), Volatile.Read(ref _callsEnded));

    /// <summary>Opens a file of the checkpoint that is being loaded.</summary>
    /// <exception cref="FormatException">The number is invalid, or a duplicate.</exception>
    public void Open(int number)
    {
        if (number <= 0 || _files.ContainsKey(number))
        {
            throw new FormatException($"value file {number} is a duplicate or invalid");
        }

        _files.Add(number, folder.Open(number));
    }

    /// <summary>Counts a record of that checkpoint as live.</summary>
    /// <exception cref="FormatException">The checkpoint does not list the record's file.</exception>
    public void Adopt(ValuePlace place)
    {
        if (!_files.TryGetValue(place.File, out ValueFile? file) || file == _newest || place.Length > int.MaxValue - file.LiveBytes)
        {
            throw new FormatException($"a record does not fit value file {place.File}");
        }

        file.LiveBytes += place.Length;
        LiveBytes += place.Length;
    }

    public void CloseEmptyFiles() => Array.ForEach([.. _files.Values], CloseIfEmpty);

    /// <summary>Returns room for a record, which the caller fills and passes to <see cref="Append"/>.</summary>
    public Span<byte> Reserve(int length) => _tail.GetSpan(length)[..length];

    /// <summary>Adds the reserved record. It makes no disk call, so that a transaction cannot fail halfway.</summary>
    public ValuePlace Append(ReadOnlySpan<byte> reserved)
    {
        if (_newest is null)
        {
            _newest = folder.New();
            _files.Add(_newest.Number, _newest);
        }

        ValuePlace place = new(_newest.Number, _newest.Length + _tail.WrittenCount, reserved.Length, Crc32C.Compute(reserved));
        _tail.Advance(place.Length);
        _newest.LiveBytes += place.Length;
        LiveBytes += place.Length;
        return place;
    }

    /// <summary>Writes the appended records if enough of them wait. Call it between transactions.</summary>
    public void WriteIfDue()
    {
        if (_newest is null || _tail.WrittenCount < folder.FileBytes / WritesPerFile)
        {
            return;
        }

        WriteTail(_newest);
        if (_newest.Length >= folder.FileBytes)
        {
            Complete(_newest);
        }
    }

    /// <summary>Completes the newest file, and returns all files for a checkpoint. They stay open while the store is pinned.</summary>
    public ValueFile[] Seal()
    {
        folder.ThrowIfFailed();
        if (_newest is not null)
        {
            WriteTail(_newest);
            Complete(_newest);
        }

        return [.. _files.Values.OrderBy(static file => file.Number)];
    }

    /// <inheritdoc cref="ValueFile.Read"/>
    public void Read(ValuePlace place, ReadOnlySpan<byte> key, Span<byte> into)
    {
        if (TryReadTail(place, into))
        {
            return;
        }

        Interlocked.Increment(ref _callsBegun);
        try
        {
            _files[place.File].Read(place, key, into);
        }
        finally
        {
            Interlocked.Increment(ref _callsEnded);
        }
    }

    /// <inheritdoc cref="ValueFile.TryRead"/>
    public bool TryRead(ValuePlace place, Span<byte> into) => TryReadTail(place, into) || _files[place.File].TryRead(place, into);

    /// <summary>The record's file; null while the record is still in memory.</summary>
    public ValueFile? FileOf(ValuePlace place) => IsInTail(place) ? null : _files[place.File];

    public void Release(ValuePlace place)
    {
        Forget(place);
        CloseIfEmpty(_files[place.File]);
    }

    /// <summary>Counts a record as dead, and leaves its file open.</summary>
    public void Forget(ValuePlace place)
    {
        ValueFile file = _files[place.File];
        file.LiveBytes -= place.Length;
        LiveBytes -= place.Length;
        Released++;
        Check.That(file.LiveBytes >= 0);
        file.ForgetDamage(place);
    }

    /// <summary>
    /// Chooses the files whose records should move: those that are half dead, or a tenth if space is short, the emptiest first. The
    /// copies may take half of the free space, because the old files stay until the next checkpoint.
    /// </summary>
    /// <param name="checkpointBytes">The free space that this checkpoint needs.</param>
    public HashSet<int> FindSparse(long checkpointBytes)
    {
        bool IsSmall(ValueFile file) => file.Length < folder.FileBytes / SmallShare;
        ValueFile[] movable = [.. _files.Values.Where(file => file != _newest && file.Damages.Length == 0)];
        bool mergesSmall = movable.Count(IsSmall) > SmallFilesMax;
        long free = folder.Scratch is null ? folder.FreeBytes : 0;
        double liveShare = IsDefragmenting || free < (long)RoomyFiles * folder.FileBytes ? 0.9 : 0.5;
        ValueFile[] sparse = [.. movable.Where(file => file.LiveBytes < file.Length * liveShare || (mergesSmall && IsSmall(file)))];
        IsDefragmenting &= sparse.Length > 0;

        HashSet<int> chosen = [];
        long room = (free - checkpointBytes - (2L * folder.FileBytes)) / 2;
        foreach (ValueFile file in sparse.OrderBy(static file => (file.LiveBytes, file.Number)))
        {
            room -= file.LiveBytes;
            if (room >= 0)
            {
                chosen.Add(file.Number);
            }
        }

        return chosen;
    }

    public void Dispose()
    {
        while (_unsynced.TryDequeue(out ValueFile? file))
        {
            file.Release();
        }

        foreach (ValueFile file in _files.Values)
        {
            file.Release();
        }

        _files.Clear();
        _tail.ResetWrittenCount();
        (_newest, LiveBytes) = (null, 0);
    }

    private bool IsInTail(ValuePlace place) => place.File == _newest?.Number && place.Offset >= _newest.Length;

    private bool TryReadTail(ValuePlace place, Span<byte> into)
    {
        if (!IsInTail(place))
        {
            return false;
        }

        _tail.WrittenSpan.Slice(place.Offset - _newest!.Length, place.Length).CopyTo(into);
        return true;
    }

    private void WriteTail(ValueFile newest)
    {
        folder.ThrowIfFailed();
        Interlocked.Increment(ref _callsBegun);
        try
        {
            newest.Append(_tail.WrittenSpan);
            _tail = _tail.Capacity > TailBytesMax ? new ArrayBufferWriter<byte>() : _tail;
            _tail.ResetWrittenCount();
        }
        finally
        {
            Interlocked.Increment(ref _callsEnded);
        }
    }

    private void Complete(ValueFile newest)
    {
        _newest = null;
        if (folder.Beside is { } beside && newest.LiveBytes > 0)
        {
            // Dirty pages count against a cgroup's limit until they are written.
            newest.Retain();
            _unsynced.Enqueue(newest);
            if (_syncing.IsCompleted)
            {
                _syncing.GetAwaiter().GetResult();
                _syncing = beside(SyncCompleted);
            }
        }

        CloseIfEmpty(newest);
    }

    private void SyncCompleted()
    {
        while (_unsynced.TryDequeue(out ValueFile? file))
        {
            file.Sync();
            file.Release();
        }
    }

    private void CloseIfEmpty(ValueFile file)
    {
        if (file.LiveBytes == 0 && file != _newest)
        {
            _files.Remove(file.Number);
            file.Release();
        }
    }
}
