

namespace Kapell.Sim.Life;

/// <summary>
/// One seed of a cluster's life: faults, and a tired operator who types any command on any machine at any time. Then the faults end, and a
/// <see cref="CarefulOperator"/> must reach a healthy cluster.
/// </summary>
internal sealed class LifeRun
{
    private const int FaultyTicks = 900;
    private readonly LifeWorld _world;
    private readonly List<Backup> _backups = [];
    private DataFolder? _copy;

    private LifeRun(ulong seed, LifeBreakage breakage, Action<string>? trace)
    {
        _world = new LifeWorld(seed, (seed % 4) switch { 0 => 2, 1 => 4, _ => 3 }, breakage, trace) { HasFaults = true };
        _backups.Add(_world.Save(_world.Machines[0])!);
    }

    /// <param name="hasBadDays">False leaves out the faults of <see cref="BadDays"/>, so that a seed from before them repeats.</param>
    /// <returns>The number of stores that recoveries and restores have made.</returns>
    /// <exception cref="World.SimulationFailedException">An invariant was violated.</exception>
    public static int Of(ulong seed, LifeBreakage breakage = LifeBreakage.None, Action<string>? trace = null, bool hasBadDays = true)
    {
        LifeRun run = new(seed, breakage, trace);
        LifeWorld world = run._world;
        BadDays? days = hasBadDays ? new BadDays(world) : null;
        int calm = world.Random.NextInt(4, 40); // long operations end only in calm runs
        for (int end = world.Tick + FaultyTicks; world.Tick < end; world.Run(world.Random.NextInt(1, calm)))
        {
            run.Strike(run.Any());
            days?.Strike(run.Any(), run._backups[^1]);
            run.Type(run.Any());
            Array.ForEach([.. world.Machines.Where(static m => m is { IsPaused: false, Server.IsReady: true })], m => world.Status(m));
        }

        world.HasFaults = false;
        days?.End();
        new CarefulOperator(world, run._backups[^1]).Settle();
        return world.Stores.Count - 1;
    }

    private Machine Any() => _world.Machines[_world.Random.NextInt(0, _world.Machines.Length)];

    private void Strike(Machine machine)
    {
        switch (_world.Random.NextInt(0, 100))
        {
            case < 10 when machine.IsOn:
                machine.PowerOff();
                break;
            case >= 10 and < 14:
                Array.ForEach(_world.Machines, m => m.Side = _world.Random.NextInt(0, 2));
                _world.Trace($"sides: {string.Concat(_world.Machines.Select(static m => m.Side))}");
                break;
            case >= 14 and < 26:
                Array.ForEach(_world.Machines, static m => m.Side = 0);
                _world.Trace($"the network is whole");
                break;
            case >= 26 and < 29:
                _world.Trace($"{machine} loses its disk");
                machine.ReplaceDisk();
                break;
            case >= 29 and < 35 when machine.Api is not null:
                _copy = machine.Data.Copy();
                break;
            case >= 35 and < 45 when _copy is not null:
                Machine target = _world.Random.Chance(0.5) ? machine : _world.At($"https://{_copy.Name}:2379") ?? machine;
                _world.Trace($"{target.Address} gets an older copy of the disk of {_copy.Name}");
                target.ReplaceDisk(_copy);
                _copy = null;
                break;
            case >= 45 and < 49 when machine.Command is not null:
                _world.Trace($"{machine}: Ctrl-C");
                machine.Command = null;
                break;
            case >= 60:
                foreach (Machine stopped in _world.Machines.Where(m => m == machine || _world.Random.Chance(0.3)))
                {
                    stopped.IsOn = true;
                    _world.Up(stopped);
                }

                break;
        }
    }

    private void Type(Machine machine)
    {
        switch (_world.Random.NextInt(0, 100))
        {
            case < 5:
                _world.Recover(machine);
                break;
            case < 17:
                _world.Recover(machine, [.. _world.Machines.Where(m => m != machine && machine.Record.Servers.Any(s => s.Name == m.Name)
                    && (m.Running is null || !machine.Reaches(m) || _world.Random.Chance(0.1))).Select(static m => m.Name).Distinct()]);
                break;
            case < 22 when _world.Save(machine) is { } backup:
                _backups.Add(backup);
                break;
            case >= 22 and < 30:
                _world.Restore(machine, _backups[_world.Random.NextInt(0, _backups.Count)]);
                break;
            case >= 30 and < 40:
                _world.Remove(machine, Any().Address, abandonsVolumes: _world.Tick % 2 == 0);
                break;
            case >= 40 and < 47:
                _world.Rotate(machine);
                break;
            case >= 47 and < 53 when _world.Machines.All(static m => m.Command is null):
                _world.Upgrade(machine, ((string[])[Machine.GoodProgram, "b", Machine.BadProgram])[_world.Random.NextInt(0, 3)]);
                break;
            case >= 53 and < 75:
                _world.Join(machine, Any());
                break;
        }
    }
}
