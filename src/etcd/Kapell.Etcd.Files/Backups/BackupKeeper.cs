using System.Collections.Concurrent;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Rpc;
using Kapell.Mvcc;
using Kapell.Raft;
using Kapell.Storage;
using Kapell.Storage.Checkpoints;
using Kapell.Storage.Memory;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Files.Backups;

/// <summary>
/// Maintains this member's backups: appends each applied entry with its wall-clock time to the newest backup's log, writes periodic full
/// backups in the background, and deletes old ones. It never blocks the store: if the backup disk is slow or fails, a new backup starts
/// once it recovers.
/// </summary>
internal sealed class BackupKeeper(
    IDisk disk, BackupSettings settings, string dataDirectory, ReplicaClient replica, SharedStore shared, ILogger logger)
    : IAppliedEntries, IAsyncDisposable
{
    // Limit on the entries that wait in memory for a slow backup disk. The minimum holds the entries that a start applies at once.
    private static readonly long WaitingBytesMax = Math.Max(32L << 20, MemoryBudget.OfProcess.Share(16, 128L << 20));
    private static readonly TimeSpan Pace = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan IdleMark = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan AfterFailure = TimeSpan.FromSeconds(10);

    private readonly string _directory = BackupFolder.MemberDirectory(settings.Directory, shared.Replica.ClusterId,
        shared.Replica.Raft.Id.Value);
    private readonly OldBackups _old = new(disk,
        BackupFolder.MemberDirectory(settings.Directory, shared.Replica.ClusterId, shared.Replica.Raft.Id.Value), logger);

    // Captured before the replica starts: newly applied entries follow this position, and those of earlier runs end before it.
    private readonly LogPosition _startedAt = shared.Replica.AppliedPosition;
    private readonly ulong _startedWith = shared.Replica.Raft.LastIndex.Value;
    private readonly ConcurrentQueue<Batch> _waiting = new();
    private readonly CancellationTokenSource _stopping = new();
    private long _waitingBytes;
    private OpenBackup? _current; // This field and those below belong to the background loop.
    private OpenBackup? _next;
    private Task<BackupInfo>? _writing;
    private Task<EtcdError?>? _barrier;
    private long _barrierBegan;
    private BackupHistory? _history;
    private DirectoryLock? _lock; // Keeps out a running store that has the same ids.
    private bool _unsure; // The reopened backup's last entry is not verified yet, so nothing may be appended.
    private ulong _wholeTerm; // The term of the reopened full backup.
    private DateTimeOffset _taken;
    private Task _loop = Task.CompletedTask;
    private long _reachesSeconds;
    private long _takenSeconds;
    private long _failures;

    /// <summary>The latest restorable time, in Unix seconds; 0 before the first time mark.</summary>
    public long ReachesSeconds => Interlocked.Read(ref _reachesSeconds);

    /// <summary>The time of the newest full backup, in Unix seconds.</summary>
    public long TakenSeconds => Interlocked.Read(ref _takenSeconds);

    public long Failures => Interlocked.Read(ref _failures);

    private HistoryMark Mark => new(dataDirectory, _directory);

    public void Start() => _loop = Task.Run(RunAsync);

    /// <summary>Queues entries that were just applied. Called on the replica owner's thread; never blocks.</summary>
    public void Applied(IReadOnlyList<Entry> entries)
    {
        long bytes = entries.Sum(static e => (long)e.Data.Length + 64);
        if (Interlocked.Add(ref _waitingBytes, bytes) > WaitingBytesMax)
        {
            // Drop the batch. The next append detects the gap and starts a new backup.
            Interlocked.Add(ref _waitingBytes, -bytes);
            return;
        }

        _waiting.Enqueue(new Batch(entries, shared.Time.GetUtcNow().ToUnixTimeMilliseconds(), bytes));
    }

    /// <summary>Stops the backups after flushing all applied entries to the backup log, unless the disk fails.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _loop;
        _stopping.Dispose();
        _lock?.Dispose();
    }

    private async Task RunAsync()
    {
        bool opened = false;
        while (!_stopping.IsCancellationRequested)
        {
            try
            {
                if (!opened)
                {
                    OpenNewest();
                    opened = true;
                }

                await TurnAsync();
                await Task.Delay(Pace, shared.Time, _stopping.Token);
            }
            catch (OperationCanceledException) when (_stopping.IsCancellationRequested)
            {
                break;
            }
            catch (Exception e)
            {
                await GiveUpAsync(e);
            }
        }

        await EndAsync();
    }

    private async Task TurnAsync()
    {
        Drain();
        await MarkAsync();
        if (_writing is { IsCompleted: true })
        {
            await FinishAsync();
        }

        DateTimeOffset now = shared.Time.GetUtcNow();
        _taken = now < _taken ? now : _taken; // A clock that was set back restarts the interval.
        bool due = _current is null || (!_unsure && now - _taken >= settings.Interval);
        if (due && _writing is null)
        {
            await BeginAsync();
        }
    }

    /// <summary>After a restart, continues the newest backup if the entries applied from now on follow it without a gap.</summary>
    private void OpenNewest()
    {
        disk.CreateDirectory(settings.Directory);
        disk.CreateDirectory(_directory);
        _lock ??= DirectoryLock.Acquire(_directory);
        _old.DeleteTemporary();
        _history = BackupHistory.Of(_directory)[^1];
        if (BackupFolder.Of(_history.Directory).LastOrDefault(static p => p.IsFinished) is not { } newest)
        {
            return;
        }

        BackupInfo info;
        try
        {
            info = newest.ReadInfo();
            _current = OpenBackup.GoOn(disk, newest);
        }
        catch (Exception e) when (e is IOException or InvalidDataException or UnauthorizedAccessException)
        {
            // The backup is unreadable, so it cannot be continued.
            BeginHistory(e is CorruptLogException damage ? $"{damage.File} is damaged at offset {damage.Offset}: {damage.Reason}"
                : e.Message);
            return;
        }

        ulong last = _current.Last;
        ulong begin = _startedAt.Index.Value;
        bool hasEntryToCompare = last > begin && last > info.Index;
        if (last > _startedWith)
        {
            BeginHistory($"that backup goes up to entry {last}, this member only had entries up to {_startedWith}");
        }
        else if (last < begin || (last == begin && last == info.Index && info.Term != _startedAt.Term.Value))
        {
            BeginHistory($"that backup ends with entry {last}, and this member begins with the content at entry {begin}");
        }
        else if (!Mark.Matches && (Mark.Exists || !hasEntryToCompare))
        {
            BeginHistory("that backup does not have the mark of this data directory");
        }
        else
        {
            (_unsure, _wholeTerm) = (last > begin, info.Term);
            Mark.Draw();
            _taken = info.TakenAt;
            Interlocked.Exchange(ref _takenSeconds, _taken.ToUnixTimeSeconds());
        }
    }

    // Starts a new history, because the new entries cannot be shown to continue the current one.
    private void BeginHistory(string reason)
    {
        string before = _history!.Directory;
        _current?.Dispose();
        (_current, _unsure) = (null, false);
        _history = _history.Next(_directory, shared.Time.GetUtcNow());
        FilesLog.BackupHistoryBegun(logger, _history.Directory, before, reason);
    }

    private void Drain()
    {
        while (_waiting.TryDequeue(out Batch? batch))
        {
            Interlocked.Add(ref _waitingBytes, -batch.Bytes);
            Append(batch);
        }

        _current?.Sync();
        _next?.Sync();
    }

    private void Append(Batch batch)
    {
        if (_unsure)
        {
            Compare(batch.Entries);
        }

        if (_current is not null && !_current.TryAppend(batch.Entries, batch.Time))
        {
            GiveUpCurrent(batch.Entries[0].Index.Value);
        }

        if (_next is not null && !_next.TryAppend(batch.Entries, batch.Time))
        {
            throw TooSlow();
        }
    }

    private void Compare(IReadOnlyList<Entry> entries)
    {
        ulong last = _current!.Last;
        if (entries[0].Index.Value > last)
        {
            BeginHistory($"that backup ends with entry {last}, which could not be compared");
        }
        else if (entries[^1].Index.Value >= last)
        {
            _unsure = false;
            if (!_current.EndsWith(entries[(int)(last - entries[0].Index.Value)], _wholeTerm))
            {
                BeginHistory($"that backup ends with entry {last}, which differs from this member's");
            }
        }
    }

    private void GiveUpCurrent(ulong next)
    {
        FilesLog.BackupGap(logger, _current!.Last, next);
        _current.Dispose();
        _current = null;
    }

    private static IOException TooSlow() => new("the backup directory cannot keep up with the writes: entries were dropped");

    /// <summary>
    /// Writes time marks while idle, so that those times can be restored too. Each needs a read barrier started at that time: a
    /// partitioned, lagging or restarted member cannot otherwise know that nothing else was acknowledged.
    /// </summary>
    private async Task MarkAsync()
    {
        if (_barrier is { IsCompleted: true } asked)
        {
            _barrier = null;
            if (asked.IsCompletedSuccessfully && await asked is null)
            {
                // Read the index in a replica turn, so that every entry up to it has been queued or dropped.
                ulong applied = await shared.OwnAsync(static r => r.AppliedPosition.Index.Value, _stopping.Token);
                Drain();
                MarkUntil(_barrierBegan, applied);
            }
        }

        long now = shared.Time.GetUtcNow().ToUnixTimeMilliseconds();
        if (_barrier is null && Math.Abs(now - _barrierBegan) >= IdleMark.TotalMilliseconds)
        {
            _barrierBegan = now;
            _barrier = replica.ReadBarrierAsync(_stopping.Token);
        }
    }

    private void MarkUntil(long time, ulong applied)
    {
        if (_unsure)
        {
            if (applied < _current!.Last)
            {
                return;
            }

            BeginHistory($"that backup ends with entry {_current.Last}, which could not be compared");
        }

        if (_current is not null && _current.Last < applied)
        {
            // The last entries were dropped, or a checkpoint from the leader replaced the store.
            GiveUpCurrent(applied);
        }

        if (_next is not null && _next.Last < applied)
        {
            throw TooSlow();
        }

        _current?.Mark(time);
        _next?.Mark(time);
        _current?.Sync();
        _next?.Sync();
        if (_current is not null)
        {
            Interlocked.Exchange(ref _reachesSeconds, time / 1000);
        }
    }

    private async Task BeginAsync()
    {
        (CheckpointHead head, MvccStore store, CheckpointSource source) = await shared.OwnAsync(
            static r => (Head: CheckpointContent.HeadOf(r), r.Applier.Store, Source: r.Applier.Store.BeginCheckpoint()),
            static begun => begun.Source.End(), _stopping.Token);
        DateTimeOffset now = shared.Time.GetUtcNow();
        BackupFolder place = BackupFolder.New(_history!.Directory, head.Index);
        try
        {
            if (place.IsFinished && GoesOn(place))
            {
                // Nothing was applied since the last full backup, so keep it.
                _taken = now;
                shared.PostOwned(source.End);
                return;
            }

            place = BackupFolder.New(_history.Directory, head.Index);
            disk.CreateDirectory(_history.Directory);
            Mark.Draw();
            _old.DeleteFolder(place);
            _next = OpenBackup.Begin(disk, place);
        }
        catch
        {
            shared.PostOwned(source.End);
            throw;
        }

        _writing = Task.Run(() => Write(place, head, store, source, now), CancellationToken.None);
    }

    private bool GoesOn(BackupFolder place)
    {
        try
        {
            _current ??= OpenBackup.GoOn(disk, place);
            return true;
        }
        catch (Exception e) when (e is CorruptLogException or InvalidDataException)
        {
            // Start a new history, so that the intact part of the damaged backup is kept.
            BeginHistory(e.Message);
            return false;
        }
    }

    private BackupInfo Write(BackupFolder place, CheckpointHead head, MvccStore store, CheckpointSource source, DateTimeOffset now)
    {
        try
        {
            long compacted = source.CompactRevision;
            using CheckpointWriteStream writer = CheckpointFile.Create(disk, place.Directory, head.Index);
            CheckpointContent.Write(writer, head, source, shared.WhileUnchanged, _stopping.Token);
            ContentSum sum = ContentSum.Of(store, source.Revision, compacted, work =>
            {
                _stopping.Token.ThrowIfCancellationRequested();
                shared.WhileUnchanged(work);
            });
            CheckpointInfo file = writer.Commit();
            BackupInfo info = new(head.ClusterId, shared.Replica.Raft.Id.Value, head.Index, head.Term, source.Revision, compacted, now,
                sum);
            place.WriteInfo(disk, info);
            FilesLog.BackupTaken(logger, info.Revision, place.Directory, file.FileBytes);
            return info;
        }
        finally
        {
            // Release the checkpoint source only now: it keeps the store from freeing records that the backup reads.
            shared.PostOwned(source.End);
        }
    }

    private async Task FinishAsync()
    {
        Task<BackupInfo> written = _writing!;
        _writing = null;
        BackupInfo info = await written;
        _current?.Dispose();
        (_current, _next, _taken) = (_next, null, info.TakenAt);
        Interlocked.Exchange(ref _takenSeconds, info.TakenAt.ToUnixTimeSeconds());
        _old.DeleteOld(shared.Time.GetUtcNow(), settings.Retention, _history!.Directory, _current!.Place.Directory);
    }

    private async Task GiveUpAsync(Exception cause)
    {
        Interlocked.Increment(ref _failures);
        FilesLog.BackupFailed(logger, _directory, cause.Message);
        await EndAsync();
        if (_unsure)
        {
            BeginHistory("its end could not be compared");
        }

        try
        {
            await Task.Delay(AfterFailure, shared.Time, _stopping.Token);
        }
        catch (OperationCanceledException)
        {
            // The loop checks the token and stops.
        }
    }

    private async Task EndAsync()
    {
        try
        {
            if (_writing is not null)
            {
                await _writing;
            }

            Drain();
        }
        catch (Exception e) when (e is IOException or InvalidDataException or UnauthorizedAccessException or OperationCanceledException
            or InvalidOperationException)
        {
            // The failure was already logged, or the member is stopping. The missing entries are in the member's own log and are appended
            // after a restart.
            _waiting.Clear();
            Interlocked.Exchange(ref _waitingBytes, 0);
        }

        _writing = null;
        _current?.Dispose();
        _next?.Dispose();
        (_current, _next) = (null, null);
    }

    private sealed record Batch(IReadOnlyList<Entry> Entries, long Time, long Bytes);
}
