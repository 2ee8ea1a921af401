using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Mvcc.Values;

/// <summary>
/// An open value file: encoded records back to back, appended once and never changed. Their places and checksums are in memory and in the
/// checkpoint. Any thread may read or sync the file between its <see cref="Retain"/> and <see cref="Release"/>.
/// </summary>
/// <param name="published">The file of a checkpoint; null for a new one, which its first write creates.</param>
internal sealed class ValueFile(ValueFolder folder, int number, IDiskFile? published)
{
    private const int WriteBackBytes = 256 << 10;
    private const int DamagesMax = 100;

    private readonly Lock _syncing = new(); // guards _isSynced
    private readonly Lock _lock = new(); // guards _damages
    private IDiskFile? _file = published;
    private bool _isSynced = published is not null;
    private bool _isPublished = published is not null;
    private SortedDictionary<int, string>? _damages; // by offset
    private int _users = 1;

    public int Number => number;

    /// <summary>The bytes that were written to the file.</summary>
    public int Length { get; private set; } = (int)Math.Min(published?.Length ?? 0, int.MaxValue);

    /// <summary>The bytes of the records that the store still has. Only the store's writer uses it.</summary>
    public int LiveBytes { get; set; }

    /// <summary>The message of a failed read whose record the store still has; null if there is none.</summary>
    public string? Damage
    {
        get
        {
            lock (_lock)
            {
                return _damages?.Values.FirstOrDefault();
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
    public bool TryRead(ValuePlace place, Span<byte> into) => _file!.TryReadCached(place.Offset, into) && Crc32C.Compute(into) == place.Crc;

    /// <exception cref="DamagedValueException">The device failed, or returned other bytes than were written.</exception>
    public void Read(ValuePlace place, ReadOnlySpan<byte> key, Span<byte> into)
    {
        Check.That(into.Length == place.Length);
        string fault = Length - place.Offset < place.Length ? "is cut off" : "does not match its checksum";
        try
        {
            if (_file!.Read(place.Offset, into) == place.Length && Crc32C.Compute(into) == place.Crc)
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
            if (_damages.Count < DamagesMax && _damages.TryAdd(place.Offset, damage.Message))
            {
                folder.HasNewDamage = true;
                folder.Damaged?.Invoke(damage.Message);
            }
        }

        throw damage;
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
        if (!_isPublished)
        {
            folder.Publish(number);
            _isPublished = true;
        }
    }
}
