using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Replica.Times;
using Kapell.Etcd.Rpc;
using Kapell.Etcd.Server.Comparison;
using Kapell.Etcd.Server.Peers;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;
using Kapell.Raft;
using Kapell.Raft.Encoding;
using Kapell.Storage;
using Kapell.Storage.Checkpoints;
using Microsoft.Extensions.Logging.Abstractions;
using Role = Kapell.Raft.Role;

namespace Kapell.Sim.World;

/// <summary>
/// One run of a member's process: the product's replica, log, loader and checkpoint receiver on an in-memory disk. Simulated events replace
/// the threads of <c>ReplicaHost</c>, <c>LogWriter</c> and <c>CheckpointScheduler</c>, which only add scheduling to
/// <see cref="ReplicaTurns"/>.
/// </summary>
internal sealed class MemberProcess : IReplicaDuties, IReadyLog, IMessageSender
{
    private readonly Simulation _sim;
    private readonly SimMember _member;
    private readonly Prng _prng;
    private readonly IDisk _disk;
    private readonly ReplicaSettings _settings;
    private readonly LoadedReplica _loaded;
    private readonly SnapshotReceiver _receiver;
    private readonly Queue<Action> _held = new();
    private readonly long _clockOffset;
    private readonly long _clockDrift;
    private List<Ready> _toWrite = [];
    private bool _writing;
    private ulong _releaseBelow;
    private bool _replacesFiles;
    private LogIndex _lastCheckpoint;
    private CheckpointJob? _checkpoint;
    private ulong _nextRequest;
    private ulong _reportedMembership;
    private bool _removed;

    public MemberProcess(Simulation sim, SimMember member)
    {
        (_sim, _member, _prng) = (sim, member, member.Prng.Split());
        _disk = sim.Breakage.DiskAcknowledgesBeforeSync ? new LyingDisk(member.Disk) : member.Disk;
        _disk = sim.Breakage.FlushesAfterFailedWriteBack ? new RetryingDisk(_disk) : _disk;
        _settings = new ReplicaSettings
        {
            DataDirectory = "/m",
            Founding = member.Founding,
            SegmentBytes = sim.Options.SegmentBytes,
            TickMilliseconds = Simulation.TickMilliseconds,
            PromoteLearnersAfter = TimeSpan.FromMilliseconds(
                sim.Breakage.PromotesAtOnce && sim.Options.PromoteAfterMilliseconds > 0 ? 1 : sim.Options.PromoteAfterMilliseconds),
            Voters = sim.Options.KeepVoters,
            VoterSteadyFor = TimeSpan.FromMilliseconds(sim.Breakage.PromotesAtOnce ? 1 : sim.Options.VoterSteadyMilliseconds),
            ReplaceVoterAfter = TimeSpan.FromSeconds(4),
            Retention = sim.Options.Retention,

            // The checks learn an entry's effect from the first member that applies it, and cannot watch the loader.
            ReplayBytesMax = sim.Options.IsShortOfMemory && sim.Checks.IsAllCommittedApplied ? _prng.NextInt(0, 2000) : long.MaxValue,
        };
        if (sim.Options.HasValueFiles)
        {
            // Some starts have room for all values, so that stores move between memory and files.
            long memoryBytes = _prng.Chance(0.15) ? long.MaxValue : _prng.NextInt(0, 400);
            ValueFolder values = new(_disk, _settings.CheckpointDirectory, memoryBytes)
            {
                ValueBytesMin = 1,
                FileBytes = _prng.NextInt(128, 8192),
                Damaged = sim.Options.FlipsBits ? sim.Trace : damage => throw sim.Fail($"member {Number} lost a value: {damage}"),
            };
            _settings = _settings with { Values = values };
        }

        _clockOffset = _prng.NextInt(1, 1_000_000);
        _clockDrift = sim.Options.ClockDriftMillionths == 0 ? 0
            : _prng.NextInt(-sim.Options.ClockDriftMillionths, sim.Options.ClockDriftMillionths + 1);
        _nextRequest = _prng.NextUInt64() | 1;
        _loaded = ReplicaLoader.Load(_disk, _settings, _prng.Split(), sim.AdjustRaft);
        Turns = new ReplicaTurns(Replica, this, this, this, firstRead: sim.Breakage.ReadsCountFromOne ? 1 : _prng.NextUInt64());
        if (!sim.Breakage.DropsEntriesDuringSnapshot)
        {
            _ = new LogSpill(_disk, _settings.CheckpointDirectory, Replica, reason => sim.Trace($"{Number} drops its spill: {reason}"));
        }

        _lastCheckpoint = _loaded.Checkpoint;
        _reportedMembership = Replica.MembershipVersion;

        // The real clock feeds only measurements here, so the run stays deterministic.
        _receiver = new SnapshotReceiver(
            _disk, _settings.CheckpointDirectory, Replica.ClusterId, new MemberTimes(TimeProvider.System), TimeProvider.System)
        {
            HasMemoryFor = _ => !sim.Options.IsShortOfMemory,
            Values = _loaded.Values,
        };
        _receiver.CleanUp();
    }

    public int Number => _member.Number;

    public ReplicaMachine Replica => _loaded.Replica;

    public ReplicaTurns Turns { get; }

    public MvccStore Store => Replica.Applier.Store;

    public bool Ended { get; private set; }

    public bool Paused { get; private set; }

    /// <summary>The client requests that this process has not answered; they fail when it ends.</summary>
    public List<Checks.Operation> Questions { get; } = [];

    public bool Leads => !Ended && Replica.Raft.Role == Role.Leader;

    /// <summary>True while a log write or a checkpoint is in progress.</summary>
    public bool IsBusy => _writing || _checkpoint is not null;

    /// <summary>The time on this process's own clock, which has a random offset and drift.</summary>
    public long NowMilliseconds => _clockOffset + ((_sim.EventQueue.Now + (_sim.EventQueue.Now / 1_000_000 * _clockDrift)) / 1000);

    public void Start()
    {
        if (_sim.Breakage.AppliesAgainAfterRestart && !_loaded.IsNew)
        {
            _sim.ApplyLastAgain(Number, Replica);
        }

        if (!_loaded.IsNew)
        {
            _sim.Checks.Restarted(this);
        }

        if (Replica.AppliedPosition.Index > _loaded.Checkpoint)
        {
            _sim.Trace($"{Number} replayed up to {Replica.AppliedPosition.Index}");
            _sim.Checks.CompareContent(this);
        }

        _sim.EventQueue.In(_prng.NextInt(0, Simulation.TickMilliseconds * 1000), Tick);
        Input(static () => { });
    }

    /// <summary>Delivers an event and then runs the replica. While the process is paused, the event is queued.</summary>
    public void Input(Action input)
    {
        if (Ended)
        {
            return;
        }

        if (Paused)
        {
            _held.Enqueue(input);
            return;
        }

        try
        {
            Replica.SetTime(LeaseClock());
            input();
            Turns.Work();
            if (!Ended && _reportedMembership != Replica.MembershipVersion)
            {
                throw _sim.Fail($"member {Number} has not told its transport of a change of the members");
            }
        }
        catch (IOException)
        {
            // The product exits on a disk failure within the turn; the simulation restarts the member later.
            End();
        }
        catch (Exception e) when (e is not SimulationFailedException)
        {
            throw _sim.Fail($"member {Number} stopped: {e.Message}", e);
        }

        if (_removed)
        {
            _member.IsRemoved = true;
            End();
        }
    }

    /// <summary>Finds and repairs damage, as <c>ValueScrubber</c> and <c>FileScrubber</c> do.</summary>
    /// <returns>True if there was none.</returns>
    public bool Scrub()
    {
        bool isIntact = false;
        Input(() =>
        {
            using DeferredReads reads = new();
            Store.DeferFrom([], int.MaxValue, long.MaxValue, reads);
            bool hasAllValues = reads.Verify(CancellationToken.None).Count == 0;

            // Completes at once: nothing here waits.
            ValueRepair repair = new(read => read(Store), new SimComparison(_sim, this), NullLogger.Instance);
            repair.TryRepairAsync(CancellationToken.None).GetAwaiter().GetResult();

            CorruptLogException? damage = FileCheck.FindDamage(_disk, _settings);
            _replacesFiles |= damage is not null;
            _member.HasDamagedFile &= damage is not null;
            isIntact = hasAllValues && damage is null;
        });
        return isIntact;
    }

    public void Pause() => Paused = true;

    public void Resume()
    {
        if (!Paused || Ended)
        {
            return;
        }

        Paused = false;
        while (!Paused && _held.TryDequeue(out Action? input))
        {
            Input(input);
        }
    }

    /// <summary>Ends the process: its memory is lost, and its disk is left as it is.</summary>
    public void End()
    {
        if (!Ended)
        {
            Ended = true;
            Turns.RefuseAll(EtcdError.Stopped);
            Questions.ToList().ForEach(static q => q.Set((EtcdError?)EtcdError.Stopped));
            _checkpoint?.Abandon();
            Replica.Dispose();
        }
    }

    public Proposal NewProposal(CommandKind kind, Google.Protobuf.IMessage request, IOutcome<ApplyOutcome> outcome,
        Mvcc.Auth.Caller caller = default)
    {
        ulong id = _nextRequest++;
        Command command = new(id, kind, request) { Caller = caller };
        return new Proposal(id, command.Encode(), outcome) { Command = command };
    }

    public void Change(ConfChangeKind kind, int number, Member? entry, IOutcome<ApplyOutcome> outcome)
    {
        ulong id = _nextRequest++;
        ConfChange change = ConfChange.Of(kind, new MemberId((ulong)number),
            new MembershipContext(id, entry) { LearnersMax = _sim.Options.KeepVoters > 0 ? 7 : 1 }.Encode());
        Turns.Propose(new Proposal(id, change.Encode(), outcome) { Change = change });
    }

    public void Receive(byte[] bytes)
    {
        if (!RaftCodec.TryDecode(bytes, out Message? message))
        {
            throw _sim.Fail($"member {Number} cannot read a message of another");
        }

        Message taken = _sim.Breakage.Takes?.Invoke(message!) ?? message!;
        Input(() =>
        {
            if (Turns.Step(taken) == StepResult.Malformed)
            {
                throw _sim.Fail($"member {Number} finds malformed: {taken}");
            }
        });
    }

    void IMessageSender.Send(IReadOnlyList<Message> messages)
    {
        foreach (Message message in messages)
        {
            _sim.Checks.Sent(message);
            int to = (int)message.To.Value;
            if (message is InstallSnapshot snapshot)
            {
                SendCheckpoint(snapshot, to);
                continue;
            }

            byte[] bytes = RaftCodec.Encode(message);
            _sim.Network.Carry(Number, to, once: message is ForwardedProposal, () => _sim.Member(to)?.Process?.Receive(bytes),
                () => Unreachable(message.To));
        }
    }

    void IReadyLog.Write(Ready ready)
    {
        _sim.Checks.Appended(this, ready);
        _toWrite.Add(ready);
        if (!_writing)
        {
            _writing = true;
            After(_sim.DiskDelay(_prng, flush: false), WriteBatch);
        }
    }

    void IReplicaDuties.Own(Action work) => work();

    void IReplicaDuties.Apply(IReadOnlyList<Entry> entries)
    {
        foreach (Entry entry in entries)
        {
            Entry taken = _sim.Breakage.Applies?.Invoke(Number, entry) ?? entry;
            long before = Store.LogEnd;
            Replica.Apply([taken], Turns);
            _sim.Checks.Applied(this, entry, before);
        }

        ConsiderCheckpoint();
    }

    void IReplicaDuties.Installed(CheckpointHead head)
    {
        _lastCheckpoint = new LogIndex(head.Index);
        _releaseBelow = head.Index + 1;
        _sim.Trace($"{Number} installed {head.Index}");
        _sim.Checks.Installed(this);
        if (_sim.Breakage.InstallsTwice)
        {
            Replica.Install(head, Store);
        }
    }

    void IReplicaDuties.LeaderChanged(SoftState soft)
    {
        _sim.Checks.LeaderChanged(this, soft);
        if (!soft.Leader.IsNone)
        {
            _sim.EventQueue.In(0, () => _sim.DrawMark(this));
        }
    }

    void IReplicaDuties.MembersChanged()
    {
        _reportedMembership = Replica.MembershipVersion;
        _removed |= Replica.Applier.Members.Removed.Contains((ulong)Number);
    }

    private long LeaseClock() =>
        NowMilliseconds + (Replica.Raft.Role == Role.Leader ? _sim.EventQueue.Now / 1000 * _sim.Breakage.LeaseClockPercent / 100 : 0);

    private void Tick()
    {
        if (Ended)
        {
            return;
        }

        // All ticks missed during a pause collapse into one.
        if (!Paused || _held.Count == 0)
        {
            Input(_loaded.Values.ThrowIfFailed);
            Input(() => Turns.Tick(LeaseClock()));
            Input(ConsiderCheckpoint);
        }

        _sim.EventQueue.In((Simulation.TickMilliseconds * 1000) - (Simulation.TickMilliseconds * _clockDrift / 1000), Tick);
    }

    private void After(long microseconds, Action action) => _sim.EventQueue.In(microseconds, () => Input(action));

    private void Unreachable(MemberId to)
    {
        if (_prng.Chance(0.3))
        {
            After(_prng.NextInt(0, 50_000), () => Replica.Raft.ReportUnreachable(to));
        }
    }

    /// <summary>Runs work whose disk errors the product logs and survives; false after such an error.</summary>
    private bool TryInBackground(Action work)
    {
        try
        {
            work();
            return true;
        }
        catch (IOException e) when (e is DiskFailedException or DiskFullException
            || (_sim.Options.FlipsBits && e is DamagedValueException or CorruptLogException))
        {
            _sim.Trace($"{Number} goes on after: {e.Message}");
            return false;
        }
    }

    private void WriteBatch()
    {
        List<Ready> batch = _toWrite;
        _toWrite = [];
        (bool sync, _) = LogBatch.Append(_loaded.Log, _loaded.LogHead, batch);
        After(_sim.DiskDelay(_prng, flush: true), () =>
        {
            if (sync)
            {
                _loaded.Log.Sync();
            }

            if (_loaded.Log.IsHalfFull && _prng.Chance(0.5))
            {
                TryInBackground(() => _loaded.Log.PrepareSpare());
            }

            After(_prng.NextInt(0, 100), () => Turns.Persisted(batch[^1].Number));
            WriteMore();
        });
    }

    private void WriteMore()
    {
        if (_toWrite.Count > 0)
        {
            After(_sim.DiskDelay(_prng, flush: false), WriteBatch);
            return;
        }

        _writing = false;
        if (_releaseBelow > 0)
        {
            _loaded.Log.ReleaseBelow(_releaseBelow);
            _releaseBelow = 0;
        }
    }

    private void ConsiderCheckpoint()
    {
        bool due = Replica.AppliedPosition.Index.Value >= _lastCheckpoint.Value + _sim.Options.CheckpointEntries;
        if (_checkpoint is null && (due || _replacesFiles || Replica.Raft.CheckpointWanted))
        {
            TakeCheckpoint();
        }
    }

    /// <summary>Starts a checkpoint, whose pieces are written interleaved with other events.</summary>
    public void TakeCheckpoint()
    {
        if (_checkpoint is null && !Ended && (_replacesFiles || Replica.AppliedPosition.Index > _lastCheckpoint))
        {
            bool namesFiles = _sim.Options.HasValueFiles && _prng.Chance(0.9);
            _checkpoint = new CheckpointJob(_disk, _settings.CheckpointDirectory, Replica, namesFiles);
            Replica.CheckpointBegun();
            After(_prng.NextInt(0, 5000), ContinueCheckpoint);
        }
    }

    private void ContinueCheckpoint()
    {
        CheckpointJob job = _checkpoint!;
        bool hasMore = false;
        if (!TryInBackground(() => hasMore = job.Step()))
        {
            job.Abandon();
            _checkpoint = null;
            Replica.CheckpointFailed();
            return;
        }

        if (hasMore)
        {
            After(_prng.NextInt(0, 20_000), ContinueCheckpoint);
            return;
        }

        After(_prng.NextInt(0, 2000), () =>
        {
            _lastCheckpoint = job.Metadata.Index;
            Replica.CheckpointTaken(job.Metadata);
            After(_prng.NextInt(0, 2000), () =>
            {
                _checkpoint = null;
                TryInBackground(() => CheckpointContent.DeleteReplaced(
                    _disk, _settings.CheckpointDirectory, job.Metadata.Index.Value, job.Source, _loaded.Values, rest: null));
                _releaseBelow = Math.Max(_releaseBelow, job.Metadata.Index.Value + 1);
                if (_replacesFiles && !_writing)
                {
                    _replacesFiles = false;
                    _loaded.Log.EndSegment();
                    WriteMore();
                }
            });
        });
    }

    private void SendCheckpoint(InstallSnapshot message, int to)
    {
        byte[]? content = null;
        TryInBackground(() =>
            content = CheckpointFile.NewestPath(_disk, _settings.CheckpointDirectory) is { } path ? ContentOf(path) : null);
        if (content is null || _sim.Network.Loses(Number, to) || _sim.Member(to)?.Process is not { Ended: false } receiver)
        {
            _sim.Trace($"{Number} cannot send a checkpoint to {to}");
            Report(message.To, whole: false);
            return;
        }

        bool breaks = _prng.Chance(_sim.Network.DropChance);
        byte[] arrives = breaks ? content[.._prng.NextInt(0, content.Length)] : content;
        bool answerLost = _prng.Chance(_sim.Network.DropChance);
        _sim.EventQueue.In(_sim.Network.Delay() + content.Length + (_sim.Options.SnapshotMilliseconds * 1000L), () =>
        {
            _sim.Trace($"checkpoint {message.Snapshot.Index} of {Number} arrives at {to}, {arrives.Length} of {content.Length} bytes, "
                + $"paused {receiver.Paused}, ended {receiver.Ended}");
            bool waits = receiver.Paused;
            if (waits || receiver.Ended)
            {
                // The connection breaks, or the sender times out.
                Report(message.To, whole: false);
            }

            receiver.Input(() =>
            {
                bool whole = receiver.TakeIn(message, arrives);
                if (!waits)
                {
                    Report(message.To, whole && !answerLost);
                }
            });
        });
    }

    private byte[] ContentOf(string path) =>
        [.. CheckpointContent.Export(_disk, path, _loaded.Values).SelectMany(static piece => piece.ToArray())];

    private void Report(MemberId to, bool whole) => After(_prng.NextInt(1000, 20_000), () =>
    {
        _sim.Trace($"{Number} learns that the checkpoint to {to} arrived: {whole}");
        Replica.Raft.ReportSnapshot(to, whole);
    });

    /// <summary>Receives a checkpoint; returns false if it arrived incomplete or could not be stored.</summary>
    private bool TakeIn(InstallSnapshot message, byte[] content)
    {
        try
        {
            // Completes at once: the stream is in memory.
            ReceivedCheckpoint received =
                _receiver.TakeAsync(message, new MemoryStream(content), CancellationToken.None).GetAwaiter().GetResult();
            // The checkpoint is on disk, but Raft learns of it only later, so a crash can happen in between.
            After(_prng.NextInt(0, 5000), () => Turns.Offer(received));
            return true;
        }
        catch (Exception e) when (e is InvalidDataException or IOException)
        {
            return false;
        }
    }
}
