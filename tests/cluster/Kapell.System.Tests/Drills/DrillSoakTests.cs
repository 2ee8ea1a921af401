using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Drills;

/// <summary>Every drill on every server, with the limit on pauses. <c>Kapell.Sim</c> has their combinations.</summary>
[Trait(Suite.Name, Suite.Soak)]
[Collection(Lanes.Alone)]
[TestMethodOrderer(typeof(SourceOrder))]
public sealed class DrillSoakTests(SharedLab lab) : IClassFixture<SharedLab>
{
    public static TheoryData<string> Servers => [.. DrillCluster.Servers];

    [Theory(Explicit = true)]
    [MemberData(nameof(Servers))]
    public Task All_machines_are_upgraded(string server) => RunAsync(cluster => cluster.UpgradeAsync(server));

    [Theory(Explicit = true)]
    [MemberData(nameof(Servers))]
    public Task A_machine_takes_its_program_back_if_the_new_one_does_not_start(string server) =>
        RunAsync(cluster => cluster.UpgradeToBrokenProgramAsync(server));

    [Theory(Explicit = true)]
    [MemberData(nameof(Servers))]
    public Task A_killed_process_returns(string server) => RunAsync(cluster => cluster.KillProcessAsync(server));

    [Theory(Explicit = true)]
    [MemberData(nameof(Servers))]
    public Task A_crashed_server_returns(string server) => RunAsync(cluster => cluster.CrashAsync(server));

    [Theory(Explicit = true)]
    [MemberData(nameof(Servers))]
    public Task A_server_with_a_new_disk_joins_again(string server) => RunAsync(cluster => cluster.LoseDiskAsync(server));

    [Theory(Explicit = true)]
    [MemberData(nameof(Servers))]
    public Task A_server_gets_another_address(string server) => RunAsync(cluster => cluster.ReaddressAsync(server));

    [Theory(Explicit = true)]
    [MemberData(nameof(Servers))]
    public Task A_partitioned_server_catches_up(string server) => RunAsync(cluster => cluster.PartitionAsync(server, seconds: 50));

    [Fact(Explicit = true)]
    public Task All_servers_crash_and_return() => RunAsync(static cluster => cluster.CrashAllAsync());

    [Fact(Explicit = true)]
    public Task All_servers_find_each_other_at_new_addresses() => RunAsync(static cluster => cluster.ReaddressAllAsync());

    [Theory(Explicit = true)]
    [MemberData(nameof(Servers))]
    public Task The_keys_are_rotated(string server) => RunAsync(cluster => cluster.RotateKeysAsync(server));

    [Theory(Explicit = true)]
    [MemberData(nameof(Servers))]
    public Task A_removal_revokes_keys_and_invitations(string server) => RunAsync(cluster => cluster.RemoveAndReplaceAsync(server));

    [Fact(Explicit = true)]
    public Task A_removal_during_a_rotation_rotates_the_keys_again() => RunAsync(static cluster => cluster.RemoveDuringRotationAsync());

    [Theory(Explicit = true)]
    [MemberData(nameof(Servers))]
    public Task A_copy_of_a_running_server_is_refused(string server) => RunAsync(cluster => cluster.CloneDiskAsync(server));

    [Theory(Explicit = true)]
    [MemberData(nameof(Servers))]
    public Task A_deleted_namespace_is_restored(string server) => RunAsync(cluster => cluster.UndeleteNamespaceAsync(server));

    [Theory(Explicit = true)]
    [MemberData(nameof(Servers))]
    public Task A_server_with_a_full_disk_writes_through_the_others(string server) => RunAsync(cluster => cluster.FillDiskAsync(server));

    [Fact(Explicit = true)]
    public Task One_server_goes_on_after_the_loss_of_two() => RunAsync(static cluster => cluster.LoseTwoServersAsync());

    [Fact(Explicit = true)]
    public Task A_living_majority_joins_a_recovered_server() => RunAsync(static cluster => cluster.RecoverBesideMajorityAsync());

    [Fact(Explicit = true)]
    public Task Two_recovered_halves_are_reported_and_reunited() => RunAsync(static cluster => cluster.RecoverBothHalvesAsync());

    [Fact(Explicit = true)]
    public Task A_backup_replaces_all_servers() => RunAsync(static cluster => cluster.RestoreAllServersAsync());

    private Task RunAsync(Func<DrillCluster, Task> drill) => lab.RunAsync(static () => new DrillCluster(Pace.IdleMachine), drill);
}
