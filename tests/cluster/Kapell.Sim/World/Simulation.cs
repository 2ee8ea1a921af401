using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Etcd.Replica.Machine;
using Kapell.Raft;
using Kapell.Sim.Checks;
using StartMarks = Kapell.Lifecycle.StartMarks;

namespace Kapell.Sim.World;

/// <summary>
/// A deterministic, single-threaded cluster: members, disks, network and clock are derived from one seed, and the safety invariants are
/// checked at every step. Scenarios and the nemesis drive it through the same methods.
/// </summary>
internal sealed class Simulation : IDisposable
{
    public const int TickMilliseconds = 100;
    private const ulong ClusterId = 0xC1;
    private readonly SortedDictionary<int, SimMember> _members = [];
    private readonly Prng _prng;
    private readonly Dictionary<int, long> _ledAt = []; // when each member last had a leader
    private int _marks;

    public Simulation(ulong seed, SimOptions? options = null)
    {
        (Seed, Options) = (seed, options ?? new SimOptions());
        _prng = new Prng(seed);
        Network = new SimNetwork(EventQueue, _prng.Split());
        Checks = new SafetyChecks(this);
        Clients = new SimClients(this);
        Member[] founders = [.. Enumerable.Range(1, Options.Members).Select(static n => World.SimMember.Entry(n))];
        foreach (Member founder in founders)
        {
            int number = (int)founder.ID;
            _members.Add(number, new SimMember(number, new Founding(ClusterId, founder.ID, founders), _prng.Split()));
            Start(number);
        }

        FollowAddresses();
    }

    public ulong Seed { get; }

    public SimOptions Options { get; }

    public Breakage Breakage => Options.Breakage;

    public EventQueue EventQueue { get; } = new();

    public SimNetwork Network { get; }

    public SafetyChecks Checks { get; }

    public SimClients Clients { get; }

    public Unseed Unseed { get; } = new();

    public int LeaderElections { get; set; }

    /// <summary>The number of key histories for which the linearizability search hit its step limit.</summary>
    public int Undecided { get; private set; }

    public int Restarts { get; private set; }

    /// <summary>The factor by which disk operations are slowed down.</summary>
    public int DiskSlowness { get; set; } = 1;

    public IReadOnlyList<Operation> Operations => Clients.Operations;

    public IReadOnlyCollection<SimMember> Members => _members.Values;

    public IEnumerable<MemberProcess> Running => _members.Values.Where(static m => m.Runs).Select(static m => m.Process!);

    /// <summary>The running leader with the highest term, or null.</summary>
    public MemberProcess? Leader => Running.Where(static p => p.Leads).MaxBy(static p => p.Replica.Raft.Term.Value);

    public SimMember? Member(int number) => _members.GetValueOrDefault(number);

    public SimulationFailedException Fail(string what, Exception? cause = null) => new(Seed, EventQueue.Now, what, cause);

    public void Trace(string what) => Options.Trace?.Invoke($"{EventQueue.Now / 1000,7} ms  {what}");

    public RaftConfig AdjustRaft(RaftConfig config)
    {
        RaftConfig adjusted = config with { PreVote = Options.PreVote, LooseEntriesMin = Options.LooseEntriesMin };
        return Breakage.Raft?.Invoke(adjusted) ?? adjusted;
    }

    public long DiskDelay(Prng prng, bool flush) => (flush ? prng.NextInt(500, 5000) : prng.NextInt(0, 500)) * (long)DiskSlowness;

    public Prng Split() => _prng.Split();

    // The methods below are the commands with which scenarios and the nemesis advance time and inject faults.

    public void Run(int ticks) => RunFor(ticks * (long)TickMilliseconds);

    public void RunFor(long milliseconds)
    {
        long until = EventQueue.Now + (milliseconds * 1000);
        while (EventQueue.Next(until))
        {
        }
    }

    /// <summary>Runs until the condition holds; returns false if it does not within the given ticks.</summary>
    public bool RunUntil(Func<bool> condition, int ticks)
    {
        long until = EventQueue.Now + (ticks * (long)TickMilliseconds * 1000);
        while (!condition())
        {
            if (!EventQueue.Next(until))
            {
                return condition();
            }
        }

        return true;
    }

    public MemberProcess Elect() => RunUntil(() => Leader is { } l && l.Replica.Raft.Committed == l.Replica.AppliedPosition.Index
        && l.Replica.Raft.Committed.Value > (ulong)Options.Members, ticks: 300) ? Leader! : throw Fail("no leader after 300 ticks");

    /// <param name="mayRefuse">True if the disk is damaged so that the member may refuse to start; it then counts as wiped.</param>
    public void Start(int number, bool mayRefuse = false)
    {
        SimMember member = _members[number];
        if (!member.MayRun || member.Runs)
        {
            return;
        }

        if (Options.MarksStarts && !Breakage.TrustsOlderCopies && StartMarks.IsOlderCopy(StoredMark(number), member.Marks))
        {
            Trace($"{number} finds that its disk is an older copy");
            member.Wipe(); // it must rejoin as a new member
            return;
        }

        Network.Restarted(number, _members.Keys);
        if (mayRefuse)
        {
            member.Disk.Fails = null; // This start must get as far as the damage, because a later one may not refuse.
        }

        try
        {
            member.Process = new MemberProcess(this, member);
        }
        catch (Storage.CorruptLogException) when (mayRefuse || member.HasDamagedFile)
        {
            Trace($"{number} refuses to start");
            member.Wipe();
            return;
        }
        catch (Exception e) when (e is InvalidDataException or Storage.CorruptLogException or InvariantBrokenException)
        {
            throw Fail($"member {number} does not start again: {e.Message}", e);
        }
        catch (IOException e) when (e is Storage.DiskFullException or Storage.DiskFailedException)
        {
            // The member stays down until its disk works again.
            return;
        }

        Restarts++;
        Trace($"start {number}");
        member.Process.Start();
    }

    /// <summary>Returns the newest start mark of a member that any other running member has in its store.</summary>
    public string? StoredMark(int number) => Running.Where(p => p.Number != number)
        .Select(p => (Mark: SimClients.Look(p.Store, $"marks/{number}", 0, out long modified), modified))
        .OrderByDescending(static m => m.modified).FirstOrDefault().Mark;

    /// <summary>True if the member has a disk copy that <see cref="StartMarks"/> must refuse as outdated.</summary>
    public bool HasOlderCopy(int number) => Options.MarksStarts && _members[number].MarksOfCopy is { } marks
        && StartMarks.IsOlderCopy(StoredMark(number), marks);

    /// <summary>Crashes the member, replaces its disk with the copy, and starts it again.</summary>
    public void StartOnCopy(int number)
    {
        Crash(number).DropUnsynced();
        _members[number].PutBackCopy();
        Start(number);
    }

    /// <summary>
    /// Creates and stores a start mark, at a member's start and in each new term, like <see cref="Lifecycle.ServerLife"/>.
    /// </summary>
    public void DrawMark(MemberProcess process, string? again = null)
    {
        if (!Options.MarksStarts || process.Ended)
        {
            return;
        }

        SimMember member = _members[process.Number];
        string mark = again ?? $"{process.Number}.{++_marks}";
        if (again is null)
        {
            member.Marks = StartMarks.With(mark, member.Marks);
        }

        Operation put = Clients.Put(process.Number, $"marks/{process.Number}", mark);
        EventQueue.In(TickMilliseconds * 5000, () => RepeatMark(process, mark, put));
    }

    private void RepeatMark(MemberProcess process, string mark, Operation put)
    {
        if (process.Ended)
        {
            return;
        }

        if (put.State == OperationState.Pending)
        {
            EventQueue.In(TickMilliseconds * 5000, () => RepeatMark(process, mark, put));
        }
        else if (put.State != OperationState.Done && _members[process.Number].Marks[0] == mark)
        {
            DrawMark(process, mark);
        }
    }

    public CrashFault Crash(int number)
    {
        Trace($"crash {number}");
        _members[number].Process?.End();
        foreach (MemberProcess other in Running.Where(p => !Network.IsCut(number, p.Number)).ToArray())
        {
            // The peers notice the broken connections shortly afterwards.
            EventQueue.In(_prng.NextInt(500, 5000), () => other.Input(() =>
            {
                other.Replica.Raft.ReportUnreachable(new MemberId((ulong)number));
                other.Replica.Raft.ReportDisconnected(new MemberId((ulong)number));
            }));
        }

        return new CrashFault(_members[number]);
    }

    public void Restart(int number)
    {
        Crash(number).DropUnsynced();
        Start(number);
    }

    public void Pause(int number) => _members[number].Process?.Pause();

    public void Resume(int number) => _members[number].Process?.Resume();

    /// <summary>Drops messages from <paramref name="from"/> to <paramref name="to"/>, in that direction only.</summary>
    public void Cut(int from, int to) => Network.Cut(from, to);

    public void CutBoth(int one, int other)
    {
        Cut(one, other);
        Cut(other, one);
    }

    public void Isolate(int number) => _members.Keys.Where(k => k != number).ToList().ForEach(k => CutBoth(number, k));

    public void Heal() => Network.Heal();

    public void Checkpoint(int number) => _members[number].Process?.Input(_members[number].Process!.TakeCheckpoint);

    public void TransferTo(int number) => Leader?.Input(() => Leader?.Replica.Raft.TransferLeadership(new MemberId((ulong)number)));

    /// <summary>Starts, on an empty disk, a member that has already been added to the cluster.</summary>
    public SimMember Join(int number)
    {
        SimMember member = new(number, new Founding(ClusterId, (ulong)number, []), _prng.Split());
        _members.Add(number, member);
        Start(number);
        return member;
    }

    public int NextNumber => _members.Keys.Max() + 1;

    /// <summary>Crashes the member and destroys its disk permanently.</summary>
    public void Wipe(int number)
    {
        Crash(number).DropUnsynced();
        _members[number].Wipe();
    }

    /// <summary>Removes all faults and starts all members, then requires that all requests finish and all members converge.</summary>
    public void Settle(Func<bool>? also = null, int ticks = 600)
    {
        Network.BeFaultless();
        DiskSlowness = 1;
        foreach (SimMember member in _members.Values.ToArray())
        {
            member.Disk.CapacityBytes = long.MaxValue;
            Resume(member.Number);
            Start(member.Number);
        }

        if (!RunUntil(() => IsCalm() && (also?.Invoke() ?? true), ticks))
        {
            throw Fail($"not calm {ticks} ticks after the last fault: {Describe()}");
        }

        foreach (MemberProcess process in Running)
        {
            Checks.CompareContent(process);
        }

        SimComparison.Run(this);
        CheckAcknowledged();
        HistoryCheck history = new(Operations, 2, Checks.Revision, Checks.ChangesOf, what => Fail(what));
        history.Run();
        Undecided += history.Undecided;
        Unseed.Add(EventQueue.Now);
    }

    public string Describe() => string.Join("; ", _members.Values.Select(m => !m.Runs
        ? $"{m.Number} {(m.IsWiped ? "wiped" : m.IsRemoved ? "removed" : "down")}"
        : $"{m.Number} {m.Process!.Replica.Raft.Role} term {m.Process.Replica.Raft.Term} leader {m.Process.Replica.Raft.Leader} last "
            + $"{m.Process.Replica.Raft.LastIndex} "
            + $"committed {m.Process.Replica.Raft.Committed} applied {m.Process.Replica.AppliedPosition.Index} "
            + $"{m.Process.Replica.Raft.ConfState} "
            + $"waiting {m.Process.Turns.PendingProposals}+{m.Process.Turns.PendingReads}"))
            + string.Concat(Running.Where(static p => p.Leads)
                .Select(static p => "\n  " + string.Join("\n  ", p.Replica.Raft.Status().Members) + $" first {p.Replica.Raft.FirstIndex}"))
                + Clients.Describe();

    /// <summary>
    /// Injected bug: applies the last acknowledged put again, bypassing the replica, as if data and applied index were not saved
    /// atomically.
    /// </summary>
    public void ApplyLastAgain(int number, ReplicaMachine replica)
    {
        Operation? last = Operations.LastOrDefault(static o => o is { State: OperationState.Done, Kind: OperationKind.Put });
        if (last is not null && replica.AppliedPosition.Index.Value > 0)
        {
            PutRequest put = new() { Key = Google.Protobuf.ByteString.CopyFromUtf8(last.Key),
                Value = Google.Protobuf.ByteString.CopyFromUtf8(last.Value!) };
            replica.Applier.Apply(new Command(0, CommandKind.Put, put), replica.Header, wantsReply: false);
        }
    }

    public void Dispose()
    {
        foreach (MemberProcess process in Running.ToArray())
        {
            process.End();
        }
    }

    /// <summary>
    /// Models how servers handle address changes: with a leader they write their address into the membership; after five seconds without
    /// one they query the network, and all reachable members answer.
    /// </summary>
    private void FollowAddresses() => EventQueue.In(TickMilliseconds * 5000, () =>
    {
        foreach (MemberProcess process in Running.Where(static p => !p.Paused))
        {
            int number = process.Number;
            bool hasMajority = Leader is { } leader && Network.Connects(number, leader.Number)
                && Running.Count(p => Network.Connects(p.Number, leader.Number)) > _members.Values.Count(static m => m.MayRun) / 2;
            if (hasMajority)
            {
                _ledAt[number] = EventQueue.Now;
                Network.Announce(number, _members.Keys);
            }
            else if (!Breakage.NeverAsksForAddresses && EventQueue.Now - _ledAt.GetValueOrDefault(number) > 5_000_000)
            {
                Running.ToList().ForEach(p => Network.Ask(number, p.Number));
            }

            Running.ToList().ForEach(p => Network.Call(number, p.Number));
        }

        FollowAddresses();
    });

    private bool IsCalm()
    {
        if (Leader is not { } leader || Clients.IsBusy)
        {
            return false;
        }

        ConfState conf = leader.Replica.Raft.ConfState;
        return !conf.IsJoint && leader.Replica.Raft.LastIndex == leader.Replica.AppliedPosition.Index
            && conf.Voters.Concat(conf.Learners).All(id => Member((int)id.Value)?.Process is { Ended: false } p
                && p.Replica.AppliedPosition == leader.Replica.AppliedPosition && !p.IsBusy && p.Turns.PendingReads == 0);
    }

    /// <summary>Every acknowledged write is in the store of every member, at its revision, unless that was compacted.</summary>
    private void CheckAcknowledged()
    {
        HashSet<int> members = [.. Leader!.Replica.Raft.ConfState.Voters.Concat(Leader.Replica.Raft.ConfState.Learners)
            .Select(static v => (int)v.Value)];
        foreach (MemberProcess process in Running.Where(p => members.Contains(p.Number)))
        {
            foreach (Operation put in Operations.Where(
                static o => o is { State: OperationState.Done, Kind: OperationKind.Put or OperationKind.PutTwo }))
            {
                string? value = SimClients.Look(process.Store, put.Key, put.Revision, out _);
                if (put.Revision >= process.Store.CompactRevision && value != put.Value)
                {
                    throw Fail($"member {process.Number} lost an acknowledged write, it has {value ?? "nothing"}: {put}");
                }
            }
        }
    }
}
