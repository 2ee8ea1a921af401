using Kapell.Base;

namespace Kapell.Raft;

/// <summary>
/// One member of a Raft cluster, as a deterministic state machine without clock, thread, file or socket. The host feeds it
/// <see cref="Tick"/>, <see cref="Step"/> and proposals, gets the resulting work from <see cref="TakeReady"/>, and reports it done with
/// <see cref="Persisted"/> and <see cref="Applied"/>. Not thread-safe.
/// </summary>
/// <remarks>docs/etcd/raft.md describes how to drive a node.</remarks>
public sealed class RaftNode
{
    private readonly RaftCore _core;
    private readonly LeaderRole _leader;
    private readonly FollowerRole _follower;
    private readonly Election _election;
    private HardState _lastHardState;
    private SoftState _lastSoftState;
    private ulong _readyNumber;

    /// <summary>Creates a follower from the state that the host recovered from disk; an empty state for a new member.</summary>
    public RaftNode(RaftConfig config, RaftStart start)
    {
        _core = new RaftCore(config, start);
        _leader = new LeaderRole(_core);
        _follower = new FollowerRole(_core);
        _election = new Election(_core, _leader.Start);
        _leader.Checkpoint = start.Snapshot.Index == LogIndex.Zero || start.IsSnapshotReplayed ? null : start.Snapshot;
        _lastHardState = start.HardState;
        _lastSoftState = _core.SoftState;
    }

    /// <summary>The ID of this member.</summary>
    public MemberId Id => _core.Id;

    /// <summary>The current leader, or <see cref="MemberId.None"/> if none is known.</summary>
    public MemberId Leader => _core.Leader;

    /// <summary>The current role of this member.</summary>
    public Role Role => _core.Role;

    /// <summary>The current term of this member.</summary>
    public Term Term => _core.Term;

    /// <summary>The membership after the last change that the host has applied.</summary>
    public ConfState ConfState => _core.Members.State;

    /// <summary>The highest index known to be committed.</summary>
    public LogIndex Committed => _core.Log.Committed;

    /// <summary>The index of the last log entry, which may not be durable yet.</summary>
    public LogIndex LastIndex => _core.Log.Last.Index;

    /// <summary>The first index still held in memory; a follower that needs earlier entries gets a snapshot.</summary>
    public LogIndex FirstIndex => _core.Log.First;

    /// <summary>The ticks since the election timer was reset, and the randomized number at which a follower campaigns.</summary>
    public (int Elapsed, int Timeout) ElectionTimer => (_core.ElectionElapsed, _core.ElectionTimeout);

    /// <summary>Returns the newest entries that are held in memory, oldest first.</summary>
    public IReadOnlyList<Entry> LastEntries(int countMax)
    {
        ulong count = Math.Min((ulong)countMax, LastIndex.Next() - FirstIndex);
        return _core.Log.Slice(new LogIndex(LastIndex.Next().Value - count), LastIndex, countMax, long.MaxValue);
    }

    /// <summary>
    /// Initializes a new cluster; every founding member must pass the same list. The changes become the first log entries, already
    /// committed (as in etcd-io/raft), so members that join later learn the founders from the log.
    /// </summary>
    public void Bootstrap(IReadOnlyList<ConfChange> members)
    {
        Check.That(LastIndex == LogIndex.Zero);
        Check.That(_core.Term == Term.Zero);
        Check.That(members.Count > 0);
        Term first = new(1);
        _core.BecomeFollower(first, MemberId.None);
        Entry[] entries = [.. members.Select((m, i) => new Entry(new LogIndex((ulong)i + 1), first, EntryKind.ConfChange, m.Encode()))];
        _core.AppendToLog(entries);
        _core.Log.CommitTo(LastIndex);
        foreach (ConfChange member in members)
        {
            // Apply the change now, or no member could campaign. Applying it again from the log is idempotent.
            ApplyConfChange(member);
        }
    }

    /// <summary>Advances the logical clock by one tick, which drives heartbeats and election timeouts.</summary>
    public void Tick()
    {
        if (_core.Role == Role.Leader)
        {
            _leader.Tick();
            return;
        }

        _leader.Spill?.Clear();
        _core.ElectionElapsed++;
        if (_core.IsPromotable && _core.ElectionElapsed >= _core.ElectionTimeout)
        {
            _core.ElectionElapsed = 0;
            _election.Campaign(CampaignKind.Election);
        }
    }

    /// <summary>Starts an election without waiting for the timeout, for example in a cluster of one member.</summary>
    public void Campaign() => _election.Campaign(CampaignKind.Election);

    /// <summary>Proposes a log entry; a follower forwards it to the leader. The data must not be modified afterwards.</summary>
    public ProposeResult Propose(ReadOnlyMemory<byte> data) => Propose(new ProposedEntry(EntryKind.Normal, data));

    /// <summary>Proposes a membership change. The leader refuses it while an earlier change is not applied (thesis §4.1).</summary>
    public ProposeResult ProposeConfChange(ConfChange change) =>
        Propose(new ProposedEntry(EntryKind.ConfChange, change.Encode()));

    /// <summary>
    /// Requests the index for a linearizable read. The result arrives as a <see cref="ReadState"/> with this context, or never if a message
    /// or the leader is lost, so the host must retry. False if no leader is known, or this leader has too many pending reads.
    /// </summary>
    public bool ReadIndex(ulong context) =>
        _core.Role == Role.Leader ? _leader.Read(_core.Id, context) : _follower.ForwardRead(context);

    /// <summary>
    /// The number of periodic heartbeat rounds that this member has started as leader, over all terms. A single voter counts none.
    /// </summary>
    public ulong HeartbeatRounds => _leader.Reads.Rounds;

    /// <summary>
    /// The newest of the <see cref="HeartbeatRounds"/> that a majority has acknowledged. Any newer leader was elected after that round
    /// began, because one of its voters had acknowledged the round before it voted.
    /// </summary>
    public ulong ConfirmedRound => _leader.Reads.ConfirmedRound;

    /// <summary>Requests a leadership transfer; the outcome shows in <see cref="Ready.SoftState"/>. False if no leader is known.</summary>
    public bool TransferLeadership(MemberId successor)
    {
        if (_core.Role != Role.Leader)
        {
            return _follower.ForwardTransfer(successor);
        }

        _leader.Transfer(successor);
        return true;
    }

    /// <summary>Activates a committed membership change. Call it for each such entry, in order, before <see cref="Applied"/>.</summary>
    public ConfState ApplyConfChange(ConfChange change)
    {
        string? refusal = ConfChanger.TryApply(_core.Members.State, change, out ConfState next);
        if (refusal is not null)
        {
            Check.Unreachable($"a change of the membership that is committed cannot be applied to {_core.Members.State}: {refusal}");
        }

        _core.Members.SwitchTo(next, _core.Log.Last.Index);
        if (_core.Role == Role.Leader)
        {
            _leader.ConfigurationChanged();
        }

        return next;
    }

    /// <summary>Processes a message from another member.</summary>
    public StepResult Step(Message message)
    {
        StepResult fate = MessageValidator.Judge(_core, message);
        if (fate != StepResult.Taken || !TermGate(message))
        {
            return fate;
        }

        switch (message)
        {
            case VoteRequest m:
                _election.HandleRequest(m);
                break;
            case VoteResponse m:
                _election.HandleResponse(m);
                break;
            case AppendRequest m when _core.Role != Role.Leader:
                _follower.HandleAppend(m);
                break;
            case Heartbeat m when _core.Role != Role.Leader:
                _follower.HandleHeartbeat(m);
                break;
            case InstallSnapshot m when _core.Role != Role.Leader:
                _follower.HandleSnapshot(m);
                break;
            case ReadIndexResponse m:
                _core.ReadStates.Add(new ReadState(m.Context, m.Index));
                break;
            case TimeoutNow when _core.Role == Role.Follower:
                _election.Campaign(CampaignKind.Transfer);
                break;
            default:
                StepLeader(message);
                break;
        }

        return StepResult.Taken;
    }

    /// <summary>Reports that a message to the member could not be delivered; the leader stops pipelining appends to it.</summary>
    public void ReportUnreachable(MemberId member)
    {
        if (_core.Role == Role.Leader && _core.Members.Find(member) is { } progress)
        {
            _leader.Unreachable(progress);
        }
    }

    /// <summary>
    /// Reports that the connection to a member broke, which usually means that its process ended. If that member is the leader, this
    /// follower forgets it, so it can grant pre-votes, and campaigns within a few ticks instead of a whole election timeout. If the leader
    /// is still alive, the pre-vote fails and its next message makes this member follow it again.
    /// </summary>
    public void ReportDisconnected(MemberId member)
    {
        if (_core.Role == Role.Follower && !member.IsNone && _core.Leader == member)
        {
            _core.LeaderLost();
        }
    }

    /// <summary>Reports the outcome of sending a snapshot. Replication to the member stays paused until this is called.</summary>
    public void ReportSnapshot(MemberId member, bool sent)
    {
        if (_core.Role != Role.Leader || _core.Members.Find(member) is not { State: ProgressState.Snapshot } progress)
        {
            return;
        }

        if (sent)
        {
            progress.SnapshotSent();
        }
        else
        {
            progress.SnapshotFailed();
        }
    }

    /// <summary>
    /// Reports a checkpoint on the host's disk, which is sent to followers that need entries before <see cref="FirstIndex"/>.
    /// </summary>
    public void CheckpointTaken(SnapshotMetadata snapshot)
    {
        Check.That(snapshot.Index <= _core.Log.Applied);
        if (_leader.Checkpoint is null || snapshot.Index > _leader.Checkpoint.Index)
        {
            _leader.Checkpoint = snapshot;
        }

        _leader.CheckpointWanted = false;
    }

    /// <summary>True if the host should take a checkpoint: a follower needs compacted entries that no checkpoint covers yet.</summary>
    public bool CheckpointWanted => _core.Role == Role.Leader && _leader.CheckpointWanted;

    /// <summary>The number of applied entries still held in memory.</summary>
    public int AppliedEntriesHeld => _core.Log.AppliedCount;

    /// <summary>The payload of the applied entries still held in memory, in bytes.</summary>
    public long AppliedBytesHeld => _core.Log.AppliedBytes;

    /// <summary>
    /// Compacts the in-memory log, keeping the newest applied entries up to <paramref name="entriesKept"/> and
    /// <paramref name="bytesKept"/>. A leader also keeps entries that a follower lacks, up to <paramref name="bytesForLagging"/>; a
    /// follower that needs older ones gets a checkpoint.
    /// </summary>
    /// <param name="applied">The highest index that may be compacted.</param>
    /// <param name="checkpoint">
    /// The last index of the checkpoint being taken, if any. A lagging follower will need the entries after it, so they are kept.
    /// </param>
    public void Trim(int entriesKept, long bytesKept, long bytesForLagging, LogIndex applied, LogIndex? checkpoint)
    {
        LogIndex to = LogIndex.Min(applied, _core.Log.LastBeyond(entriesKept, bytesKept));
        if (_core.Role == Role.Leader)
        {
            _leader.SpillTo(to);
        }

        if (_core.Role == Role.Leader && _leader.MatchedByAll is { } matched && matched < to)
        {
            LogIndex spared = LogIndex.Max(matched, _core.Log.LastBeyond(int.MaxValue, bytesForLagging));
            to = LogIndex.Min(to, LogIndex.Min(spared, checkpoint ?? to));
        }

        _core.Log.Compact(to);
    }

    /// <summary>Lets <see cref="Trim"/> keep the entries after a snapshot outside the memory, until its receiver has them.</summary>
    internal void UseSpill(ILogSpill spill) => _leader.Spill = spill;

    /// <summary>Frees the memory of entries up to the index, which must be applied.</summary>
    public void Compact(LogIndex index) => _core.Log.Compact(index);

    /// <summary>True if <see cref="TakeReady"/> has work for the host.</summary>
    public bool HasReady =>
        _leader.HasAppendsDue
        || _core.Log.HasUnwritten
        || _core.Messages.Count > 0
        || _core.MessagesAfterPersist.Count > 0
        || HasCommittedToApply
        || _core.ReadStates.Count > 0
        || _core.SnapshotPending is not null
        || _core.HardState != _lastHardState
        || _core.SoftState != _lastSoftState;

    /// <summary>
    /// Returns the work accumulated since the last call, which the host must then do. Several results may be in progress at a time.
    /// </summary>
    public Ready TakeReady()
    {
        _leader.SendDueAppends();
        HardState hard = _core.HardState;
        SoftState soft = _core.SoftState;
        bool hardChanged = hard != _lastHardState;
        bool promise = hard.Term != _lastHardState.Term || hard.Vote != _lastHardState.Vote;
        IReadOnlyList<Entry> entries =
            _core.Log.Slice(_core.Log.HandedOut.Next(), _core.Log.Last.Index, int.MaxValue, long.MaxValue);
        IReadOnlyList<Entry> committed = HasCommittedToApply
            ? _core.Log.Slice(_core.Log.Applying.Next(), _core.Log.Appliable, int.MaxValue, _core.Config.CommittedBytesPerReadyMax)
            : [];
        Ready ready = new()
        {
            Number = ++_readyNumber,
            SoftState = soft != _lastSoftState ? soft : null,
            HardState = hardChanged ? hard : null,
            Snapshot = _core.SnapshotPending,
            Entries = entries,
            Committed = committed,
            Messages = [.. _core.Messages],
            MessagesAfterPersist = [.. _core.MessagesAfterPersist],
            ReadStates = [.. _core.ReadStates],
            MustSync = promise || entries.Count > 0 || _core.SnapshotPending is not null,
        };
        Accept(ready, hard, soft);
        return ready;
    }

    /// <summary>
    /// Reports that the <see cref="Ready"/> with this number and all earlier ones are written, and flushed where required.
    /// </summary>
    public void Persisted(ulong readyNumber)
    {
        Check.That(readyNumber <= _readyNumber);
        Term? ownVote = null;
        while (_core.Writes.TryPeek(out InflightWrite? write) && write.Number <= readyNumber)
        {
            _core.Writes.Dequeue();
            if (write.Snapshot is { } snapshot)
            {
                _core.Log.SnapshotPersisted(snapshot.Index);

                // The snapshot is on our disk and replaces the log before it: if we become leader, lagging members get this snapshot.
                _leader.Checkpoint = snapshot;
                _core.SnapshotInProgress = false;
            }

            _core.Log.DurableTo(write.Last);
            ownVote = write.OwnVote ?? ownVote;
        }

        if (ownVote is { } term)
        {
            _election.OwnVotePersisted(term);
        }

        if (_core.Role == Role.Leader)
        {
            _leader.OwnLogPersisted();
        }
    }

    /// <summary>Reports that the host's state machine has applied all entries up to the index.</summary>
    public void Applied(LogIndex index)
    {
        if (index <= _core.Log.Applied)
        {
            return;
        }

        _core.Log.AppliedTo(index);
        if (_core.Role == Role.Leader)
        {
            _leader.Applied();
        }
    }

    /// <summary>Returns a copy of the node's current state, for metrics and diagnostics.</summary>
    public RaftStatus Status() => new()
    {
        Id = _core.Id,
        SoftState = _core.SoftState,
        HardState = _core.HardState,
        ConfState = _core.Members.State,
        Applied = _core.Log.Applied,
        Durable = _core.Log.Durable,
        Last = _core.Log.Last,
        First = _core.Log.First,
        Successor = _core.Role == Role.Leader ? _leader.Successor : MemberId.None,
        Members = _core.Role != Role.Leader ? [] : [.. _core.Members.All.Select(static m =>
            new MemberProgress(m.Key, m.Value.State, m.Value.Match, m.Value.Next, m.Value.RecentActive, m.Value.IsLearner))],
    };

    private bool HasCommittedToApply =>
        _core.SnapshotPending is null && !_core.SnapshotInProgress && _core.Log.Applying < _core.Log.Appliable;

    private ProposeResult Propose(ProposedEntry entry) =>
        _core.Role == Role.Leader ? _leader.Propose([entry]) : _follower.Forward(entry);

    /// <summary>Adopts a newer term and rejects an older one (Raft §5.1); false if the message needs no further handling.</summary>
    private bool TermGate(Message message)
    {
        if (message.Term == Term.Zero || message.Term == _core.Term)
        {
            return true;
        }

        if (message.Term < _core.Term)
        {
            MessageValidator.AnswerOlderTerm(_core, message);
            return false;
        }

        if (message is VoteRequest request)
        {
            bool leased = _core.Config.CheckQuorum && !_core.Leader.IsNone && _core.ElectionElapsed < _core.Config.ElectionTicks;
            if (leased && !request.ByTransfer)
            {
                // Leader lease: while we hear from a leader, neither grant a vote nor adopt the term (Raft §6).
                return false;
            }
        }

        // A pre-vote request or grant carries a future term, which must not be adopted.
        if (message is not (VoteRequest { PreVote: true } or VoteResponse { PreVote: true, Granted: true }))
        {
            bool fromLeader = message is AppendRequest or Heartbeat or InstallSnapshot;
            _core.BecomeFollower(message.Term, fromLeader ? message.From : MemberId.None);
        }

        return true;
    }

    private void StepLeader(Message message)
    {
        if (_core.Role != Role.Leader)
        {
            // Drop a message meant for a leader: it is late or misdirected, and its sender will time out.
            return;
        }

        switch (message)
        {
            case ForwardedProposal m:
                // A refused proposal is dropped, as if the network had lost it.
                _leader.Propose(m.Entries);
                break;
            case ReadIndexRequest m:
                _leader.Read(m.From, m.Context);
                break;
            case TransferRequest m:
                _leader.Transfer(m.Successor);
                break;
            case AppendResponse m when _core.Members.Find(m.From) is { } progress:
                _leader.HandleAppendResponse(m, progress);
                break;
            case HeartbeatResponse m when _core.Members.Find(m.From) is { } progress:
                _leader.HandleHeartbeatResponse(m, progress);
                break;
        }
    }

    private void Accept(Ready ready, HardState hard, SoftState soft)
    {
        if (ready.NeedsPersist)
        {
            _core.Writes.Enqueue(new InflightWrite(ready.Number)
            {
                Last = _core.Log.Last.Index,
                OwnVote = _core.OwnVotePending,
                Snapshot = ready.Snapshot,
            });
            _core.OwnVotePending = null;
        }

        Check.That(_core.OwnVotePending is null);
        _core.SnapshotInProgress |= ready.Snapshot is not null;
        _core.SnapshotPending = null;
        _core.Messages.Clear();
        _core.MessagesAfterPersist.Clear();
        _core.ReadStates.Clear();
        _core.Log.AcceptUnwritten();
        if (ready.Committed.Count > 0)
        {
            _core.Log.AcceptApplying(ready.Committed[^1].Index);
        }

        _lastHardState = hard;
        _lastSoftState = soft;
    }
}
