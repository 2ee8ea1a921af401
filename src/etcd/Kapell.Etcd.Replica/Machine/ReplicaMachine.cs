using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Rpc;
using Kapell.Mvcc.Auth;
using Kapell.Raft;
using Role = Kapell.Raft.Role;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>The local requests that wait for their log entries; called while the replica applies entries.</summary>
public interface IReplicaWaiters
{
    /// <summary>True if a caller on this member waits for the request; its outcome is then passed to <see cref="Complete"/>.</summary>
    bool IsWaiting(ulong requestId);

    /// <summary>The original command if this member encoded the data; null if the data must be decoded.</summary>
    Command? Remembered(ulong requestId, ReadOnlyMemory<byte> data) => null;

    /// <summary>Delivers the outcome of an applied request to its caller.</summary>
    void Complete(ulong requestId, ApplyOutcome outcome);
}

/// <summary>How much of the applied log stays in memory, so a member that was briefly offline can catch up without a snapshot.</summary>
public sealed record LogRetention
{
    /// <summary>The maximum number of applied entries to keep.</summary>
    /// <remarks>etcd: server/etcdserver/server.go DefaultSnapshotCatchUpEntries</remarks>
    public int Entries { get; init; } = 5000;

    /// <summary>
    /// The maximum number of applied entries to keep in a cluster of one member. It is small so that entries die young, which is cheapest
    /// for the garbage collector.
    /// </summary>
    public int EntriesAlone { get; init; } = 256;

    /// <summary>The maximum payload of applied entries to keep, in bytes.</summary>
    public long Bytes { get; init; } = 16 << 20;

    /// <summary>
    /// The payload to keep while a follower still lacks it, raised to a quarter of the store's size because a snapshot would cost more. 0
    /// keeps nothing extra.
    /// </summary>
    public long BytesForLagging { get; init; } = 64 << 20;

    /// <summary>The upper limit of the payload that is kept for lagging followers.</summary>
    internal long BytesForLaggingMax { get; init; } = long.MaxValue;

    internal long ForLagging(long storeBytes) =>
        BytesForLagging == 0 ? 0 : Math.Min(Math.Max(BytesForLagging, storeBytes / 4), BytesForLaggingMax);
}

/// <summary>
/// One member as a deterministic state machine: Raft, the applied state and lease expiry. Inputs are ticks with the time, proposals,
/// messages and persistence reports; outputs are Raft's <see cref="Ready"/> and the outcomes of requests. It has no thread, lock or file,
/// so both the server and the simulator can host it. Only <see cref="Apply"/>, <see cref="Tick"/>, <see cref="Maintain"/> and
/// <see cref="Install"/> change the store.
/// </summary>
public sealed class ReplicaMachine : IDisposable
{
    // The limit on revocations of expired leases per tick. etcd allows 1000 per second and checks twice a second.
    // etcd: server/lease/lessor.go leaseRevokeRate
    private const int RevocationsPerTick = 200;
    private const int MaintenancePerTick = 64;

    // etcd: server/lease/lessor.go maxLeaseCheckpointBatchSize
    private const int LeaseCheckpointsPerTick = 1000;

    // Hysteresis, so one large request cannot make the NOSPACE alarm flap: it is cleared automatically once the store has shrunk by 5% of
    // the quota since it was raised and 5% is free, or once the store is below 75% of the quota.
    private const double QuotaFreeShare = 0.05;
    private const double QuotaRoomyShare = 0.75;

    // With etcd, operators free space and then disarm the alarm. Delay clearing it, so that their disarm still finds it.
    private const long ClearAlarmAfterMilliseconds = 10_000;

    private readonly RaftNode _raft;
    private readonly Applier _applier;
    private readonly long _quotaBytes;
    private readonly List<long> _expired = [];
    private bool _clearingAlarm;
    private long _bytesAtAlarm;
    private long? _roomSince;
    private LogIndex? _beingWritten;
    private long _trimAtEntries;

    // A compaction frees memory only from the second tick after it, so watchers can still read changes they were just notified of.
    private long _compactedAtTick;
    private long _freeUpTo;
    private long _trimAtBytes;
    private bool _ledWithoutAlarm;
    private bool _wasLeader;
    private readonly LeadershipProof _proof = new();

    /// <summary>
    /// Combines a recovered Raft node with its state machine, which has applied the log up to <paramref name="applied"/>.
    /// </summary>
    public ReplicaMachine(RaftNode raft, Applier applier, ulong clusterId, LogPosition applied, long quotaBytes)
    {
        _raft = raft;
        _applier = applier;
        _quotaBytes = quotaBytes;
        ClusterId = clusterId;
        AppliedPosition = applied;
    }

    /// <summary>The ID of the cluster.</summary>
    public ulong ClusterId { get; }

    /// <summary>How much of the applied log stays in memory.</summary>
    public LogRetention Retention { get; init; } = new();

    /// <summary>
    /// The maximum age in milliseconds of the majority's confirmation with which the leader renews a lease. It must not exceed
    /// <see cref="LeaseGraceMilliseconds"/>, by which a new leader extends all leases.
    /// </summary>
    public long LeadershipProofMilliseconds { get; init; } = 300;

    /// <summary>
    /// The time that a new leader adds to every lease, because its predecessor may have renewed leases before it noticed that it was
    /// deposed.
    /// </summary>
    /// <remarks>etcd: server/lease/lessor.go Promote</remarks>
    public long LeaseGraceMilliseconds { get; init; } = 1000;

    /// <summary>True to replicate the remaining TTL of long leases, so leader changes do not extend them.</summary>
    public bool LeaseCheckpoints { get; init; }

    /// <summary>The policy for promoting learners automatically; disabled by default.</summary>
    public LearnerPromotion Promotion { get; init; } = new(0, 1);

    /// <summary>The policy for maintaining the number of voters; disabled by default.</summary>
    public VoterKeeper Voters { get; init; } = new(default, 1);

    /// <summary>The number of changes of voters that this member proposed automatically as leader.</summary>
    public long VoterChanges { get; private set; }

    /// <summary>The last learner whose promotion this member proposed automatically as leader.</summary>
    public MemberId LastPromoted { get; private set; }

    /// <summary>The position of the last applied entry.</summary>
    public LogPosition AppliedPosition { get; private set; }

    /// <summary>The Raft node of this member.</summary>
    public RaftNode Raft => _raft;

    /// <summary>True if this member is a learner. Thread-safe.</summary>
    public bool IsLearner => _raft.ConfState.Learners is { IsEmpty: false } learners && learners.Contains(_raft.Id);

    /// <summary>Incremented whenever the members or their addresses may have changed.</summary>
    public ulong MembershipVersion { get; private set; }

    /// <summary>The replicated state machine that holds the store.</summary>
    public Applier Applier => _applier;

    /// <summary>The caller of internal commands: root if authentication is enabled, otherwise anonymous.</summary>
    public Caller Self => _applier.Auth.Enabled ? new Caller(AuthTable.Root, _applier.Auth.Revision) : default;

    /// <summary>The cluster ID, member ID and current term, for response headers.</summary>
    public ReplyHeader Header => new(ClusterId, _raft.Id.Value, _raft.Term.Value);

    /// <summary>
    /// Sets the time without a tick. Call it before any other work: a single member becomes leader before its first tick, and would
    /// otherwise count its leases' TTLs from time zero.
    /// </summary>
    public void SetTime(long nowMilliseconds) => _applier.NowMilliseconds = nowMilliseconds;

    /// <summary>
    /// Advances Raft by one tick and the lease clock to <paramref name="nowMilliseconds"/>; on the leader, also expires leases and runs the
    /// membership policies.
    /// </summary>
    public void Tick(long nowMilliseconds)
    {
        _applier.NowMilliseconds = nowMilliseconds;
        _raft.Tick();
        _proof.Ticked(_raft, nowMilliseconds);
        _freeUpTo = _compactedAtTick;
        _compactedAtTick = _applier.Store.CompactRevision;
        Maintain(MaintenancePerTick);
        if (_raft.Role != Role.Leader)
        {
            Promotion.Consider(_raft, _applier.Members);
            Voters.Consider(_raft, _applier.Members);
            return;
        }

        _expired.Clear();
        _applier.Store.Leases.CollectExpired(nowMilliseconds, RevocationsPerTick, _expired);
        foreach (long id in _expired)
        {
            // Ignore a refused proposal: CollectExpired returns the lease again later.
            ExpiredLeases++;
            _raft.Propose(new Command(0, CommandKind.LeaseRevoke, new LeaseRevokeRequest { ID = id }) { Caller = Self }.Encode());
        }

        if (LeaseCheckpoints)
        {
            TellTimeLeftOfLeases(nowMilliseconds);
        }

        ClearAlarmWhenThereIsSpace();
        PromoteWhoKeepsUp();
        if (Voters.Consider(_raft, _applier.Members) is { } change && _raft.ProposeConfChange(change) == ProposeResult.Accepted)
        {
            VoterChanges++;
        }
    }

    /// <summary>
    /// True if ticks have no urgent work until this time: the member leads a cluster of one, no lease expires, and nothing waits to be
    /// freed.
    /// </summary>
    internal bool IsIdleUntil(long milliseconds) => _raft.Role == Role.Leader && _raft.ConfState.IsAlone && !IsMaintaining
        && _freeUpTo == _applier.Store.CompactRevision && !_applier.Store.Leases.MayExpireBy(milliseconds);

    /// <summary>The number of revocations of expired leases that this member has proposed as leader.</summary>
    public long ExpiredLeases { get; private set; }

    /// <summary>True while the store has compacted history left to free.</summary>
    public bool IsMaintaining { get; private set; }

    /// <summary>Frees about <paramref name="budget"/> records of compacted history.</summary>
    public void Maintain(int budget) => IsMaintaining = _applier.Store.Maintain(budget, _freeUpTo);

    /// <summary>
    /// Takes Raft's next <see cref="Ready"/>, and starts or stops lease expiry if this member has gained or lost leadership.
    /// </summary>
    public Ready TakeReady()
    {
        Ready ready = _raft.TakeReady();
        bool leads = _raft.Role == Role.Leader;
        if (leads != _wasLeader)
        {
            _wasLeader = leads;
            _ledWithoutAlarm = false;
            _clearingAlarm = false; // another leader may overwrite the uncommitted proposal
            if (leads)
            {
                _applier.Store.Leases.Promote(_applier.NowMilliseconds, LeaseGraceMilliseconds);
            }
            else
            {
                _applier.Store.Leases.Demote();
            }
        }

        return ready;
    }

    /// <summary>
    /// Renews a lease and returns its TTL, or 0 for an unknown lease. Null if this member is not the leader, or has not yet applied an
    /// entry of its own term: until then its log may hold a revocation proposed by its predecessor.
    /// </summary>
    /// <param name="proven">
    /// False if another leader may exist and may have expired the lease. The caller must then respond only after a read barrier has
    /// confirmed leadership in the same term.
    /// </param>
    public long? RenewLease(long id, out bool proven)
    {
        Check.That(LeadershipProofMilliseconds <= LeaseGraceMilliseconds);
        proven = _proof.Holds(_raft, _applier.NowMilliseconds, LeadershipProofMilliseconds);
        if (_raft.Role != Role.Leader || !_wasLeader || AppliedPosition.Term != _raft.Term)
        {
            return null;
        }

        // An unknown lease is answered with TTL 0, not with an error.
        // etcd: server/etcdserver/api/v3rpc/lease.go
        long ttl = Math.Max(0, _applier.Store.Leases.Renew(id, _applier.NowMilliseconds));
        if (ttl > 0 && _applier.Store.Leases.IsRemembered(id))
        {
            ForgetTimeLeft(id);
        }

        return ttl;
    }

    /// <summary>Applies the entries of <see cref="Ready.Committed"/>, in order.</summary>
    public void Apply(IReadOnlyList<Entry> entries, IReplicaWaiters waiters)
    {
        foreach (Entry entry in entries)
        {
            Check.That(entry.Index == AppliedPosition.Index.Next());
            if (entry.Kind == EntryKind.ConfChange)
            {
                ApplyMembership(entry, waiters);
            }
            else if (!entry.Data.IsEmpty)
            {
                ApplyCommand(entry, waiters);
            }

            AppliedPosition = entry.Position;
        }

        if (entries.Count > 0)
        {
            _raft.Applied(AppliedPosition.Index);
            TrimLog();
        }
    }

    /// <summary>Replaces the store with a snapshot that Raft has accepted (<see cref="Ready.Snapshot"/>) and that is on disk.</summary>
    public void Install(CheckpointHead head, Mvcc.MvccStore store)
    {
        Check.That(head.ClusterId == ClusterId);
        Check.That(head.Index > AppliedPosition.Index.Value);
        _applier.ReplaceBy(store, head);
        _applier.Store.Leases.Demote();
        AppliedPosition = new LogPosition(new Term(head.Term), new LogIndex(head.Index));
        MembershipVersion++;
    }

    /// <summary>
    /// Records that a checkpoint of the current state is being written, until <see cref="CheckpointTaken"/> or
    /// <see cref="CheckpointFailed"/>.
    /// </summary>
    public void CheckpointBegun() => _beingWritten = AppliedPosition.Index;

    /// <summary>Records that the checkpoint being written was abandoned.</summary>
    public void CheckpointFailed() => _beingWritten = null;

    /// <summary>Records that a local checkpoint is durable, so Raft can send it to lagging followers.</summary>
    public void CheckpointTaken(SnapshotMetadata checkpoint)
    {
        _beingWritten = null;
        _raft.CheckpointTaken(checkpoint);
    }

    /// <summary>
    /// Trims the in-memory log by count and size. Its applied entries serve only lagging followers, so they can be dropped before a
    /// checkpoint covers them: the log on disk has them.
    /// </summary>
    private void TrimLog()
    {
        if (_raft.AppliedEntriesHeld < _trimAtEntries && _raft.AppliedBytesHeld < _trimAtBytes)
        {
            return;
        }

        int entries = _raft.ConfState.IsAlone ? Math.Min(Retention.Entries, Retention.EntriesAlone) : Retention.Entries;
        _raft.Trim(entries, Retention.Bytes, Retention.ForLagging(_applier.Store.LiveBytes), AppliedPosition.Index, _beingWritten);

        // Raise the thresholds, so entries that had to stay are not rescanned after every applied entry.
        _trimAtEntries = _raft.AppliedEntriesHeld + entries;
        _trimAtBytes = _raft.AppliedBytesHeld + Retention.Bytes;
    }

    /// <summary>Frees the store.</summary>
    public void Dispose() => _applier.Dispose();

    private void ApplyCommand(Entry entry, IReplicaWaiters waiters)
    {
        ulong id = Command.IdOf(entry.Data.Span);
        bool wanted = id != 0 && waiters.IsWaiting(id);
        Command command = (wanted ? waiters.Remembered(id, entry.Data) : null) ?? Command.Decode(entry.Data.Span);
        _applier.EntryIndex = entry.Index.Value;
        ApplyOutcome outcome = _applier.Apply(command, Header, wanted);
        if (command.Kind is CommandKind.MemberAttributes or CommandKind.MemberUpdate)
        {
            MembershipVersion++;
        }

        if (wanted)
        {
            waiters.Complete(id, outcome);
        }
    }

    private void ApplyMembership(Entry entry, IReplicaWaiters waiters)
    {
        if (!ConfChange.TryDecode(entry.Data, out ConfChange change))
        {
            throw new InvalidDataException($"log entry {entry.Index} is not a valid membership change");
        }

        MembershipContext context = MembershipContext.Decode(change.Context);
        EtcdError? refusal = _applier.Members.Apply(change, context);
        if (refusal is null)
        {
            _raft.ApplyConfChange(change);
        }

        MembershipVersion++;
        if (context.RequestId != 0 && waiters.IsWaiting(context.RequestId))
        {
            waiters.Complete(context.RequestId, new ApplyOutcome(refusal, null));
        }
    }

    /// <summary>Proposes clearing a lease's checkpointed remaining TTL, after the lease was renewed.</summary>
    public void ForgetTimeLeft(long lease)
    {
        LeaseCheckpointRequest request = new();
        request.Checkpoints.Add(new LeaseCheckpoint { ID = lease });
        _raft.Propose(new Command(0, CommandKind.LeaseCheckpoint, request).Encode());
    }

    private void TellTimeLeftOfLeases(long now)
    {
        List<(long Id, long Remaining)> left = [];
        _applier.Store.Leases.CollectToRemember(now, LeaseCheckpointsPerTick, left);
        if (left.Count > 0)
        {
            // A refused lease checkpoint is repeated in five minutes. Until then a new leader grants too much time, never too little.
            LeaseCheckpointRequest request = new();
            request.Checkpoints.AddRange(left.Select(static l => new LeaseCheckpoint { ID = l.Id, RemainingTTL = l.Remaining }));
            _raft.Propose(new Command(0, CommandKind.LeaseCheckpoint, request).Encode());
        }
    }

    private void PromoteWhoKeepsUp()
    {
        MemberId learner = Promotion.Consider(_raft, _applier.Members);
        if (learner.IsNone)
        {
            return;
        }

        ConfChange change = ConfChange.Of(ConfChangeKind.AddVoter, learner, new MembershipContext(0, null).Encode());
        if (_raft.ProposeConfChange(change) == ProposeResult.Accepted)
        {
            LastPromoted = learner;
        }
    }

    // Every member holds the same data, so the leader can clear the NOSPACE alarm for all of them.
    private void ClearAlarmWhenThereIsSpace()
    {
        if (!_applier.HasAlarm(AlarmType.Nospace))
        {
            (_clearingAlarm, _bytesAtAlarm, _ledWithoutAlarm, _roomSince) = (false, 0, true, null);
            return;
        }

        long live = _applier.Store.LiveBytes;
        _bytesAtAlarm = Math.Max(_bytesAtAlarm, live);

        // An alarm from before this member became leader needs no shrinking: the quota may have been raised since.
        bool shrunk = (!_ledWithoutAlarm || live <= _bytesAtAlarm - (_quotaBytes * QuotaFreeShare))
            && live <= _quotaBytes * (1 - QuotaFreeShare);
        if (_clearingAlarm || _quotaBytes <= 0 || !(shrunk || live <= _quotaBytes * QuotaRoomyShare))
        {
            _roomSince = null;
            return;
        }

        _roomSince ??= _applier.NowMilliseconds;
        if (_applier.NowMilliseconds - _roomSince < ClearAlarmAfterMilliseconds)
        {
            return;
        }

        AlarmRequest request = new() { Action = AlarmRequest.Types.AlarmAction.Deactivate, Alarm = AlarmType.Nospace };
        _clearingAlarm = _raft.Propose(new Command(0, CommandKind.Alarm, request).Encode()) == ProposeResult.Accepted;
    }
}
