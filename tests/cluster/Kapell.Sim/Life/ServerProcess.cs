using Kapell.Lifecycle;

namespace Kapell.Sim.Life;

/// <summary><c>kapell up</c>: the server's life, then its side of key rotations and upgrades, in rounds as the host's duties.</summary>
/// <param name="program">The running program.</param>
internal sealed class ServerProcess(LifeWorld world, Machine machine, string program) : SimRunner(world, machine)
{
    private const int Period = 10;
    private readonly ServerLife _life = new(machine.WasServer ? "/etc/kapell/servers/mark" : null, TimeSpan.FromSeconds(90));
    private readonly KeyFollower _keys = new();
    private Operation? _current;
    private int _pause;
    private bool _hadTypo; // when this server's turn in the upgrade began

    public string Program => program;

    public bool IsReady { get; private set; }

    public void Tick()
    {
        if (program == Machine.BadProgram)
        {
            Machine.StopServer();
            World.Up(Machine); // the guard starts the installed program
            return;
        }

        if (--_pause > 0 && Machine.Member is MemberState.Running or MemberState.Stopped)
        {
            return;
        }

        switch (Advance(_current ??= _life, retries: !IsReady))
        {
            case Refuse refusal:
                End(refusal);
                break;
            case Done when _current == _life:
                BeReady();
                _current = _keys;
                break;
            case Done or Wait when _current == _keys && UpgradeOrder.Parse(Machine.Api?.State.UpgradeOrder ?? "") is { } order
                && order.Machine == Machine.Name:
                _current = new UpgradeFollower(order, program, null) { SettingsFault = Machine.HasTypo ? "a typo" : null };
                _hadTypo = Machine.HasTypo;
                break;
            case (Done or Wait) and var last:
                (_current, _pause) = (null, last is Done ? Period : 0);
                break;
        }
    }

    protected override void Decided(Step step)
    {
        if (step is StartMember)
        {
            World.Checks.Starting(Machine);
        }
        else if (step is TryProgram && _hadTypo)
        {
            throw World.Fail($"{Machine} stops for an upgrade, although its settings keep it from starting again");
        }
    }

    protected override void PerformHostStep(HostStep step)
    {
        DataFolder data = Machine.Data;
        switch (step)
        {
            case StartMember:
                if (!data.Stores.ContainsKey(Facts.StoreFolder))
                {
                    data.Stores[Facts.StoreFolder] = Machine.Record.Seed is null ? World.Found(Machine)
                        : new StoreFolder(World.Stores.Find(s => s.Id == Machine.Record.Store)!, Machine.Record.Member, -1);
                }

                Machine.Member = data.Stores[Facts.StoreFolder].IsDamaged ? MemberState.Damaged : MemberState.Running;
                break;
            case StopMember:
                Machine.Member = MemberState.Stopped;
                break;
            case ReportMemberFailure:
                End(new Refuse("etcd ended", "see its log"));
                break;
            case ApplyKeys apply when data.NextKeys is { } keys:
                data.Trusted = apply.KeyStep == KeyStep.Retire ? [keys] : [.. data.Trusted, keys];
                data.Signing = apply.KeyStep == KeyStep.Trust ? data.Signing : keys;
                break;
            case RetireKeys:
                data.Trusted = [data.Signing];
                break;
            case TryProgram trial:
                Machine.StopServer();
                Machine.Server = new ServerProcess(World, Machine, trial.Digest);
                break;
            case InstallProgram:
                Machine.InstalledProgram = program;
                break;
        }
    }

    private void BeReady()
    {
        IsReady = true;
        World.Checks.Ran(Machine);
        Machine.WasServer |= Machine.Record.Servers.Count > 1;
        if (Machine.Api is { } store && !store.State.Nodes.ContainsKey(Machine.Name))
        {
            store.Commit(store.State with { Nodes = store.State.Nodes.Add(Machine.Name, "") });
        }
    }

    private void End(Refuse refusal)
    {
        Machine.LastRefusal = refusal;
        Machine.StopServer();
    }
}
