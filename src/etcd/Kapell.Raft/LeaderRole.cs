using Kapell.Base;

namespace Kapell.Raft;

/// <summary>The leader: accepts proposals, replicates, commits and transfers leadership (Raft §5.3, §5.4.2; thesis §3.10).</summary>
internal sealed class LeaderRole(RaftCore core)
{
    // A member that loads a large snapshot may be silent for minutes.
    private const int CatchUpSilenceElections = 600;

    // Reading the spill blocks the leader, so each response triggers only a few reads.
    private const int SpilledInflightMax = 8;

    private readonly LeaderReads _reads = new(core);
    private LogIndex _pendingConf;
    private long _uncommittedBytes;
    private MemberId _successor;

    public MemberId Successor => _successor;

    public ILogSpill? Spill { get; set; }

    /// <summary>The index after which the leader can send all entries.</summary>
    private LogIndex LogStart => Spill?.Start ?? core.Log.Snapshot.Index;

    public void Start()
    {
        Spill?.Clear();
        // Any existing entry may be a membership change, so refuse new changes until the whole log is applied.
        _pendingConf = core.Log.Last.Index;
        _uncommittedBytes = 0;
        _successor = MemberId.None;
        _reads.Clear();
        // Append a no-op entry: entries of earlier terms commit only through an entry of our term (Raft §5.4.2, §8).
        bool appended = Append([new ProposedEntry(EntryKind.Normal, default)]);
        Check.That(appended);
        BroadcastAppend();
    }

    public void Tick()
    {
        ForOthers(static (_, progress) => progress.SilentTicks++);
        EndCatchUps(core.Log.Applied);
        core.HeartbeatElapsed++;
        core.ElectionElapsed++;
        if (core.ElectionElapsed >= core.Config.ElectionTicks)
        {
            core.ElectionElapsed = 0;
            if (core.Config.CheckQuorum)
            {
                CheckQuorum();
            }

            // Abort a leadership transfer that has not finished within an election timeout (thesis §3.10).
            _successor = MemberId.None;
        }

        if (core.Role == Role.Leader && core.HeartbeatElapsed >= core.Config.HeartbeatTicks)
        {
            core.HeartbeatElapsed = 0;
            _reads.BeginRound();
        }
    }

    /// <summary>True if new entries or a new commit index wait to be sent to the followers.</summary>
    public bool HasAppendsDue { get; private set; }

    /// <summary>Sends each follower the entries or the commit index that it lacks.</summary>
    public void SendDueAppends()
    {
        if (!HasAppendsDue)
        {
            return;
        }

        HasAppendsDue = false;
        if (core.Role == Role.Leader)
        {
            ForOthers((id, progress) => TrySendAppend(id, progress, evenEmpty: progress.CanBumpCommit(core.Log.Committed)));
        }
    }

    public ProposeResult Propose(IReadOnlyList<ProposedEntry> entries)
    {
        if (!core.IsSelfMember)
        {
            return ProposeResult.NotMember;
        }

        if (!_successor.IsNone)
        {
            return ProposeResult.TransferInProgress;
        }

        foreach (ProposedEntry entry in entries)
        {
            if (entry.Kind == EntryKind.ConfChange && (entries.Count > 1 || RefuseConfChange(entry) is not null))
            {
                return RefuseConfChange(entry) ?? ProposeResult.ConfChangeInvalid;
            }
        }

        LogIndex place = core.Log.Last.Index.Next();
        if (!Append(entries))
        {
            return ProposeResult.TooManyUncommitted;
        }

        if (entries[0].Kind == EntryKind.ConfChange)
        {
            _pendingConf = place;
        }

        BroadcastAppend();
        return ProposeResult.Accepted;
    }

    public LeaderReads Reads => _reads;

    public bool Read(MemberId from, ulong context) => _reads.Request(from, context);

    public void HandleAppendResponse(AppendResponse response, Progress progress)
    {
        progress.RecentActive = true;
        if (!response.Accepted)
        {
            HandleRejection(response, progress);
            return;
        }

        if (response.Index > core.Log.Last.Index)
        {
            // Ignore an acknowledgement of an entry that was never sent.
            return;
        }

        bool news = progress.TryUpdate(response.Index);
        if (!news && !(progress.State == ProgressState.Probe && progress.Match == response.Index))
        {
            return;
        }

        switch (progress.State)
        {
            case ProgressState.Probe:
                progress.BecomeReplicate();
                break;
            case ProgressState.Snapshot when progress.Match >= LogStart:
                progress.BecomeReplicate();
                break;
            case ProgressState.Replicate:
                progress.FreeInflightTo(response.Index);
                break;
        }

        if (TryCommit() || progress.CanBumpCommit(core.Log.Committed))
        {
            BroadcastAppend();
        }

        while (TrySendAppend(response.From, progress, evenEmpty: false))
        {
            // One response can free several slots of the in-flight window: fill them all.
        }

        HandOverIfReady(response.From, progress);
    }

    public void HandleHeartbeatResponse(HeartbeatResponse response, Progress progress)
    {
        progress.RecentActive = true;
        progress.SilentTicks = 0;
        progress.Resume();
        if (progress.Match < core.Log.Last.Index || progress.State == ProgressState.Probe)
        {
            TrySendAppend(response.From, progress, evenEmpty: true);
        }

        _reads.Acknowledge(response.From, response.ReadPosition);
    }

    public void Unreachable(Progress progress)
    {
        // In-flight messages are probably lost: stop pipelining and probe.
        if (progress.State == ProgressState.Replicate)
        {
            progress.BecomeProbe();
        }
    }

    public void Transfer(MemberId successor)
    {
        Progress? progress = core.Members.Find(successor);
        if (successor == core.Id || progress is null || progress.IsLearner || _successor == successor)
        {
            return;
        }

        // The transfer gets one full election timeout.
        core.ElectionElapsed = 0;
        _successor = successor;
        if (!HandOverIfReady(successor, progress))
        {
            TrySendAppend(successor, progress, evenEmpty: true);
        }
    }

    /// <summary>
    /// Advances the leader's own match index after a write to its disk, which counts towards the quorum like a follower's.
    /// </summary>
    public void OwnLogPersisted()
    {
        if (core.Members.Find(core.Id) is { } self && self.TryUpdate(core.Log.Durable) && TryCommit())
        {
            BroadcastAppend();
        }
    }

    public void Applied()
    {
        if (core.Members.State.AutoLeave && core.Log.Applied >= _pendingConf && _successor.IsNone)
        {
            LogIndex place = core.Log.Last.Index.Next();
            if (Append([new ProposedEntry(EntryKind.ConfChange, ConfChange.LeaveJoint.Encode())]))
            {
                _pendingConf = place;
                BroadcastAppend();
            }
        }
    }

    public void ConfigurationChanged()
    {
        if (core.Members.Find(core.Id) is null or { IsLearner: true })
        {
            // A leader that was removed or demoted steps down (thesis §4.2.2).
            core.BecomeFollower(core.Term, MemberId.None);
            return;
        }

        if (TryCommit())
        {
            BroadcastAppend();
        }
        else
        {
            ForOthers((id, progress) => TrySendAppend(id, progress, evenEmpty: false));
        }

        if (!core.Members.State.IsVoter(_successor))
        {
            _successor = MemberId.None;
        }
    }

    private ProposeResult? RefuseConfChange(ProposedEntry entry)
    {
        if (_pendingConf > core.Log.Applied)
        {
            return ProposeResult.ConfChangePending;
        }

        bool valid = ConfChange.TryDecode(entry.Data, out ConfChange change)
            && ConfChanger.TryApply(core.Members.State, change, out _) is null;
        return valid ? null : ProposeResult.ConfChangeInvalid;
    }

    private bool Append(IReadOnlyList<ProposedEntry> proposed)
    {
        long bytes = 0;
        for (int i = 0; i < proposed.Count; i++)
        {
            bytes += proposed[i].Data.Length;
        }

        // A proposal of any size is accepted when nothing is uncommitted; an empty one is always accepted.
        if (_uncommittedBytes > 0 && bytes > 0 && _uncommittedBytes + bytes > core.Config.UncommittedBytesMax)
        {
            return false;
        }

        LogIndex next = core.Log.Last.Index.Next();
        Entry[] entries = new Entry[proposed.Count];
        for (int i = 0; i < entries.Length; i++)
        {
            entries[i] = new Entry(next + (ulong)i, core.Term, proposed[i].Kind, proposed[i].Data);
        }

        _uncommittedBytes += bytes;
        core.AppendToLog(entries);
        return true;
    }

    private bool TryCommit()
    {
        LogIndex before = core.Log.Committed;
        LogIndex index = core.Members.Committed();
        // Only entries of our own term are committed by counting replicas (Raft §5.4.2).
        if (index <= before || core.Log.TermAt(index) != core.Term)
        {
            return false;
        }

        core.Log.CommitTo(index);
        for (LogIndex i = before.Next(); i <= index; i = i.Next())
        {
            // Entries of earlier terms were never added to the counter, so clamp it at zero.
            _uncommittedBytes = Math.Max(0, _uncommittedBytes - core.Log[i].Data.Length);
        }

        _reads.Committed();
        return true;
    }

    private void HandleRejection(AppendResponse response, Progress progress)
    {
        LogIndex next = response.Hint.Index;
        if (response.Hint.Term > Term.Zero)
        {
            // Skip our entries with a term above the follower's hint: they cannot match its log.
            next = core.Log.FindConflictByTerm(response.Hint.Index, response.Hint.Term).Index;
        }

        if (progress.TryDecrease(response.Index, next))
        {
            if (progress.State == ProgressState.Replicate)
            {
                progress.BecomeProbe();
            }

            TrySendAppend(response.From, progress, evenEmpty: true);
        }
    }

    /// <summary>
    /// Defers the appends to the next <see cref="Ready"/>, so all proposals and commits until then reach a follower in one message.
    /// </summary>
    private void BroadcastAppend() => HasAppendsDue = true;

    private bool TrySendAppend(MemberId to, Progress progress, bool evenEmpty)
    {
        if (progress.IsPaused)
        {
            return false;
        }

        LogIndex previous = progress.Next.Previous();
        if (core.Log.TermAt(previous) is not { } term)
        {
            return previous >= LogStart ? TrySendSpilled(to, progress, evenEmpty) : TrySendSnapshot(to, progress);
        }

        // With a full in-flight window send only empty appends: if all in-flight messages were lost, their response restarts replication.
        bool full = progress.State == ProgressState.Replicate && progress.InflightFull;
        IReadOnlyList<Entry> entries = full ? [] : core.Log.Slice(
            progress.Next, core.Log.Last.Index, core.Config.EntriesPerMessageMax, core.Config.BytesPerMessageMax);
        if (entries.Count == 0 && !evenEmpty)
        {
            return false;
        }

        core.Send(new AppendRequest(core.Id, to, core.Term, new LogPosition(term, previous), core.Log.Committed, entries));
        progress.Sent(entries.Count, BytesOf(entries), core.Log.Committed);
        return true;
    }

    private bool TrySendSpilled(MemberId to, Progress progress, bool evenEmpty)
    {
        bool full = progress.InflightFull || progress.InflightCount >= SpilledInflightMax;
        if (full && !evenEmpty)
        {
            return false;
        }

        if (Spill?.ReadAfter(progress.Next.Previous()) is not { } batch)
        {
            return TrySendSnapshot(to, progress);
        }

        IReadOnlyList<Entry> entries = full ? [] : batch.Entries;
        core.Send(new AppendRequest(core.Id, to, core.Term, batch.Previous, core.Log.Committed, entries));
        progress.Sent(entries.Count, BytesOf(entries), core.Log.Committed);
        progress.IsCatchingUp = true;
        return true;
    }

    /// <summary>Moves the entries up to the index from memory to the spill, if a member that is catching up lacks them.</summary>
    public void SpillTo(LogIndex index)
    {
        if (Spill is null || index < core.Log.First || !EndCatchUps(index))
        {
            return;
        }

        while (core.Log.First <= index)
        {
            IReadOnlyList<Entry> entries =
                core.Log.Slice(core.Log.First, index, core.Config.EntriesPerMessageMax, core.Config.BytesPerMessageMax);
            if (!Spill.TryAppend(new AppendRequest(core.Id, core.Id, core.Term, core.Log.Snapshot, index, entries)))
            {
                EndCatchUps(LogIndex.Zero);
                return;
            }

            core.Log.Compact(entries[^1].Index);
        }
    }

    /// <summary>Ends the catch-up of the members that have reached the index or are gone, and clears the spill after the last.</summary>
    /// <returns>True if a member is still catching up.</returns>
    private bool EndCatchUps(LogIndex reached)
    {
        long silentMax = (long)CatchUpSilenceElections * core.Config.ElectionTicks;
        bool isNeeded = false;
        foreach (Progress progress in core.Members.All.Values)
        {
            progress.IsCatchingUp &= progress.Match < reached && progress.SilentTicks < silentMax;
            isNeeded |= progress.IsCatchingUp;
        }

        if (!isNeeded)
        {
            Spill?.Clear();
        }

        return isNeeded;
    }

    private static long BytesOf(IReadOnlyList<Entry> entries)
    {
        long bytes = 0;
        for (int i = 0; i < entries.Count; i++)
        {
            bytes += entries[i].Data.Length;
        }

        return bytes;
    }

    private bool TrySendSnapshot(MemberId to, Progress progress)
    {
        SnapshotMetadata? snapshot = Checkpoint;
        // Send no snapshot to an inactive member: the transfer would only pin the checkpoint file.
        if (!progress.RecentActive)
        {
            return false;
        }

        progress.IsCatchingUp = true;
        if (snapshot is null || snapshot.Index < LogStart)
        {
            CheckpointWanted = true;
            return false;
        }

        progress.BecomeSnapshot(snapshot.Index);
        core.Send(new InstallSnapshot(core.Id, to, core.Term, snapshot));
        return true;
    }

    /// <summary>The newest checkpoint the host has on its disk.</summary>
    public SnapshotMetadata? Checkpoint { get; set; }

    public bool CheckpointWanted { get; set; }

    /// <summary>
    /// The lowest match index of the other members, counting a snapshot in flight as received; null without other members.
    /// </summary>
    public LogIndex? MatchedByAll
    {
        get
        {
            LogIndex? least = null;
            foreach ((MemberId id, Progress progress) in core.Members.All)
            {
                LogIndex matched = LogIndex.Max(progress.Match, progress.PendingSnapshot);
                if (id != core.Id && (least is null || matched < least))
                {
                    least = matched;
                }
            }

            return least;
        }
    }

    private bool HandOverIfReady(MemberId id, Progress progress)
    {
        if (id != _successor || progress.Match != core.Log.Last.Index)
        {
            return false;
        }

        core.Send(new TimeoutNow(core.Id, id, core.Term));
        return true;
    }

    private void CheckQuorum()
    {
        if (!core.Members.QuorumActive())
        {
            core.BecomeFollower(core.Term, MemberId.None);
        }

        ForOthers(static (_, progress) => progress.RecentActive = false);
    }

    private void ForOthers(Action<MemberId, Progress> action)
    {
        foreach ((MemberId id, Progress progress) in core.Members.All)
        {
            if (id != core.Id)
            {
                action(id, progress);
            }
        }
    }
}
