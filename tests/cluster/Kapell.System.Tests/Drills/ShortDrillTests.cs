using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Drills;

/// <summary>The drills that no other test of CI covers. They mostly wait, so they start beside the builds.</summary>
[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Background)]
[TestMethodOrderer(typeof(SourceOrder))]
public sealed class ShortDrillTests(SharedLab lab) : IClassFixture<SharedLab>
{
    [Fact(Explicit = true)]
    public Task A_machine_takes_its_program_back_if_the_new_one_does_not_start() =>
        RunAsync(static cluster => cluster.UpgradeToBrokenProgramAsync("server1"));

    [Fact(Explicit = true)]
    public Task All_servers_crash_and_return() => RunAsync(static cluster => cluster.CrashAllAsync());

    [Fact(Explicit = true)]
    public Task All_servers_find_each_other_at_new_addresses() => RunAsync(static cluster => cluster.ReaddressAllAsync());

    [Fact(Explicit = true)]
    public Task A_removal_revokes_keys_and_invitations() => RunAsync(static cluster => cluster.RemoveAndReplaceAsync("server2"));

    [Fact(Explicit = true)]
    public Task A_server_that_has_lost_its_log_joins_again() => RunAsync(static cluster => cluster.LoseLogAsync("server3"));

    [Fact(Explicit = true)]
    public Task A_server_with_a_full_disk_writes_through_the_others() => RunAsync(static cluster => cluster.FillDiskAsync("server2"));

    [Fact(Explicit = true)]
    public Task One_server_goes_on_after_the_loss_of_two() => RunAsync(static cluster => cluster.LoseTwoServersAsync());

    [Fact(Explicit = true)]
    public Task A_backup_replaces_all_servers() => RunAsync(static cluster => cluster.RestoreAllServersAsync());

    private Task RunAsync(Func<DrillCluster, Task> drill) => lab.RunAsync(static () => new DrillCluster(Pace.BusyMachine), drill);
}
