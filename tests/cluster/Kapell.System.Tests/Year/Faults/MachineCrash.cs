using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Faults;

/// <summary>A machine is off, and then boots, perhaps at a new address.</summary>
internal sealed class MachineCrash(string machine, bool moves) : Step($"{(moves ? "readdress" : "crash")} {machine}", machine)
{
    public override bool StopsMachine => true;

    public static IEnumerable<Step> Choices(Shape shape) => shape.Machines.Select(static name => new MachineCrash(name, moves: false));

    public static IEnumerable<Step> NewAddresses(Shape shape) => shape.Machines.Select(static name => new MachineCrash(name, moves: true));

    public override async Task RunAsync(YearCluster cluster, Func<Task> meanwhile)
    {
        await cluster.Lab.LabAsync("kill", machine);
        if (moves)
        {
            await cluster.Lab.LabAsync("readdress", machine);
        }

        await meanwhile();
        await cluster[machine].BootAsync();
    }
}
