using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Replica.Times;
using Kapell.Raft;
using Kapell.Storage;
using Kapell.Storage.Wal;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Replica.Host;

/// <summary>
/// Writes and flushes the write-ahead log with group commit, and reports the number of the last persisted <see cref="Ready"/>. While the
/// disk is fast, the thread that holds the replica's turn writes inline, because two thread switches would cost more; requests that arrive
/// meanwhile form the next batch. While the disk is slow, a dedicated thread writes, so heartbeats continue. After a failure, which is
/// reported, nothing more is written. A pool thread prepares the next segment; disposal waits for it.
/// </summary>
internal sealed class LogWriter : IReadyLog, IDisposable
{
    private static readonly TimeSpan SlowWrite = TimeSpan.FromSeconds(1); // etcd: server/storage/wal/wal.go warnSyncDuration
    private static readonly TimeSpan MarkEvery = TimeSpan.FromSeconds(5);
    private long _markedAt;

    // Write inline while writes average less than this, a fifth of the default heartbeat interval.
    private static readonly TimeSpan QuickWrite = TimeSpan.FromMilliseconds(20);

    private static readonly TimeSpan RestMax = TimeSpan.FromMilliseconds(50);

    private readonly IDisk _disk;
    private readonly WriteAheadLog _log;
    private readonly LogHead _head;
    private readonly Action<ulong> _persisted;
    private readonly Action<Exception> _failed;
    private readonly TimeProvider _time;
    private readonly MemberTimes _times;
    private readonly ILogger _logger;
    private readonly Thread _thread;
    private readonly Lock _lock = new(); // Guards the fields below.
    private readonly AutoResetEvent _wake = new(false);
    private List<Ready> _waiting = [];
    private ulong _releaseBelow;
    private bool _endsSegment; // The next release begins with a new segment.
    private bool _stopping;
    private bool _isWriting;
    private bool _isBroken; // A write failed; no further writes are attempted.
    private TimeSpan _usual; // The moving average of the duration of a write.
    private long _bytes;
    private readonly List<Ready> _here = []; // The batch of an inline write; used only within the replica's turn.
    private Task _preparing = Task.CompletedTask; // Used only by the thread that is writing, like _preparedFor.
    private int _preparedFor = -1;
    private Task _deleting = Task.CompletedTask; // Used only by the dedicated thread.
    private readonly ManualResetEventSlim _ending = new();

    public LogWriter(
        IDisk disk, WriteAheadLog log, LogHead head, Action<ulong> persisted, Action<Exception> failed, TimeProvider time,
        MemberTimes times, ILogger logger)
    {
        (_disk, _log, _head, _persisted, _failed, _time, _times, _logger) = (disk, log, head, persisted, failed, time, times, logger);
        _thread = new Thread(Run) { Name = "kapell-wal", IsBackground = true };
    }

    /// <summary>Bytes of entries written since the start.</summary>
    public long BytesWritten => Interlocked.Read(ref _bytes);

    /// <summary>The number of fsyncs since the start.</summary>
    public long Syncs { get; private set; }

    public void Start() => _thread.Start();

    /// <summary>Persists a <see cref="Ready"/>, inline or on the dedicated thread. Call it within the replica's turn.</summary>
    public void Write(Ready ready)
    {
        bool here;
        lock (_lock)
        {
            if (_isBroken)
            {
                return;
            }

            here = !_isWriting && _waiting.Count == 0 && !_stopping && _usual < QuickWrite && (!_log.IsHalfFull || _preparing.IsCompleted);
            if (here)
            {
                _isWriting = true;
                _here.Add(ready);
            }
            else
            {
                _waiting.Add(ready);
            }
        }

        if (!here)
        {
            _wake.Set();
            return;
        }

        try
        {
            _persisted(WriteBatch(_here));
        }
        catch (Exception e)
        {
            lock (_lock)
            {
                (_isWriting, _isBroken) = (false, true);
            }

            _failed(e);
            return;
        }

        bool more;
        lock (_lock)
        {
            _isWriting = false;
            more = _releaseBelow > 0 || _stopping;
        }

        if (more)
        {
            _wake.Set();
        }
    }

    /// <summary>Schedules the deletion of segments whose entries are all below the index.</summary>
    /// <param name="endsSegment">True to include the current segment.</param>
    public void ReleaseBelow(ulong index, bool endsSegment = false)
    {
        lock (_lock)
        {
            _releaseBelow = index;
            _endsSegment |= endsSegment;
        }

        _wake.Set();
    }

    /// <summary>Writes the pending batch, then stops the thread and closes the log.</summary>
    public void Dispose()
    {
        lock (_lock)
        {
            _stopping = true;
        }

        _ending.Set();
        _wake.Set();
        if (_thread.IsAlive)
        {
            _thread.Join();
        }

        _preparing.GetAwaiter().GetResult();
        _deleting.GetAwaiter().GetResult();
        _log.Dispose();
        _wake.Dispose();
        _ending.Dispose();
    }

    private void Run()
    {
        try
        {
            List<Ready> batch = [];
            while (true)
            {
                _wake.WaitOne();
                if (!WriteWaiting(ref batch))
                {
                    return;
                }
            }
        }
        catch (Exception e)
        {
            _failed(e);
        }
    }

    /// <summary>Writes pending batches and releases segments until idle; false if the thread must exit.</summary>
    private bool WriteWaiting(ref List<Ready> batch)
    {
        while (true)
        {
            ulong release;
            bool endsSegment;
            bool stopping;
            lock (_lock)
            {
                if (_isWriting)
                {
                    // An inline write is in progress; its thread wakes this one if work is left.
                    return true;
                }

                if (_isBroken)
                {
                    return !_stopping;
                }

                (_waiting, batch) = (batch, _waiting);
                (release, _releaseBelow) = (_releaseBelow, 0);
                (endsSegment, _endsSegment) = (_endsSegment, false);
                stopping = _stopping;
                _isWriting = batch.Count > 0 || release > 0;
            }

            if (batch.Count > 0)
            {
                _persisted(WriteBatch(batch));
            }

            if (endsSegment)
            {
                _log.EndSegment();
            }

            bool more = release > 0 && ReleaseOne(release);
            lock (_lock)
            {
                // Release one segment per iteration, so writes can run in between.
                _releaseBelow = more ? Math.Max(_releaseBelow, release) : _releaseBelow;
                if (!_isWriting)
                {
                    return !stopping;
                }

                _isWriting = false;
            }
        }
    }

    /// <summary>Writes and clears a batch, and returns the number of its last <see cref="Ready"/>.</summary>
    private ulong WriteBatch(List<Ready> batch)
    {
        Write(batch);
        PrepareNextSegment();
        ulong last = batch[^1].Number;
        batch.Clear();
        return last;
    }

    /// <summary>Releases the oldest segment and deletes it in the background; false if none can be released.</summary>
    private bool ReleaseOne(ulong below)
    {
        if (_log.ReleaseOne(below) is not { } path)
        {
            return false;
        }

        _deleting = _deleting.ContinueWith(
            _ =>
            {
                try
                {
                    _disk.DeleteInSteps(path, Resting(GentleDisk.RestOfDeletion));
                }
                catch (IOException e)
                {
                    ReplicaLog.SegmentNotDeleted(_logger, path, e.Message);
                }
            },
            TaskScheduler.Default);
        return true;
    }

    /// <summary>
    /// Returns a throttle that sleeps as long as the work since its last call took, leaving half of the disk's time to other I/O.
    /// </summary>
    private Action Resting(TimeSpan least)
    {
        long begun = _time.GetTimestamp();
        return () =>
        {
            TimeSpan took = _time.GetElapsedTime(begun);
            _ending.Wait(took < least ? least : took < RestMax ? took : RestMax);
            begun = _time.GetTimestamp();
        };
    }

    /// <summary>Zeroes the next segment in the background once the current one is half full, so no write has to wait for that.</summary>
    private void PrepareNextSegment()
    {
        if (!_log.IsHalfFull || _preparedFor == _log.SegmentsBegun || !_preparing.IsCompleted)
        {
            return;
        }

        _preparedFor = _log.SegmentsBegun;
        _preparing = Task.Run(() =>
        {
            try
            {
                _log.PrepareSpare(Resting(TimeSpan.Zero));
            }
            catch (IOException e)
            {
                // Not fatal yet: the disk may have recovered when the segment is needed. If not, that write fails and reports the error.
                ReplicaLog.SegmentNotPrepared(_logger, e.Message);
                _log.ForgetSpare();
            }
        });
    }

    private void Write(List<Ready> batch)
    {
        long writing = _time.GetTimestamp();
        (bool sync, long bytes) = LogBatch.Append(_log, _head, batch);
        TimeSpan append = _time.GetElapsedTime(writing);
        _times.LogWrites.Observe(append.TotalSeconds);
        if (sync)
        {
            long began = _time.GetTimestamp();
            _log.Sync();
            _times.LogFlushes.Observe(_time.GetElapsedTime(began).TotalSeconds);
            Syncs++;
            if (_time.GetElapsedTime(_markedAt, began) >= MarkEvery)
            {
                _markedAt = began;
                _log.MarkDurable();
            }
        }

        Interlocked.Add(ref _bytes, bytes);
        TimeSpan took = _time.GetElapsedTime(writing);
        _usual += (took - _usual) / 8;
        if (took > SlowWrite)
        {
            ReplicaLog.SlowDisk(_logger, took.TotalSeconds, bytes, append.TotalSeconds);
        }
    }
}
