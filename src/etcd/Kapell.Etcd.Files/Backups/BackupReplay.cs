using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Machine;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;
using Kapell.Raft;
using Kapell.Storage;
using Kapell.Storage.Backups;
using Kapell.Storage.Checkpoints;
using Kapell.Storage.Wal;

namespace Kapell.Etcd.Files.Backups;

/// <summary>A backup replayed up to a restore point. The caller must dispose of it.</summary>
/// <param name="Reached">True if the log reaches the restore point.</param>
/// <param name="Last">The index of the last applied entry.</param>
/// <param name="Time">When that entry was originally applied; null if only the full backup was used.</param>
/// <param name="Until">The latest time that the backup and its log cover.</param>
/// <param name="EndsBecause">Why the log ends early, with the file's name; empty if it ends normally.</param>
internal sealed record ReplayedBackup(
    BackupInfo From, Applier Content, bool Reached, ulong Last, DateTimeOffset? Time, DateTimeOffset Until, string EndsBecause)
    : IDisposable
{
    public long Revision => Content.Store.Revision;

    public void Dispose() => Content.Dispose();
}

/// <summary>
/// Loads a full backup and applies the logs after it, as a member would. Consecutive logs are contiguous, so a damaged full backup in
/// between does no harm. Modifies no files.
/// </summary>
internal sealed class BackupReplay(IDisk disk, RestorePoint point, ValueFolder values)
{
    private Applier _content = new(new MvccStore(), leaseTtlSecondsMin: 1);
    private ulong _last;
    private long? _time;
    private long _until;
    private long _marksLeft = long.MaxValue; // The time marks up to the restore point.
    private bool _reached;
    private bool _gap;

    /// <param name="from">The full backup to start from.</param>
    /// <param name="later">The member's later backups in order; only their logs are read.</param>
    /// <exception cref="InvalidDataException">The backup is damaged; the message names the file.</exception>
    /// <exception cref="IOException">A file is damaged or cannot be read; the message names it.</exception>
    public ReplayedBackup Run(BackupFolder from, IReadOnlyList<BackupFolder> later)
    {
        BackupInfo info = from.ReadInfo();
        _content.Dispose();
        _content = Load(from, info);
        _last = info.Index;
        _until = info.TakenAt.ToUnixTimeMilliseconds();
        string ends = "";
        try
        {
            if (point.Time is { } moment)
            {
                _marksLeft = Timeline.Find([info.TakenAt, .. ReadTimes([from, .. later])], moment);
            }

            foreach (BackupFolder place in (BackupFolder[])[from, .. later])
            {
                ends = ReadLog(place);
                if (_reached || _gap)
                {
                    break;
                }
            }
        }
        catch
        {
            _content.Dispose();
            throw;
        }

        bool there = _reached || point is { Revision: null, Time: null } || _content.Store.Revision == point.Revision;
        DateTimeOffset? time = _time is { } ms ? DateTimeOffset.FromUnixTimeMilliseconds(ms) : null;
        return new ReplayedBackup(info, _content, there, _last, time, DateTimeOffset.FromUnixTimeMilliseconds(_until), ends);
    }

    /// <summary>Reads the time marks of consecutive logs, up to the first damage.</summary>
    private List<DateTimeOffset> ReadTimes(BackupFolder[] places)
    {
        List<DateTimeOffset> times = [];
        try
        {
            foreach (BackupFolder place in places.TakeWhile(static p => Directory.Exists(p.LogDirectory)))
            {
                WriteAheadLog.Read(disk, place.LogDirectory, BackupFolder.LogOptions, record =>
                {
                    if (record.Type == BackupFolder.TimeType)
                    {
                        times.Add(DateTimeOffset.FromUnixTimeMilliseconds(BackupFolder.ToMilliseconds(record)));
                    }
                });
            }
        }
        catch (CorruptLogException)
        {
            // The replay reports the damage if it gets that far.
        }

        return times;
    }

    private Applier Load(BackupFolder place, BackupInfo info)
    {
        using CheckpointReadStream reader = CheckpointFile.Open(disk, place.CheckpointPath);
        (CheckpointHead head, MvccStore store) = CheckpointContent.Read(reader, values);
        bool fits = head.ClusterId == info.ClusterId && head.Index == info.Index && reader.Tag == info.Index
            && store.Revision == info.Revision
            && reader.Read(new byte[1]) == 0;
        ContentSum sum = fits ? ContentSum.Of(store, info.Revision, info.CompactRevision, static work => work()) : default;
        if (!fits || sum != info.Sum)
        {
            store.Dispose();
            throw new InvalidDataException(
                $"{place.CheckpointPath} does not hold what {place.InfoPath} says: "
                    + $"{(fits ? $"{sum} instead of {info.Sum}" : "another entry, revision or cluster")}");
        }

        Applier content = new(store, leaseTtlSecondsMin: 1);
        content.Restore(head);
        return content;
    }

    /// <summary>Replays one backup's log. Returns why it ends early, or an empty string if it ends normally.</summary>
    private string ReadLog(BackupFolder place)
    {
        if (!Directory.Exists(place.LogDirectory))
        {
            _gap = true;
            return $"{place.LogDirectory} is missing";
        }

        try
        {
            return Read(place);
        }
        catch (CorruptLogException e)
        {
            // The entries before the damage may be all that is needed. Do not use the exception's message: its advice is for a member's own
            // files.
            _gap = true;
            return $"{e.File} is damaged at offset {e.Offset}: {e.Reason}";
        }
    }

    private string Read(BackupFolder place)
    {
        long? time = null;
        string gap = "";
        WalRecovery read = WriteAheadLog.Read(disk, place.LogDirectory, BackupFolder.LogOptions, record =>
        {
            if (_reached || _gap)
            {
                return;
            }

            if (record.Type == BackupFolder.TimeType)
            {
                time = BackupFolder.ToMilliseconds(record);
                _until = Math.Max(_until, time.Value);
                _reached = --_marksLeft < 0;
                return;
            }

            Entry entry = LogRecords.ToEntry(record);
            if (entry.Index.Value > _last + 1)
            {
                _gap = true;
                gap = $"entries {_last + 1} to {entry.Index.Value - 1} are missing before what {place.LogDirectory} has";
                return;
            }

            if (entry.Index.Value == _last + 1)
            {
                Take(entry, time);
            }
        });
        return gap.Length > 0 ? gap
            : read.TornFile is not null ? $"{read.TornFile} is cut off at offset {read.TornOffset}"
            : "";
    }

    private void Take(Entry entry, long? time)
    {
        if (point.Revision is { } wanted && _content.Store.Revision >= wanted)
        {
            // The requested revision is reached; the remaining entries belong to later revisions or change no keys.
            _reached = true;
            return;
        }

        if (entry.Kind == EntryKind.Normal && !entry.Data.IsEmpty)
        {
            _content.Replay(Command.Decode(entry.Data.Span), entry.Index.Value);
        }

        (_last, _time) = (entry.Index.Value, time ?? _time);
    }
}
