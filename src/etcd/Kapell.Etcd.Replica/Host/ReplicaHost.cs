using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Replica.Times;
using Kapell.Etcd.Rpc;
using Kapell.Mvcc;
using Kapell.Raft;
using Kapell.Storage;
using Microsoft.Extensions.Logging;
using Role = Kapell.Raft.Role;

namespace Kapell.Etcd.Replica.Host;

/// <summary>
/// Runs a <see cref="ReplicaMachine"/> with real threads, clock and disk, processing its inbox in rounds. <see cref="TurnTaker"/> decides
/// which thread runs a round, <see cref="Shared"/> gives readers access to the store, <see cref="Client"/> is the services' entry point,
/// and <see cref="MaintenanceSteps"/> frees compacted history.
/// </summary>
public sealed class ReplicaHost : IRounds, IReplicaDuties, IPeerEvents, IAsyncDisposable
{
    private readonly ReplicaMachine _replica;
    private readonly TurnTaker _taker;
    private readonly ReplicaTurns _turns;
    private readonly LogWriter _log;
    private readonly CheckpointScheduler _checkpoints;
    private readonly LogSpill _spill;
    private readonly TickClock _clock;
    private readonly MaintenanceSteps _maintenance;
    private readonly TimeProvider _time;
    private readonly TimeSpan _slowApply;
    private readonly ILogger _logger;
    private readonly TaskCompletionSource _ready = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TimeSpan _tick;
    private readonly bool _stepsRaft;
    private IPeerTransport _transport = new NoPeers();
    private HeartbeatRepeater? _heartbeats;
    private RaftStepper? _stepper; // null except in a lab

    internal ReplicaHost(
        LoadedReplica loaded, IDisk disk, ReplicaSettings settings, ulong checkpointEntries, TimeProvider time, Prng prng, ILogger logger)
    {
        (_replica, _time, _slowApply, _logger) = (loaded.Replica, time, settings.SlowApplyAfter, logger);
        Times = new MemberTimes(time);
        _replica.Applier.Times = Times.Applies;
        _tick = TimeSpan.FromMilliseconds(settings.TickMilliseconds);
        _stepsRaft = settings.StepsRaft;
        _clock = new TickClock(time, settings.TickMilliseconds);
        _maintenance = new MaintenanceSteps(_replica, Times.Compactions, time);
        _taker = new TurnTaker(this, _clock, _maintenance) { ProposalBytesMax = settings.MemoryBytes / 8 };
        Shared = new SharedStore(_replica, _taker, time);
        _log = new LogWriter(disk, loaded.Log, loaded.LogHead, number => _taker.Post(new Persisted(number)), _taker.Fail, time, Times,
            logger);

        // The first ReadIndex context is random, so a late response from before a restart does not confirm a new read.
        _turns = new ReplicaTurns(_replica, _log, _transport, this, firstRead: prng.NextUInt64())
        {
            Recorder = settings.RecordsRaft ? new RaftRecorder(time) : null,
            EndsProposalsWithTerm = settings.FollowsEtcd,
        };
        Client = new ReplicaClient(_taker, settings.LearnersMax, prng);
        _checkpoints = new CheckpointScheduler(disk, settings.CheckpointDirectory, checkpointEntries, loaded, Shared, Times, _log, logger)
        {
            MemoryBytes = settings.MemoryBytes,
        };
        _spill = new LogSpill(disk, settings.CheckpointDirectory, _replica, reason => ReplicaLog.SpillDropped(logger, reason))
        {
            Close = static file => _ = Task.Run(file.Dispose),
        };
        Hashes = new StoreHashes(Shared);
    }

    /// <summary>The entry point for proposals and read barriers.</summary>
    public ReplicaClient Client { get; }

    /// <summary>The store and the lock under which other threads read it.</summary>
    public SharedStore Shared { get; }

    /// <summary>Computes hashes of the store, for HashKV and corruption checks.</summary>
    public StoreHashes Hashes { get; }

    /// <summary>Completes with the exception that stopped the host, or with null after <see cref="DisposeAsync"/>.</summary>
    public Task<Exception?> Ended => _taker.Ended;

    /// <summary>Completes when a leader is known for the first time.</summary>
    public Task Ready => _ready.Task;

    /// <summary>True if the inbox is over its limit; senders must apply backpressure.</summary>
    public bool IsFull => _taker.IsFull;

    /// <summary>The number of fsyncs of the write-ahead log since the start.</summary>
    public long WalSyncs => _log.Syncs;

    /// <summary>The bytes of entries written to the write-ahead log since the start.</summary>
    public long WalBytes => _log.BytesWritten;

    /// <summary>The number of accepted proposals that are not applied yet.</summary>
    public int PendingProposals => _turns.PendingProposals;

    /// <summary>The number of leader changes seen since the start.</summary>
    public long LeaderChanges { get; private set; }

    /// <summary>The number of proposals that timed out since the start.</summary>
    public long FailedProposals => _turns.FailedProposals;

    /// <summary>The number of linearizable reads that timed out since the start.</summary>
    public long FailedReads => _turns.FailedReads;

    /// <summary>The number of ReadIndex requests that had to be retried.</summary>
    public long SlowReads => _turns.SlowReads;

    /// <summary>The number of batches that took longer to apply than <see cref="ReplicaSettings.SlowApplyAfter"/>.</summary>
    public long SlowApplies { get; private set; }

    /// <summary>The number of heartbeats that this member, as leader, sent more than one tick late.</summary>
    public long LateHeartbeats { get; private set; }

    /// <summary>The number of automatic learner promotions that this member proposed as leader.</summary>
    public long Promotions { get; private set; }

    /// <summary>The disk space that a checkpoint needs, with room for the value files that updates fill until then.</summary>
    internal long CheckpointBytes => Math.Min(Shared.Store.LiveBytes, _checkpoints.NextBytes + (256L << 20));

    /// <summary>The latency histograms of this member.</summary>
    internal MemberTimes Times { get; }

    /// <summary>Null unless the member records its Raft events.</summary>
    internal RaftRecorder? Recorder => _turns.Recorder;

    /// <summary>An optional observer of all applied entries. Set it before <see cref="Start"/>.</summary>
    internal IAppliedEntries? Follower { get; set; }

    /// <summary>The disk space reserved for a full disk; null if the member keeps none.</summary>
    public DiskReserve? Reserve { get; init; }

    /// <summary>Is called when a removal has left this member as the only voter of several members.</summary>
    internal Action? BecameOnlyVoter { get; init; }

    /// <summary>True if the member stops when it differs from the majority, so that no CORRUPT alarm need stop the cluster.</summary>
    internal bool StopsIfCorrupt { get; init; }

    /// <summary>For tests: true if the replica's dedicated thread is idle.</summary>
    internal bool IsResting => _taker.IsResting;

    /// <summary>For tests: true if the replica's dedicated thread may sleep through ticks.</summary>
    internal bool IsIdle => _clock.IsIdle;

    /// <summary>Sets the transport to the other members. Call it before <see cref="Start"/>.</summary>
    internal void Connect(IPeerTransport transport)
    {
        _transport = transport;
        _turns.Peers = _heartbeats = new HeartbeatRepeater(transport, _tick, _time)
        {
            GaveUp = stall => ReplicaLog.ValueFilesStall(_logger, stall.TotalSeconds),
        };
        _checkpoints.Peers = transport;
    }

    /// <summary>Starts the clock and the threads of the replica and the write-ahead log.</summary>
    public void Start()
    {
        if (_stepsRaft)
        {
            _turns.Peers = _stepper = new RaftStepper(_replica.Raft, _turns, _turns.Peers, _time);
        }

        TellMembers();
        _log.Start();
        _clock.Start();
        _taker.Start();
    }

    /// <summary>Stops the member: fails pending requests, closes the log and frees the store.</summary>
    public async ValueTask DisposeAsync()
    {
        await _taker.StopAsync();
        _heartbeats?.Dispose();
        await Hashes.DisposeAsync();
        _checkpoints.Dispose();
        _spill.Dispose();
        _log.Dispose();
        Shared.Change(_replica.Dispose);
        Shared.Dispose();
        _taker.Dispose();
    }

    /// <inheritdoc/>
    public void Received(Message message) => _taker.Post(message);

    /// <inheritdoc/>
    public void Received(InstallSnapshot message, CheckpointHead head, MvccStore store) =>
        Received(new ReceivedCheckpoint(message, head, store));

    /// <summary>Delivers a snapshot from the leader, and takes ownership of it.</summary>
    internal void Received(ReceivedCheckpoint checkpoint) => _taker.Post(checkpoint);

    /// <summary>Reads, pauses, steps or resumes Raft. The member must have <see cref="ReplicaSettings.StepsRaft"/>.</summary>
    internal Task<SteppedState> StepAsync(StepOrder order, CancellationToken cancellation)
    {
        Check.That(_stepsRaft);
        _taker.Post(order);
        return order.Outcome.Task.WaitAsync(RaftStepper.Lease, _time, cancellation);
    }

    /// <summary>Writes the store to a new checkpoint, which replaces a damaged one or a damaged part of the log.</summary>
    internal void ReplaceFiles() => Shared.PostOwned(_checkpoints.ReplaceFiles);

    /// <summary>Stops a member that has <see cref="StopsIfCorrupt"/>.</summary>
    internal void StopAsCorrupt(string difference)
    {
        Check.That(StopsIfCorrupt);
        _taker.Fail(new MemberDiffersException(difference));
    }

    void IPeerEvents.Unreachable(MemberId member) => _taker.Post(new PeerReport(raft => raft.ReportUnreachable(member)));

    void IPeerEvents.Disconnected(MemberId member) => _taker.Post(new PeerReport(raft =>
    {
        raft.ReportUnreachable(member);
        raft.ReportDisconnected(member);
    }));

    void IPeerEvents.RemovedHere() => _taker.Fail(new MemberRemovedException());

    void IPeerEvents.SnapshotSent(MemberId member, bool whole) => _taker.Post(new PeerReport(raft => raft.ReportSnapshot(member, whole)));

    void IRounds.Round(int items)
    {
        _replica.SetTime(Shared.NowMilliseconds);
        List<IOutcome<EtcdError?>>? readers = null;
        for (int left = items; left > 0 && _taker.TryTake(out object? item); left--)
        {
            Take(item, ref readers);
        }

        if (readers is not null)
        {
            _turns.Read(readers);
        }

        bool hasTicked = TickWhenDue();
        _turns.Work();

        // Only a tick makes the member idle, and only a tick looks at pending requests: under load, they come and go with each round.
        bool wasIdle = _clock.IsIdle;
        _clock.IsIdle = (hasTicked ? _turns.PendingProposals + _turns.PendingReads == 0 : wasIdle)
            && _replica.IsIdleUntil(Shared.NowMilliseconds + TickClock.SlackMilliseconds);
        if (wasIdle && !_clock.IsIdle)
        {
            _taker.WakeOwner();
        }
    }

    void IRounds.Stopped()
    {
        EtcdError error = EtcdError.Stopped;
        while (_taker.TryTake(out object? item))
        {
            (item as Proposal)?.Outcome.Set(new ApplyOutcome(error, null));
            (item as IOutcome<EtcdError?>)?.Set(error);
            (item as Renewal)?.Outcome.Set(LeaseRenewal.Refused(error));
            (item as StepOrder)?.Outcome.SetCanceled();
        }

        _turns.RefuseAll(error);
    }

    void IReplicaDuties.Own(Action work) => Shared.Change(work);

    void IReplicaDuties.Apply(IReadOnlyList<Entry> entries)
    {
        long began = _time.GetTimestamp();
        long entered = 0;
        Shared.Change(() =>
        {
            entered = _time.GetTimestamp();
            _replica.Apply(entries, _turns);
        });
        TimeSpan took = _time.GetElapsedTime(began);
        if (took > _slowApply)
        {
            SlowApplies++;
            ReplicaLog.SlowApply(_logger, entries.Count, took.TotalSeconds, _time.GetElapsedTime(began, entered).TotalSeconds,
                _slowApply.TotalSeconds);
        }

        Follower?.Applied(entries);
        _checkpoints.Consider();
    }

    void IReplicaDuties.Installed(CheckpointHead head)
    {
        _checkpoints.Installed(new LogIndex(head.Index));
        ReplicaLog.CheckpointInstalled(_logger, head.Index);
    }

    void IReplicaDuties.LeaderChanged(SoftState soft)
    {
        ReplicaLog.LeaderChanged(_logger, $"{_replica.Raft.Id.Value:x}", RoleWord(soft.Role), _replica.Raft.Term, soft.Leader);
        if (!soft.Leader.IsNone)
        {
            LeaderChanges++;
            _ready.TrySetResult();
        }
    }

    void IReplicaDuties.MembersChanged() => TellMembers();

    private static string RoleWord(Role role) => role switch
    {
        Role.Leader => "leader",
        Role.Candidate => "candidate",
        Role.PreCandidate => "pre-candidate",
        _ => "follower",
    };

    private void Take(object item, ref List<IOutcome<EtcdError?>>? readers)
    {
        switch (item)
        {
            case Proposal proposal:
                _turns.Propose(proposal);
                break;
            case IOutcome<EtcdError?> reader:
                (readers ??= []).Add(reader);
                break;
            case Message message when _stepper is { IsPaused: true }:
                _stepper.Hold(message);
                break;
            case Message message:
                if (_turns.Step(message) == StepResult.Malformed)
                {
                    ReplicaLog.MessageRefused(_logger, message.From, StepResult.Malformed);
                }

                break;
            case Persisted persisted:
                _turns.Persisted(persisted.Number);
                break;
            case ReceivedCheckpoint checkpoint:
                _turns.Offer(checkpoint);
                break;
            case PeerReport report:
                report.Tell(_replica.Raft);
                break;
            case OwnedWork work:
                Shared.Change(work.Run);
                break;
            case Renewal renewal:
                Renew(renewal);
                break;
            case ClockMark:
                break;
            case StepOrder order when _stepper is not null:
                order.Outcome.SetResult(_stepper.Perform(order, Shared.NowMilliseconds));
                break;
            default:
                Check.Unreachable($"{item.GetType()} in the inbox");
                break;
        }
    }

    private void Renew(Renewal renewal)
    {
        LeaseRenewal result = default;
        Shared.Change(() =>
        {
            // Refresh the time: the round may have begun before the request, and the lease must not expire earlier than the client expects.
            _replica.SetTime(Shared.NowMilliseconds);
            result = LeaseRenewal.Of(_replica, renewal.Ids);
        });
        renewal.Outcome.Set(result);
    }

    // Tick after draining the inbox, so a queued heartbeat resets the election timer before that can expire.
    private bool TickWhenDue()
    {
        if (!_clock.TryTick(out bool isLate))
        {
            return false;
        }

        if (_stepper is { IsPaused: true })
        {
            _stepper.ResumeIfAbandoned();
            return false;
        }

        Shared.Store.Values?.Folder.ThrowIfFailed(); // An idle member must also stop, before the lost pages leave the cache.
        _heartbeats?.Ticked(Shared.Store.Values);
        LateHeartbeats += isLate && _replica.Raft.Role == Role.Leader ? 1 : 0;
        MemberId promoted = _replica.LastPromoted;
        _maintenance.Measured(_time.GetTimestamp(), () => _turns.Tick(Shared.NowMilliseconds));
        if (_replica.LastPromoted != promoted)
        {
            Promotions++;
            ReplicaLog.Promoting(_logger, _replica.LastPromoted);
        }

        _checkpoints.Consider();
        return true;
    }

    /// <summary>Passes the current members to the transport, and throws to stop this member if it was removed.</summary>
    private void TellMembers()
    {
        MemberRegistry members = _replica.Applier.Members;
        _transport.Know(_replica.Raft.Id.Value, members.All, members.Removed);
        if (members.All.Count > 0)
        {
            ReplicaLog.MembersChanged(_logger,
                string.Join(", ", members.All.Select(static m => $"{m.ID:x}{(m.IsLearner ? " (learner)" : "")} {m.Name}")));
        }

        if (members.Removed.Count > 0 && members.All.Count > 1 && members.All.All(m => m.IsLearner == (m.ID != _replica.Raft.Id.Value)))
        {
            BecameOnlyVoter?.Invoke();
        }

        if (members.Removed.Contains(_replica.Raft.Id.Value))
        {
            throw new MemberRemovedException();
        }
    }
}
