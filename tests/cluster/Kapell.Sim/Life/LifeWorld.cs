using Kapell.Base;
using Kapell.Lifecycle;
using Kapell.Sim.World;

namespace Kapell.Sim.Life;

/// <summary>
/// Machines, stores and clients in ticks of one second, derived from one seed. The methods are what an operator can type.
/// </summary>
internal sealed class LifeWorld
{
    private readonly ulong _seed;
    private readonly Action<string>? _trace;
    private ulong _ids = 0x100;
    private int _writes;

    /// <summary>Starts a cluster on the first machines, and leaves two more empty.</summary>
    public LifeWorld(ulong seed, int servers, LifeBreakage breakage = LifeBreakage.None, Action<string>? trace = null)
    {
        (_seed, _trace, Random, Breakage, Checks) = (seed, trace, new Prng(seed ^ 0x11FE), breakage, new LifeChecks(this));
        Machines = [.. Enumerable.Range(1, servers + 2).Select(n => new Machine(this, $"m{n}"))];
        Machines[0].Data.TakeKeys("first", ["first"]);
        Up(Machines[0]);
        Run(5);
        foreach (Machine machine in Machines[1..servers])
        {
            Finish(Join(machine, Machines[0]));
        }

        Run(40);
    }

    public Prng Random { get; }

    public LifeBreakage Breakage { get; }

    public LifeChecks Checks { get; }

    public Machine[] Machines { get; }

    public List<ModelStore> Stores { get; } = [];

    /// <summary>True while the power fails between steps, runners pause, and answers are lost.</summary>
    public bool HasFaults { get; set; }

    public int Tick { get; private set; }

    public DateTimeOffset Now => DateTimeOffset.UnixEpoch.AddYears(56).AddSeconds(Tick);

    public ulong NextId() => ++_ids;

    public Machine? At(string url) => Array.Find(Machines, m => m.ClientUrl == url);

    public SimulationFailedException Fail(string what) => new(_seed, Tick * 1_000_000L, what);

    public void Trace(FormattableString what) => _trace?.Invoke($"{Tick,6} s  {what}");

    public void Run(int ticks)
    {
        for (int end = Tick + ticks; Tick < end; Tick++)
        {
            Stores.ForEach(static store => store.Tick());
            foreach (Machine machine in Machines.Where(static m => !m.IsPaused))
            {
                machine.Server?.Tick();
                machine.Command?.Tick();
            }

            if (Machines[Random.NextInt(0, Machines.Length)].Api is { } store)
            {
                store.Commit(store.State with { Writes = store.State.Writes.Add(++_writes) });
            }
        }
    }

    /// <summary>Runs until a command has ended or was interrupted.</summary>
    /// <returns>Its <see cref="Command.Result"/>.</returns>
    public Step? Finish(Command? command)
    {
        for (int left = 3600; command is not null && Machines.Any(m => m.Command == command); Run(1))
        {
            if (--left == 0)
            {
                throw Fail($"a command has not ended in an hour: {string.Join("; ", command.Said)}");
            }
        }

        return command?.Result;
    }

    /// <summary>Creates a store with one member: an empty one, or one with the content of a backup or of another store.</summary>
    public StoreFolder Found(Machine machine, StoreState? content = null, ModelStore? recoveredFrom = null)
    {
        if (content is null && Stores.Count > 0)
        {
            throw Fail($"{machine} begins a second, empty cluster");
        }

        StoreMember own = new(NextId(), "", false, $"https://{machine.Address}:2380", "");
        content ??= new StoreState();
        Stores.Add(new ModelStore(this, NextId(), content with { Members = [own], Revision = content.Revision + 1_000_000 },
            recoveredFrom));
        return new StoreFolder(Stores[^1], own.Id, 0);
    }

    /// <summary>A machine that never had peers and has no store would begin an unrelated cluster, which is left out.</summary>
    public void Up(Machine machine)
    {
        bool isUnrelated = Stores.Count > 0 && !machine.Data.Stores.ContainsKey(Facts.StoreFolder) && !machine.WasServer
            && !machine.Record.HasPeers() && machine.Record.Pending is null;
        if (machine is { IsOn: true, HasTypo: false, Server: null, Command: null or { HoldsLock: false } } && !isUnrelated)
        {
            Trace($"{machine}: kapell up");
            (machine.Server, machine.LastRefusal) = (new ServerProcess(this, machine, machine.InstalledProgram), null);
        }
    }

    public Command? Join(Machine machine, Machine inviter)
    {
        if (!IsFree(machine) || machine.Server is not null || machine.Data.Stores.ContainsKey(Facts.StoreFolder) || inviter.Api is null
            || machine.Side != inviter.Side)
        {
            return null;
        }

        inviter.WasServer = true;
        machine.Data.TakeKeys(inviter.Data.Signing, inviter.Data.Trusted);
        return Type(machine, "join", new Command(this, machine, new Joining(inviter.Record.Servers, inviter.Record.Epoch)));
    }

    public Command? Recover(Machine machine, params string[] lost) =>
        Type(machine, "recover", new Command(this, machine, new Recovery(Breakage.Confirmed(machine, lost))) { Typed = lost });

    public Backup? Save(Machine machine) =>
        machine.Api is { } store ? new Backup(store, store.State, machine.Data.Copy(), machine.Record) : null;

    public Command? Restore(Machine machine, Backup backup) => machine.Server is not null ? null : Type(machine, "restore",
        new Command(this, machine, new Restoration(backup.Record.Servers, backup.Record.Epoch, isCopy: false)) { Backup = backup });

    public Command? Remove(Machine machine, string name, bool abandonsVolumes = false) =>
        OnServer(machine, "remove",
            new Removal(name, keepsKeys: false, TimeSpan.FromMinutes(5)) { AbandonsVolumes = abandonsVolumes }, name);

    public Command? Rotate(Machine machine) => OnServer(machine, "certificates rotate-authority", new KeyRotation(mustFinish: false));

    public Command? Upgrade(Machine machine, string program) => OnServer(machine, "upgrade", new ClusterUpgrade(program), program);

    public Facts Status(Machine machine)
    {
        ClusterStatus status = new(withApi: true);
        Facts facts = new Command(this, machine, status).Observe(status);
        Checks.Status(machine, facts);
        return facts;
    }

    /// <summary><c>kapell down</c>, and <c>mv</c> of the store.</summary>
    public void MoveStoreAway(Machine machine)
    {
        Trace($"{machine}: kapell down, and the store is moved away");
        machine.StopServer();
        machine.Data.Stores.Remove(Facts.StoreFolder);
    }

    private static bool IsFree(Machine machine) => machine is { IsOn: true, IsPaused: false, Command: null };

    private Command? OnServer(Machine machine, string words, Operation operation, params string[] typed) =>
        machine.Server is { IsReady: true } ? Type(machine, words, new Command(this, machine, operation) { Typed = typed }) : null;

    private Command? Type(Machine machine, string words, Command command)
    {
        if (!IsFree(machine))
        {
            return null;
        }

        Trace($"{machine}: kapell {words} {string.Join(',', command.Typed)}");
        return machine.Command = command;
    }
}
