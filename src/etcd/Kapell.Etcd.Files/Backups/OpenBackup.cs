using Kapell.Raft;
using Kapell.Storage;
using Kapell.Storage.Backups;
using Kapell.Storage.Wal;

namespace Kapell.Etcd.Files.Backups;

/// <summary>A backup whose log is being written.</summary>
internal sealed class OpenBackup : IDisposable
{
    private readonly WriteAheadLog _log;
    private bool _dirty;
    private long _time;
    private uint? _lastSum; // The CRC of the last entry's record; null while the log has no entry.

    private OpenBackup(BackupFolder place, WriteAheadLog log, ulong last) => (Place, _log, Last) = (place, log, last);

    public BackupFolder Place { get; }

    /// <summary>The index of the last entry in the backup.</summary>
    public ulong Last { get; private set; }

    public static OpenBackup Begin(IDisk disk, BackupFolder place)
    {
        disk.CreateDirectory(place.Directory);
        WriteAheadLog log = WriteAheadLog.Open(
            disk, place.LogDirectory, BackupFolder.LogOptions, _ => throw new InvalidDataException($"{place.LogDirectory} is not empty"));
        return new OpenBackup(place, log, place.Index);
    }

    /// <summary>Reopens an existing backup for appending.</summary>
    /// <exception cref="CorruptLogException">The log is damaged before its end.</exception>
    /// <exception cref="InvalidDataException">A record is malformed.</exception>
    public static OpenBackup GoOn(IDisk disk, BackupFolder place)
    {
        ulong last = place.Index;
        long time = 0;
        uint? sum = null;
        WriteAheadLog log = WriteAheadLog.Open(disk, place.LogDirectory, BackupFolder.LogOptions, record =>
        {
            if (record.Type == BackupFolder.TimeType)
            {
                time = BackupFolder.ToMilliseconds(record);
            }
            else if (record.Tag > last)
            {
                (last, sum) = (record.Tag, Crc32C.Compute(record.Payload.Span));
            }
        });
        return new OpenBackup(place, log, last) { _time = time, _lastSum = sum };
    }

    /// <summary>
    /// True if the backup's last entry is this one. Compares checksums, because a new cluster restarts its terms, while command IDs are
    /// unique.
    /// </summary>
    /// <param name="wholeTerm">The term of the full backup, compared if its log is empty.</param>
    public bool EndsWith(Entry entry, ulong wholeTerm) => entry.Index.Value == Last
        && (_lastSum is { } sum ? sum == Crc32C.Compute(BackupFolder.Record(entry).Payload.Span) : entry.Term.Value == wholeTerm);

    /// <summary>Appends the entries that the backup lacks; returns false if they would leave a gap.</summary>
    public bool TryAppend(IReadOnlyList<Entry> entries, long time)
    {
        if (entries[0].Index.Value > Last + 1)
        {
            return false;
        }

        List<WalRecord> records = [BackupFolder.TimeMark(time)];
        foreach (Entry entry in entries.Where(e => e.Index.Value > Last))
        {
            records.Add(BackupFolder.Record(entry));
            Last = entry.Index.Value;
        }

        if (records.Count > 1)
        {
            _log.Append(records);
            _dirty = true;
            _time = time;
            _lastSum = Crc32C.Compute(records[^1].Payload.Span);
        }

        return true;
    }

    /// <summary>Records that nothing else was applied up to this time.</summary>
    public void Mark(long time)
    {
        // A mark may be a little older than the last entry, and is skipped then. A much older one shows that the clock was set back.
        if (time > _time || _time - time > Timeline.StepMax.TotalMilliseconds)
        {
            _log.Append([BackupFolder.TimeMark(time)]);
            _dirty = true;
            _time = time;
        }
    }

    public void Sync()
    {
        if (_dirty)
        {
            _log.Sync();
            _dirty = false;
        }
    }

    public void Dispose() => _log.Dispose();
}
