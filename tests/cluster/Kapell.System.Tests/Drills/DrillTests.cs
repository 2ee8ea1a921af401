using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Drills;

/// <summary>The drills in which CI measures the pauses that clients see.</summary>
[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Last)]
[Collection(Lanes.Alone)]
[TestMethodOrderer(typeof(SourceOrder))]
public sealed class DrillTests(SharedLab lab) : IClassFixture<SharedLab>
{
    [Fact(Explicit = true)]
    public Task All_machines_are_upgraded() => RunAsync(static cluster => cluster.UpgradeAsync("server1"));

    [Fact(Explicit = true)]
    public Task A_machine_takes_its_program_back_if_the_new_one_does_not_start() =>
        RunAsync(static cluster => cluster.UpgradeToBrokenProgramAsync("server1"));

    [Fact(Explicit = true)]
    public Task A_server_with_a_new_disk_joins_again() => RunAsync(static cluster => cluster.LoseDiskAsync("server2"));

    private Task RunAsync(Func<DrillCluster, Task> drill) => lab.RunAsync(static () => new DrillCluster(Pace.IdleMachine), drill);
}
