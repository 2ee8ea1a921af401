namespace Kapell.Raft;

/// <summary>ReadIndex (thesis §6.4): for a linearizable read, the leader confirms its leadership with a round of heartbeats.</summary>
internal sealed class LeaderReads(RaftCore core)
{
    private readonly ReadQueue _queue = new();

    // Reads that arrived before we committed an entry of our term: until then our commit index may lag behind the cluster's.
    private readonly List<(MemberId From, ulong Context)> _early = [];

    private const int RoundsWaitingMax = 64;
    private int _roundsWaiting;

    // Positions in the read queue: the newest that any heartbeat has carried, and that of the newest round started only for reads.
    private ulong _carried;
    private ulong _readRound;

    /// <summary>
    /// The number of periodic heartbeat rounds started. Never reset, so a round of an earlier term is not mistaken for a later one.
    /// </summary>
    public ulong Rounds { get; private set; }

    /// <summary>The newest periodic heartbeat round that a majority has acknowledged.</summary>
    public ulong ConfirmedRound { get; private set; }

    private bool HasCommittedInTerm => core.Log.TermAt(core.Log.Committed) == core.Term;

    public void Clear()
    {
        _queue.Clear();
        _early.Clear();
        _roundsWaiting = 0;
        _carried = 0;
        _readRound = 0;
    }

    /// <summary>Registers a read request; false if too many reads are already pending.</summary>
    public bool Request(MemberId from, ulong context)
    {
        if (_queue.Count - _roundsWaiting + _early.Count >= core.Config.PendingReadsMax)
        {
            return false;
        }

        if (!HasCommittedInTerm)
        {
            _early.Add((from, context));
            return true;
        }

        if (core.Members.State.IsSingleVoter)
        {
            // With a single voter no other leader can exist, so no heartbeats are needed.
            Answer(new PendingRead(from, context, core.Log.Committed));
            return true;
        }

        _queue.Add(new PendingRead(from, context, core.Log.Committed));
        _queue.Acknowledge(core.Id, _queue.Position);
        BeginReadRound();
        return true;
    }

    /// <summary>Resumes the deferred reads once an entry of this term is committed.</summary>
    public void Committed()
    {
        if (_early.Count == 0 || !HasCommittedInTerm)
        {
            return;
        }

        List<(MemberId From, ulong Context)> early = [.. _early];
        _early.Clear();
        foreach ((MemberId from, ulong context) in early)
        {
            Request(from, context);
        }
    }

    public void Acknowledge(MemberId from, ulong position)
    {
        if (position == 0)
        {
            return;
        }

        _queue.Acknowledge(from, position);
        _queue.TakeConfirmed(core.Members).ForEach(Answer);
        BeginReadRound();
    }

    /// <summary>
    /// Starts a periodic heartbeat round. The round is queued like a read, so its responses also confirm that we were leader when it was
    /// sent.
    /// </summary>
    public void BeginRound()
    {
        if (!core.Members.State.IsSingleVoter && _roundsWaiting < RoundsWaitingMax)
        {
            _roundsWaiting++;
            _queue.Add(new PendingRead(MemberId.None, ++Rounds, default));
            _queue.Acknowledge(core.Id, _queue.Position);
        }

        BroadcastHeartbeat();
    }

    /// <summary>
    /// Starts a heartbeat round for pending reads, unless one is in flight: later reads share the next round, which saves a message per
    /// read and member. Periodic rounds carry all pending reads, so a lost response delays a read by one heartbeat interval at most.
    /// </summary>
    private void BeginReadRound()
    {
        if (_readRound <= _queue.Confirmed && _carried < _queue.Position)
        {
            _readRound = _queue.Position;
            BroadcastHeartbeat();
        }
    }

    private void BroadcastHeartbeat()
    {
        ulong position = _queue.Position;
        _carried = Math.Max(_carried, position);
        foreach ((MemberId id, Progress progress) in core.Members.All)
        {
            if (id == core.Id)
            {
                continue;
            }

            // Cap the commit index at the member's match index, or it could commit entries that differ from ours.
            LogIndex commit = LogIndex.Min(progress.Match, core.Log.Committed);
            core.Send(new Heartbeat(core.Id, id, core.Term, commit, position));
            progress.SentCommit(commit);
        }
    }

    private void Answer(PendingRead read)
    {
        if (read.From.IsNone)
        {
            _roundsWaiting--;
            ConfirmedRound = read.Context;
            return;
        }

        if (read.From == core.Id)
        {
            core.ReadStates.Add(new ReadState(read.Context, read.Index));
            return;
        }

        core.Send(new ReadIndexResponse(core.Id, read.From, core.Term, read.Context, read.Index));
    }
}
