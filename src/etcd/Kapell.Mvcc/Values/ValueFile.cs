using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Mvcc.Values;

/// <summary>
/// An open value file: encoded records back to back, appended once. Their places and checksums are in memory and in the checkpoint.
/// Any thread may read, sync or repair the file between its <see cref="Retain"/> and <see cref="Release"/>.
/// </summary>
/// <param name="published">The file of a checkpoint; null for a new one, which its first write creates.</param>
internal sealed class ValueFile(ValueFolder folder, int number, IDiskFile? published)
{
    private const int WriteBackBytes = 256 << 10;
    private const int DamagesMax = 100;

    private readonly Lock _syncing = new(); // guards _isSynced, and the file's name
    private readonly Lock _lock = new(); // guards _damages
    private IDiskFile? _file = published;
    private bool _isSynced = published is not null;
    private bool _isPublished = published is not null;
    private SortedDictionary<int, ValueDamage>? _damages; // by offset
    private int _users = 1;

    public int Number => number;

    /// <summary>The bytes that were written to the file.</summary>
    public int Length { get; private set; } = (int)Math.Min(published?.Length ?? 0, int.MaxValue);

    /// <summary>The bytes of the records that the store still has. Only the store's writer uses it.</summary>
    public int LiveBytes { get; set; }

    /// <summary>The failed reads whose records the store still has.</summary>
    public ValueDamage[] Damages
    {
        get
        {
            lock (_lock)
            {
                return _damages is null ? [] : [.. _damages.Values];
            }
        }
    }

    public void Retain() => Check.That(Interlocked.Increment(ref _users) > 1);

    public void Release()
    {
        if (Interlocked.Decrement(ref _users) == 0)
        {
            _file?.Dispose();
            folder.Closed(this);
        }
    }

    public void Append(ReadOnlySpan<byte> records)
    {
        _file ??= folder.CreateFile(number);
        _file.Write(Length, records);
        Length += records.Length;
    }

    /// <summary>Reads and verifies a record without waiting for the device; false if that needs <see cref="Read"/>.</summary>
    public bool TryRead(ValuePlace place, Span<byte> into) => _file!.TryReadCached(place.Offset, into) && place.Matches(into);

    /// <exception cref="DamagedValueException">The device failed, or returned other bytes than were written.</exception>
    public void Read(ValuePlace place, ReadOnlySpan<byte> key, Span<byte> into)
    {
        Check.That(into.Length == place.Length);
        string fault = Length - place.Offset < place.Length ? "is cut off" : "does not match its checksum";
        try
        {
            if (_file!.Read(place.Offset, into) == place.Length && place.Matches(into))
            {
                ForgetDamage(place);
                return;
            }
        }
        catch (IOException e)
        {
            fault = $"cannot be read ({(e.InnerException ?? e).Message})";
        }

        DamagedValueException damage = DamagedValueException.Of(folder.PathOf(number, _isPublished), place.Offset, key, fault);
        lock (_lock)
        {
            _damages ??= [];
            if (_damages.Count < DamagesMax && _damages.TryAdd(place.Offset, new ValueDamage(this, place, key.ToArray(), damage.Message)))
            {
                folder.HasNewDamage = true;
                folder.Damaged?.Invoke(damage.Message);
            }
        }

        throw damage;
    }

    /// <summary>Overwrites a damaged record with the bytes that were written there, which its checksum proves.</summary>
    /// <exception cref="IOException">The device fails, or the record is still unreadable.</exception>
    public void Repair(ValueDamage damage, ReadOnlySpan<byte> record)
    {
        ValuePlace place = damage.Place;
        Check.That(damage.File == this && place.Matches(record));
        lock (_syncing)
        {
            using IDiskFile file = folder.OpenToRepair(number, _isPublished);
            file.Write(place.Offset, record);
            if (_isSynced)
            {
                file.Flush();
            }
        }

        Read(place, damage.Key, new byte[place.Length]);
    }

    /// <inheritdoc cref="DamagedCopies.Keep"/>
    public void KeepCopy()
    {
        lock (_syncing)
        {
            folder.Copies.Keep(folder.PathOf(number, _isPublished));
        }
    }

    public void ForgetDamage(ValuePlace place)
    {
        if (_damages is not null)
        {
            lock (_lock)
            {
                _damages.Remove(place.Offset);
            }
        }
    }

    /// <summary>Makes the complete file's content durable. A failure is final, and becomes <see cref="ValueFolder.Failure"/>.</summary>
    public void Sync()
    {
        lock (_syncing)
        {
            if (_isSynced || folder.Failure is not null)
            {
                return;
            }

            try
            {
                // One large fsync would stall those of the write-ahead log.
                for (long at = 0; at < Length; at += WriteBackBytes)
                {
                    _file!.WriteBack(at, Math.Min(WriteBackBytes, Length - at));
                }

                _file!.Flush();
                _isSynced = true;
            }
            catch (IOException e)
            {
                folder.Failure = e;
            }
        }
    }

    /// <summary>Syncs the file and gives it the name under which it outlives the process. The caller syncs the directory.</summary>
    public void Publish()
    {
        Sync();
        folder.ThrowIfFailed();
        lock (_syncing)
        {
            if (!_isPublished)
            {
                folder.Publish(number);
                _isPublished = true;
            }
        }
    }
}
