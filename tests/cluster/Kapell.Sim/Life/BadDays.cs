using Kapell.Lifecycle;

namespace Kapell.Sim.Life;

/// <summary>The faults that are neither crashes nor partitions: wrong clocks, paused machines, typos, volumes, drills and damage.</summary>
internal sealed class BadDays(LifeWorld world)
{
    public void Strike(Machine machine, Backup backup)
    {
        switch (world.Random.NextInt(0, 100))
        {
            case < 8:
                machine.ClockOffset = ClockRun.DrawOffset(world.Random);
                world.Trace($"the clock of {machine} is off by {machine.ClockOffset}");
                break;
            case < 13:
                world.Trace($"{machine} is paused");
                machine.IsPaused = true;
                break;
            case < 21:
                world.Trace($"{machine} has a typo in its settings");
                machine.HasTypo = true;
                break;
            case < 26 when machine.Api is { } store && store.State.Nodes.ContainsKey(machine.Name):
                LocalClaim claim = new($"shop/data-{world.Tick}", $"pvc-{world.Tick}", machine.Name, IsProvisioned: true);
                store.Commit(store.State with { Claims = store.State.Claims.Add(claim) });
                break;
            case >= 26 and < 30:
                Drill(backup);
                break;
            case >= 30 and < 36 when machine.Running is { } folder:
                world.Trace($"the store of {machine} is damaged");
                (folder.IsDamaged, machine.Member) = (true, MemberState.Damaged);
                break;
            case >= 80:
                End();
                break;
        }
    }

    public void End()
    {
        world.Trace($"all clocks and settings are right, and no machine is paused");
        foreach (Machine machine in world.Machines)
        {
            machine.ClockOffset = TimeSpan.Zero;
            machine.IsPaused = false;
            machine.HasTypo = false;
        }
    }

    /// <summary>Runs <c>restore --copy</c> on a spare machine, whose power may fail, and checks any folder that can then start.</summary>
    private void Drill(Backup backup)
    {
        Machine spare = new(world, "drill");
        int stores = world.Stores.Count;
        Restoration restoration = new(backup.Record.Servers, backup.Record.Epoch, isCopy: true);
        spare.Command = new Command(world, spare, restoration) { Backup = backup, IsCopy = true };
        while (spare.Command is { } command)
        {
            command.Tick();
        }

        world.Stores.RemoveRange(stores, world.Stores.Count - stores);
        if (spare.Data.Stores.Count == 0 || spare.Record.Pending?.Kind == PendingKind.Restore)
        {
            return;
        }

        // A node that has lost its server follows any that answers its broadcast with keys that it trusts.
        if (Array.Find(world.Machines, m => m.Data.Trusted.Contains(spare.Data.Signing)) is { } trusting)
        {
            throw world.Fail($"{trusting} and its clients would take a copy for their cluster");
        }

        if (spare.Data.Flags.Intersect(backup.Keys.Flags).Any() || spare.Record.HasPeers())
        {
            throw world.Fail("a copy takes the virtual IP or the servers of its original");
        }
    }
}
