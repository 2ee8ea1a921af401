using Kapell.Base;

namespace Kapell.Raft;

/// <summary>The leader's replication mode for one member.</summary>
/// <remarks>etcd-io/raft: tracker/state.go</remarks>
public enum ProgressState : byte
{
    /// <summary>The leader sends one append at a time until it finds where the logs match.</summary>
    Probe,

    /// <summary>The leader pipelines appends without waiting for responses.</summary>
    Replicate,

    /// <summary>Appends are paused while a snapshot is being sent.</summary>
    Snapshot,
}

/// <summary>The leader's view of one member's replication progress. Invariant: Match &lt; Next.</summary>
internal sealed class Progress
{
    private readonly Queue<(LogIndex Last, long Bytes)> _inflight = new();
    private readonly int _inflightMax;
    private readonly long _inflightBytesMax;
    private long _inflightBytes;
    private LogIndex _sentCommit;
    private bool _paused;

    public Progress(LogIndex next, bool isLearner, int inflightMax, long inflightBytesMax)
    {
        Next = LogIndex.Max(next, new LogIndex(1));
        IsLearner = isLearner;
        (_inflightMax, _inflightBytesMax) = (inflightMax, inflightBytesMax);
    }

    /// <summary>The highest index up to which the member's durable log is known to match the leader's.</summary>
    public LogIndex Match { get; private set; }

    /// <summary>The next index to send.</summary>
    public LogIndex Next { get; private set; }

    public ProgressState State { get; private set; }

    public LogIndex PendingSnapshot { get; private set; }

    /// <summary>True if the member has responded since the last quorum check.</summary>
    public bool RecentActive { get; set; }

    /// <summary>True from the member's need for a snapshot until the log in memory reaches back to it.</summary>
    public bool IsCatchingUp { get; set; }

    /// <summary>The leader's ticks since the member's last response to a heartbeat.</summary>
    public long SilentTicks { get; set; }

    public int InflightCount => _inflight.Count;

    public bool IsLearner { get; set; }

    public bool InflightFull => _inflight.Count >= _inflightMax || _inflightBytes >= _inflightBytesMax;

    public bool IsPaused => State == ProgressState.Snapshot || _paused;

    /// <summary>Resets the progress after a change of term or role.</summary>
    public void Reset(LogIndex match, LogIndex next)
    {
        Enter(ProgressState.Probe);
        Match = match;
        Next = LogIndex.Max(next, match.Next());
        RecentActive = false;
        IsCatchingUp = false;
        SilentTicks = 0;
        _sentCommit = LogIndex.Zero;
    }

    public void BecomeProbe()
    {
        // Assume that the pending snapshot arrived: the probe starts after it, and is rejected if that is wrong.
        LogIndex from = State == ProgressState.Snapshot ? LogIndex.Max(Match, PendingSnapshot) : Match;
        Enter(ProgressState.Probe);
        Next = from.Next();
        _sentCommit = LogIndex.Min(_sentCommit, from);
    }

    public void BecomeReplicate()
    {
        Enter(ProgressState.Replicate);
        Next = Match.Next();
    }

    public void BecomeSnapshot(LogIndex snapshot)
    {
        Enter(ProgressState.Snapshot);
        PendingSnapshot = snapshot;
        Next = snapshot.Next();
        _sentCommit = snapshot;
    }

    public void SnapshotFailed()
    {
        IsCatchingUp = false;
        PendingSnapshot = LogIndex.Zero;
        BecomeProbe();
        _paused = true;
    }

    public void SnapshotSent()
    {
        BecomeProbe();
        // Pause until the member responds to the snapshot or to a heartbeat.
        _paused = true;
    }

    public void Sent(int entries, long bytes, LogIndex commit)
    {
        if (State == ProgressState.Replicate && entries > 0)
        {
            Next += (ulong)entries;
            _inflight.Enqueue((Next.Previous(), bytes));
            _inflightBytes += bytes;
        }

        _paused = State == ProgressState.Replicate ? InflightFull : _paused || entries > 0;
        SentCommit(commit);
    }

    public void SentCommit(LogIndex commit) => _sentCommit = commit;

    /// <summary>True if a message with this commit index would advance the member's commit index.</summary>
    public bool CanBumpCommit(LogIndex commit) => commit > _sentCommit && _sentCommit < Next.Previous();

    /// <summary>Records that the member's log matches up to <paramref name="index"/>; false if the acknowledgement is stale.</summary>
    public bool TryUpdate(LogIndex index)
    {
        if (index <= Match)
        {
            return false;
        }

        Match = index;
        Next = LogIndex.Max(Next, index.Next());
        _paused = false;
        return true;
    }

    /// <summary>Moves <see cref="Next"/> back after the member rejected an append; false if the rejection is stale.</summary>
    public bool TryDecrease(LogIndex rejected, LogIndex hint)
    {
        if (State == ProgressState.Replicate)
        {
            if (rejected <= Match)
            {
                return false;
            }

            Next = Match.Next();
            _sentCommit = LogIndex.Min(_sentCommit, Match);
            return true;
        }

        // Only one probe is in flight at a time, so any other rejection is stale.
        if (Next.Previous() != rejected)
        {
            return false;
        }

        Next = LogIndex.Max(LogIndex.Min(rejected, hint.Next()), Match.Next());
        Check.That(Next > Match);
        _sentCommit = LogIndex.Min(_sentCommit, Next.Previous());
        _paused = false;
        return true;
    }

    public void FreeInflightTo(LogIndex index)
    {
        while (_inflight.TryPeek(out (LogIndex Last, long Bytes) first) && first.Last <= index)
        {
            _inflight.Dequeue();
            _inflightBytes -= first.Bytes;
        }
    }

    /// <summary>Allows one more append after a heartbeat response.</summary>
    public void Resume() => _paused = false;

    private void Enter(ProgressState state)
    {
        State = state;
        PendingSnapshot = LogIndex.Zero;
        _paused = false;
        _inflight.Clear();
        _inflightBytes = 0;
    }
}
