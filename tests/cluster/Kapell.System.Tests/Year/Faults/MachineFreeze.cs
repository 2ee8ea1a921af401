using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Faults;

/// <summary>All processes of a machine stand still, as in a paused virtual machine.</summary>
internal sealed class MachineFreeze(string machine) : Step($"freeze {machine}", machine)
{
    public override bool StopsMachine => true;

    public static IEnumerable<Step> Choices(Shape shape) => shape.Machines.Select(static name => new MachineFreeze(name));

    public override async Task RunAsync(YearCluster cluster, Func<Task> meanwhile)
    {
        await cluster.Lab.LabAsync("freeze", machine);
        await meanwhile();
        await cluster.Lab.LabAsync("wake", machine);
        await cluster.SetClocksAsync(); // A frozen machine misses a jump.
    }
}
