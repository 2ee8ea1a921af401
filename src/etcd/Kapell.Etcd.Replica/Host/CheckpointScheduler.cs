using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Times;
using Kapell.Mvcc;
using Kapell.Raft;
using Kapell.Storage;
using Kapell.Storage.Checkpoints;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Replica.Host;

/// <summary>
/// Writes checkpoints in the background: the replica's turn only pins the store, then a pool thread reads it piece by piece. A checkpoint
/// is due after enough bytes of log, so its cost stays proportional to the writes.
/// </summary>
internal sealed class CheckpointScheduler(
    IDisk disk, string directory, ulong entriesBetween, LoadedReplica loaded, SharedStore shared, MemberTimes times, LogWriter log,
    ILogger logger) : IDisposable
{
    private const long BytesBetweenMin = 64 << 20;
    private const long BytesBetweenOfSmallMax = 128 << 20;
    private const double BytesPerSecondMin = 24 << 20;

    // Write 20 times as fast as the log grows: at 16 times, the next checkpoint would be due just as this one ends.
    private const double LogRateFactor = 20;
    private static readonly TimeSpan PauseMax = TimeSpan.FromMilliseconds(100);

    // The fixed cost of replaying one entry, expressed in bytes of payload.
    private const int BytesOfAnEntry = 256;

    // Back off after a failure: a full disk is still full at the next entry, and each attempt reads the whole store.
    private const long PauseAfterFailureMilliseconds = 30_000;

    // A failed upgrade falls back to the former release within this time, so checkpoints keep the format that the start has found.
    private const long FallbackMilliseconds = 10 * 60_000;

    private readonly long _namesFilesFrom =
        loaded.IsNew || loaded.CheckpointNamesFiles ? long.MinValue : shared.NowMilliseconds + FallbackMilliseconds;

    private readonly CancellationTokenSource _stopping = new();
    private LogIndex _last = loaded.Checkpoint;
    private long _lastBytes = -loaded.LogBytes;
    private bool _lastNamesFiles = loaded.CheckpointNamesFiles;
    private long _begun;
    private long _pieceBegun;
    private bool _isWanted; // The leader needs a checkpoint for a lagging member, so throttle less.
    // A restart would replay too many entries, for example after repeatedly interrupted checkpoints, so throttle less.
    private bool _isLate;
    private long _pausedUntil;
    private bool _replacesFiles;
    private Task _running = Task.CompletedTask;

    public LogIndex Last => _last;

    /// <summary>About the size of the next checkpoint.</summary>
    public long NextBytes => NamesFiles ? shared.Store.BytesWithoutFiles : shared.Store.LiveBytes;

    /// <summary>The memory of the process.</summary>
    public long MemoryBytes { get; init; } = long.MaxValue;

    // Even with deltas, no former release has run a store of four times its memory.
    private bool NamesFiles => shared.Store.Values is not null
        && (shared.NowMilliseconds >= _namesFilesFrom || _lastNamesFiles || shared.Store.LiveBytes / 4 > MemoryBytes);

    /// <summary>The transport to the other members. Set it before the replica starts.</summary>
    public IPeerTransport Peers { get; set; } = new NoPeers();

    /// <summary>
    /// Records that a snapshot from the leader is installed, and releases the log before it. Call it within the replica's turn.
    /// </summary>
    public void Installed(LogIndex index)
    {
        (_last, _lastNamesFiles) = (index, false);
        _lastBytes = log.BytesWritten;
        log.ReleaseBelow(index.Value + 1);
    }

    /// <summary>Makes a checkpoint due that replaces the last one and the log up to now. Call it within the replica's turn.</summary>
    public void ReplaceFiles() => _replacesFiles = true;

    /// <summary>Starts a checkpoint if one is due. Called within the replica's turn, after each applied batch and each tick.</summary>
    public void Consider()
    {
        ulong entries = shared.Replica.AppliedPosition.Index - _last;
        long bytes = log.BytesWritten - _lastBytes;

        long live = NextBytes;
        long between = BytesBetween(live);
        bool due = entries >= entriesBetween && bytes + ((long)entries * BytesOfAnEntry) >= between;

        // Few large entries replay about as fast as a checkpoint loads, so only the log's space on disk counts for them.
        due |= entries > 0 && bytes >= Math.Max(between, live);

        // Only a checkpoint frees value files, and spares the next start a conversion.
        bool namesFiles = NamesFiles;
        due |= namesFiles != _lastNamesFiles || loaded.Values.UnusedBytes >= Math.Max(BytesBetweenMin / 2, live);
        due |= namesFiles && entries > 0 && loaded.Values.HasNewDamage;
        Volatile.Write(ref _isWanted, shared.Replica.Raft.CheckpointWanted);
        due |= _isWanted && entries > 0;
        due |= _replacesFiles;
        if (!due || !_running.IsCompleted || shared.NowMilliseconds < Interlocked.Read(ref _pausedUntil))
        {
            return;
        }

        Volatile.Write(ref _isLate, (long)entries * BytesOfAnEntry >= between);
        _lastBytes = log.BytesWritten;
        CheckpointHead head = CheckpointContent.HeadOf(shared.Replica);
        loaded.Values.HasNewDamage = false;
        CheckpointSource source = null!;
        shared.Change(() => source = namesFiles ? shared.Store.BeginLocalCheckpoint() : shared.Store.BeginCheckpoint());
        shared.Replica.CheckpointBegun();
        bool endsSegment = _replacesFiles;
        _replacesFiles = false;
        _running = Task.Run(() => TakeAsync(head, source, endsSegment));
    }

    /// <summary>
    /// The log bytes after which a checkpoint is due. A checkpoint costs as much as the store is large, and shortens the replay at the next
    /// start. Half the store's size gives a write amplification of three. That is capped at what replays in a few seconds or, for large
    /// stores, in a quarter of the time to load the checkpoint (replaying an entry costs seven times loading a record).
    /// </summary>
    /// <param name="live">The size of the store in bytes.</param>
    internal static long BytesBetween(long live) =>
        Math.Max(BytesBetweenMin, Math.Max(Math.Min(live / 2, BytesBetweenOfSmallMax), live / 16));

    public void Dispose()
    {
        _stopping.Cancel();
        _running.ContinueWith(static _ => { }, CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously, TaskScheduler.Default)
            .GetAwaiter().GetResult();
        _stopping.Dispose();
    }

    private async Task TakeAsync(CheckpointHead head, CheckpointSource source, bool endsSegment)
    {
        try
        {
            CheckpointInfo info = Write(directory, head, source, _stopping.Token);
            SnapshotMetadata metadata = CheckpointContent.MetadataOf(head);
            await shared.OwnAsync(
                r =>
                {
                    // A snapshot installed from the leader in the meantime is newer.
                    _last = LogIndex.Max(_last, metadata.Index);
                    _lastNamesFiles = source.NamesFiles && _last == metadata.Index;
                    r.CheckpointTaken(metadata);
                    return true;
                },
                _stopping.Token);
            log.ReleaseBelow(metadata.Index.Value + 1, endsSegment);
            ReplicaLog.CheckpointTaken(logger, head.Index, info.FileBytes);

            // Stepwise deletion truncates a file, which would break a transfer in progress. Unlinked at once, it stays readable for the
            // sender.
            Action? rest = Peers.IsSendingSnapshot ? null : RestWhileDeleting;
            CheckpointContent.DeleteReplaced(disk, directory, head.Index, source, loaded.Values, rest);
        }
        catch (OperationCanceledException) when (_stopping.IsCancellationRequested)
        {
            // The member is stopping. The checkpoint is not needed, because the log has all entries.
        }
#pragma warning disable CA1031 // Any failure is logged, and must not prevent the next checkpoint.
        catch (Exception e)
#pragma warning restore CA1031
        {
            Interlocked.Exchange(ref _pausedUntil, shared.NowMilliseconds + PauseAfterFailureMilliseconds);
            ReplicaLog.CheckpointFailed(logger, ExceptionText.Of(e));
            shared.PostOwned(shared.Replica.CheckpointFailed);
        }
    }

    /// <summary>
    /// Throttles the checkpoint after each piece. It sleeps as long as the piece took, leaving half of the disk and of one core to
    /// requests. Unless the checkpoint is urgent it slows down further, to a rate that follows the log's: under light load every write
    /// would notice the disk contention, and under heavy load the next checkpoint is due once a sixteenth of the store is logged.
    /// </summary>
    private void Pause()
    {
        TimeSpan took = shared.Time.GetElapsedTime(_pieceBegun);
        times.CheckpointPieces.Observe(took.TotalSeconds);
        TimeSpan pause = took;
        if (!Volatile.Read(ref _isWanted) && !Volatile.Read(ref _isLate))
        {
            double seconds = shared.Time.GetElapsedTime(_begun).TotalSeconds;
            double rate = Math.Max(BytesPerSecondMin, LogRateFactor * (log.BytesWritten - _lastBytes) / Math.Max(seconds, 1));
            TimeSpan unhurried = TimeSpan.FromSeconds(CheckpointContent.PieceBytes / rate) - took;
            pause = unhurried > pause ? unhurried : pause;
        }

        _stopping.Token.WaitHandle.WaitOne(pause < PauseMax ? pause : PauseMax);
        _pieceBegun = shared.Time.GetTimestamp();
    }

    private void RestWhileDeleting()
    {
        // Do not pause if a checkpoint is needed: the next one cannot start until this deletion ends.
        if (!Volatile.Read(ref _isWanted))
        {
            _stopping.Token.WaitHandle.WaitOne(GentleDisk.RestOfDeletion);
        }

        _stopping.Token.ThrowIfCancellationRequested();
    }

    private CheckpointInfo Write(
        string into, CheckpointHead head, CheckpointSource source, CancellationToken cancellation)
    {
        try
        {
            using CheckpointWriteStream writer = CheckpointFile.Create(disk, into, head.Index);
            _begun = _pieceBegun = shared.Time.GetTimestamp();
            CheckpointContent.Write(writer, head, source, shared.WhileUnchanged, Pause, cancellation);
            long ending = shared.Time.GetTimestamp();
            CheckpointInfo info = writer.Commit();
            times.CheckpointFlushes.Observe(shared.Time.GetElapsedTime(ending).TotalSeconds);
            times.Checkpoints.Observe(shared.Time.GetElapsedTime(_begun).TotalSeconds);
            return info;
        }
        finally
        {
            shared.PostOwned(source.End);
        }
    }
}
