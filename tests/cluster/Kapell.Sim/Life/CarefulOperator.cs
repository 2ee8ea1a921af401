using System.Text.RegularExpressions;
using Kapell.Lifecycle;

namespace Kapell.Sim.Life;

/// <summary>Brings a cluster back to health after the faults have ended, by doing what the product's messages advise.</summary>
internal sealed partial class CarefulOperator(LifeWorld world, Backup backup)
{
    private const int Rounds = 40, TicksPerRound = 60;

    /// <summary>Carries out the next step of a refusal or of a line of <c>kapell status</c>.</summary>
    /// <returns>The result of the command; null if the advice names none that can run now.</returns>
    public Step? Follow(Machine machine, string advice, Machine? inviter = null)
    {
        world.Trace($"{machine}: follows \"{advice}\"");
        inviter ??= world.Machines.FirstOrDefault(m => m != machine && m.Api is not null);
        if (advice.Contains("kapell invite --control-plane", StringComparison.Ordinal) && inviter is not null)
        {
            if (advice.Contains("another --node-name", StringComparison.Ordinal))
            {
                machine.ReplaceDisk();
            }
            else if (advice.Contains("etcd away", StringComparison.Ordinal))
            {
                world.MoveStoreAway(machine);
            }

            return world.Finish(world.Join(machine, inviter));
        }

        return world.Finish(Advice().Match(advice) switch
        {
            { Groups: var g } when g["lost"].Success => world.Recover(machine, g["lost"].Value.Split(',')),
            { Groups: var g } when g["on"].Success =>
                world.Recover(world.Machines.First(m => m.Name == g["on"].Value && m.Running is not null)),
            { Groups: var g } when g["removed"].Success => world.Remove(machine.Name != g["removed"].Value ? machine
                : world.Machines.FirstOrDefault(m => m != machine && m.Api == machine.Api) ?? machine, g["removed"].Value,
                abandonsVolumes: true),
            { Value: "kapell recover" } => world.Recover(machine),
            { Value: "rotate-authority" } => world.Rotate(machine),
            { Value: "kapell restore" } => world.Restore(machine, backup),
            _ => null,
        });
    }

    /// <exception cref="World.SimulationFailedException">The cluster does not settle.</exception>
    public void Settle()
    {
        world.Trace($"the faults end");
        string trouble = "";
        for (int round = 0; round < Rounds; round++)
        {
            foreach (Machine machine in world.Machines)
            {
                (machine.IsOn, machine.Side) = (true, 0);
                world.Finish(machine.Command);
                world.Up(machine);
            }

            world.Run(TicksPerRound);
            Machine? server = world.Machines.Where(static m => m.Api is not null).MaxBy(static m => m.Api!.Id);
            if ((trouble = server is null ? Revive(round) : Mend(server)).Length == 0)
            {
                return;
            }
        }

        throw world.Fail($"the cluster has not settled: {trouble}");
    }

    [GeneratedRegex(@"--lost=(?<lost>\S+)|recover on (?<on>m\d+)|kapell remove (?<removed>m\d+)"
        + "|kapell recover(?! --|, on)|rotate-authority|kapell restore")]
    private static partial Regex Advice();

    /// <summary>Recovers on one server after the other, and restores the backup if none has a store.</summary>
    private string Revive(int round)
    {
        Machine machine = world.Machines[round % world.Machines.Length];
        if (round >= 2 * world.Machines.Length)
        {
            Array.ForEach(world.Machines, static m => m.ReplaceDisk());
            world.Finish(world.Restore(machine, backup));
        }
        else if (world.Finish(world.Recover(machine)) is Refuse { Next: var advice } && advice.Contains("--lost", StringComparison.Ordinal))
        {
            Follow(machine, advice);
        }

        return "no store has a majority";
    }

    /// <returns>What was wrong; empty if nothing was.</returns>
    private string Mend(Machine server)
    {
        ModelStore store = server.Api!;
        Machine[] outside = [.. world.Machines.Where(m => m.Api != store && (m.Server is not null || m.LastRefusal is not null))];
        string[] troubles = [.. outside.Select(static m => $"{m}: {m.LastRefusal?.Why ?? "it is not in the cluster"}")];
        foreach (Machine machine in outside)
        {
            // A server that waits, or runs another store, gets the advice that status gives for a second cluster.
            Follow(machine, machine.LastRefusal is { } refusal && refusal.Next.Contains("kapell invite", StringComparison.Ordinal)
                ? refusal.Next
                : Joining.MoveAway(new Facts { Name = machine.Name, DataDir = "/data" }), server);
        }

        if (outside.Length > 0)
        {
            return string.Join("; ", troubles);
        }

        Facts facts = world.Status(server);
        if (ServerReport.Of(facts).Servers.FirstOrDefault(static s => !s.Follows) is { } lost)
        {
            return $"{lost.Name} does not follow: {Follow(server, $"kapell remove {lost.Name}")}";
        }

        string? warning = ClusterStatus.KeyWarnings(facts).LastOrDefault();
        return warning is null ? "" : $"{warning}: {Follow(server, warning[warning.IndexOf("next:", StringComparison.Ordinal)..])}";
    }
}
