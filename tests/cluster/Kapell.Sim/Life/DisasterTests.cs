using Kapell.Lifecycle;
using Xunit;

namespace Kapell.Sim.Life;

/// <summary>One disaster each, on three servers. Where a command is refused, the test carries out its advice.</summary>
public sealed class DisasterTests
{
    private readonly LifeWorld _world = new(1, servers: 3);
    private readonly Machine _one, _two, _three;
    private readonly Backup _backup;
    private readonly CarefulOperator _operator;

    public DisasterTests()
    {
        (_one, _two, _three) = (_world.Machines[0], _world.Machines[1], _world.Machines[2]);
        _backup = _world.Save(_one)!;
        _operator = new CarefulOperator(_world, _backup);
    }

    [Fact]
    public void A_restore_beside_the_living_cluster_is_refused_and_its_advice_brings_the_server_back()
    {
        ModelStore store = _one.Api!;
        _three.ReplaceDisk();
        Assert.IsType<Done>(_operator.Follow(_three, Refused(_world.Restore(_three, _backup), "still runs, on m1, m2").Next));
        AssertWell(store, voters: 3);
    }

    [Fact]
    public void A_restore_is_refused_by_servers_that_have_rotated_their_keys_since_the_backup()
    {
        Assert.IsType<Done>(_world.Finish(_world.Rotate(_one)));
        _three.ReplaceDisk();
        Refused(_world.Restore(_three, _backup), "does not accept the backup's keys");
    }

    [Fact]
    public void A_majority_keeps_its_store_when_it_meets_a_restored_server_and_status_says_so()
    {
        ModelStore store = _one.Api!;
        _three.ReplaceDisk();
        _three.Side = 1;
        Assert.IsType<Done>(_world.Finish(_world.Restore(_three, _backup)));
        Start(_three);
        _three.Side = 0;
        _world.Run(60);
        Assert.Equal((store, store), (_one.Api, _two.Api));
        Assert.Single(ClusterStatus.OtherStores(_world.Status(_three)));
        Assert.IsType<Done>(_operator.Follow(_three, Assert.Single(ClusterStatus.OtherStores(_world.Status(_one)))));
        AssertWell(store, voters: 3);
    }

    [Fact]
    public void A_restored_server_does_not_start_once_the_cluster_is_back()
    {
        _three.ReplaceDisk();
        _three.Side = 1;
        Assert.IsType<Done>(_world.Finish(_world.Restore(_three, _backup)));
        _three.Side = 0;
        Start(_three);
        Assert.IsType<Done>(_operator.Follow(_three, _three.LastRefusal!.Next));
        AssertWell(_one.Api!, voters: 3);
    }

    [Fact]
    public void A_bare_recover_changes_nothing_while_all_servers_answer_and_none_leads()
    {
        Array.ForEach([_one, _two, _three], static m => m.StopServer());
        _world.Run(1);
        Array.ForEach([_one, _two, _three], _world.Up);
        _world.Run(1);
        Assert.Contains("--lost=m2,m3", Refused(_world.Recover(_one), "all servers answer, but none leads").Next, StringComparison.Ordinal);
        Assert.Single(_world.Stores);
    }

    [Fact]
    public void Servers_that_a_recovery_has_given_up_join_it_by_themselves_and_keep_their_stores()
    {
        _three.Side = 1;
        _world.Run(5);
        Assert.IsType<Done>(_operator.Follow(_three, Refused(_world.Recover(_three), "store ends at").Next));
        _three.Side = 0;
        _world.Run(60);
        AssertWell(_world.Stores[1], voters: 3);
        Assert.All((Machine[])[_one, _two, _three], m => Assert.Equal(2, m.Data.Stores.Count));
    }

    [Fact]
    public void Status_warns_of_lost_servers_until_their_removal_has_rotated_the_keys()
    {
        RecoverOnOne();
        Command remove = _world.Remove(_one, "m2")!;
        Assert.IsType<Done>(_world.Finish(remove));
        Assert.Contains(remove.Said, static line => line.Contains("new recovery phrase", StringComparison.Ordinal));
        Assert.IsType<Done>(_operator.Follow(_one, Assert.Single(ClusterStatus.KeyWarnings(_world.Status(_one)))));
        Assert.Empty(ClusterStatus.KeyWarnings(_world.Status(_one)));
        Assert.False(_one.Data.Trusted.Overlaps(_two.Data.Known.Concat(_three.Data.Known)));
    }

    [Fact]
    public void A_removed_server_that_returns_before_the_rotation_does_not_join_without_an_invitation()
    {
        RecoverOnOne();
        _one.Command = new Command(_world, _one, new Removal("m2", keepsKeys: true, TimeSpan.Zero)) { Typed = ["m2"] };
        _world.Finish(_one.Command);
        Start(_two);
        Assert.Contains("was removed", _two.LastRefusal!.Why, StringComparison.Ordinal);
        Assert.IsType<Done>(_operator.Follow(_two, _two.LastRefusal.Next));
        _world.Run(30);
        Assert.Equal(_one.Api, _two.Api);
    }

    [Fact]
    public void A_refused_removal_changes_nothing()
    {
        _three.PowerOff();
        _world.Run(10);
        StoreState before = _one.Api!.State;
        Refused(_world.Remove(_one, "m2"), "1 of 2 voting servers");
        Refused(_world.Remove(_one, "m9"), "no machine named m9");
        StoreState after = _one.Api.State;
        Assert.Equal(before, after with { Writes = before.Writes, Revision = before.Revision });
    }

    [Fact]
    public void Of_two_servers_the_voter_can_be_removed()
    {
        LifeWorld two = new(1, servers: 2);
        Assert.IsType<Done>(two.Finish(two.Remove(two.Machines[1], "m1")));
        Assert.Equal("m2", Assert.Single(two.Machines[1].Api!.State.Members).Name);
    }

    [Fact]
    public void Of_two_servers_status_names_recover_when_the_voter_is_dead()
    {
        LifeWorld two = new(1, servers: 2);
        Machine learner = two.Machines[1];
        two.Machines[0].PowerOff();
        two.Run(5);
        CarefulOperator careful = new(two, _backup);
        Refuse dryRun = Assert.IsType<Refuse>(careful.Follow(learner, ServerReport.Of(two.Status(learner)).Lines[^1]));
        Assert.IsType<Done>(careful.Follow(learner, dryRun.Next));
        two.Run(10);
        Assert.NotNull(learner.Api);
    }

    [Fact]
    public void A_voter_that_answers_but_does_not_follow_is_not_counted()
    {
        Facts facts = _world.Status(_one);
        ServerReport report = ServerReport.Of(facts with
        {
            Survey = facts.Survey with { Others = [.. facts.Survey.Others.Select(static a => a with { HasQuorum = a.Name != "m3" })] },
        });
        Assert.Equal("0 of them may still fail; m3 not following the leader's log", report.Lines[^1]);
        Assert.False(report.IsWell);
        Assert.NotNull(report.WhyNotStop("m2"));
        Assert.Null(report.WhyNotStop("m3"));
    }

    [Fact]
    public void A_member_whose_log_conflicts_says_so_and_joins_again()
    {
        _three.Member = MemberState.Outdated;
        _world.Run(40);
        Assert.Contains(_three.Server!.Said, static line => line.Contains("contradicts", StringComparison.Ordinal));
        AssertWell(_one.Api!, voters: 3);
    }

    [Fact]
    public void A_damaged_server_joins_as_a_new_member_and_keeps_only_its_last_damaged_store()
    {
        for (int round = 0; round < 3; round++)
        {
            StoreFolder damaged = Damage(_three);
            _world.Run(40);
            AssertWell(_one.Api!, voters: 3);
            Assert.NotEqual(damaged.Member, _three.Running!.Member);
            Assert.Same(damaged, Assert.Single(_three.Data.Stores, static store => store.Key != Facts.StoreFolder).Value);
        }
    }

    [Fact]
    public void A_damaged_server_changes_nothing_until_the_others_have_a_majority()
    {
        _two.PowerOff();
        StoreFolder damaged = Damage(_three);
        _world.Run(60);
        Assert.Null(_three.Record.Pending);
        Assert.Same(damaged, Assert.Single(_three.Data.Stores).Value);
        Start(_two);
        AssertWell(damaged.Store, voters: 3);
    }

    [Fact]
    public void Two_damaged_servers_follow_the_recovery_of_the_third()
    {
        Damage(_two);
        Damage(_three);
        _world.Run(30);
        Assert.IsType<Done>(_world.Finish(_world.Recover(_one, "m2", "m3")));
        Start(_one);
        _world.Run(60);
        AssertWell(_one.Api!, voters: 3);
    }

    [Fact]
    public void An_older_copy_of_a_disk_joins_again_and_a_clone_is_refused()
    {
        DataFolder copy = _three.Data.Copy();
        Machine spare = _world.Machines[3];
        spare.ReplaceDisk(copy.Copy());
        Start(spare);
        Assert.Contains("this disk is a copy", spare.LastRefusal!.Why, StringComparison.Ordinal);
        _three.StopServer();
        Start(_three);
        _three.ReplaceDisk(copy);
        Start(_three);
        Assert.Contains(_three.Server!.Said, static line => line.Contains("older copy", StringComparison.Ordinal));
        Assert.IsType<Done>(_operator.Follow(spare, spare.LastRefusal.Next));
        AssertWell(_one.Api!, voters: 3);
    }

    [Fact]
    public void A_server_with_an_empty_disk_begins_no_second_cluster()
    {
        _one.ReplaceDisk();
        Start(_one);
        Assert.IsType<Done>(_operator.Follow(_one, _one.LastRefusal!.Next));
        AssertWell(_two.Api!, voters: 3);
    }

    [Fact]
    public void A_rotation_whose_keys_were_lost_with_their_server_is_replaced()
    {
        _world.Rotate(_one);
        _world.Run(1);
        Array.ForEach([_one, _two, _three], static m => m.Data.NextKeys = null);
        _one.Command = null;
        Assert.IsType<Done>(_world.Finish(_world.Rotate(_two)));
        Assert.DoesNotContain("first", _three.Data.Trusted);
    }

    [Fact]
    public void A_reboot_during_a_bad_upgrade_ends_with_the_former_program()
    {
        Machine driver = _one.Api!.Leader!; // upgraded last
        Command upgrade = _world.Upgrade(driver, Machine.BadProgram)!;
        while (!_world.Machines.Any(static m => m.Server?.Program == Machine.BadProgram))
        {
            _world.Run(1);
        }

        Machine trying = _world.Machines.First(static m => m.Server?.Program == Machine.BadProgram);
        trying.PowerOff();
        Start(trying);
        Refused(upgrade, "went back to its former program. The new one failed: it was interrupted");
        Assert.Equal(Machine.GoodProgram, trying.Server!.Program);
    }

    [Fact]
    public void An_upgrade_after_a_downgrade_by_hand_upgrades_again()
    {
        Assert.IsType<Done>(_world.Finish(_world.Upgrade(_one, "b")));
        _two.InstalledProgram = Machine.GoodProgram;
        _two.StopServer();
        Start(_two);
        Assert.IsType<Done>(_world.Finish(_world.Upgrade(_one, "b")));
        Assert.Equal(("b", "b"), (_two.Server!.Program, _two.InstalledProgram));
    }

    [Fact]
    public void A_disk_from_before_a_rotation_asks_for_an_invitation_and_is_not_recovered()
    {
        DataFolder copy = _three.Data.Copy();
        copy.Stores[Facts.StoreFolder] = copy.Stores[Facts.StoreFolder] with { }; // so that the checks let it start without a witness
        Assert.IsType<Done>(_world.Finish(_world.Rotate(_one)));
        _three.ReplaceDisk(copy);
        Start(_three);

        string status = Assert.Single(ServerReport.Of(_world.Status(_three)).Lines);
        Assert.DoesNotContain("recover", status, StringComparison.Ordinal);
        Refused(_world.Recover(_three, "m1", "m2"), "older than a key rotation");
        Assert.IsType<Done>(_operator.Follow(_three, status));
        AssertWell(_one.Api!, voters: 3);
    }

    [Fact]
    public void An_upgrade_leaves_a_server_with_a_typo_in_its_settings_running()
    {
        ServerProcess running = _two.Server!;
        _two.HasTypo = true;
        Refused(_world.Upgrade(_one, "b"), "m2 was not stopped, because it would not start again: a typo");
        Assert.Same(running, _two.Server);

        _two.HasTypo = false;
        Assert.IsType<Done>(_world.Finish(_world.Upgrade(_one, "b")));
    }

    [Fact]
    public void A_removal_names_the_volumes_that_it_would_strand()
    {
        _one.Api!.Commit(_one.Api.State with { Claims = [new LocalClaim("shop/db", "pvc-1", "m2", IsProvisioned: true)] });
        Assert.IsType<Done>(_operator.Follow(_one, Refused(_world.Remove(_one, "m2"), "shop/db").Next));
    }

    [Fact]
    public void Status_names_a_wrong_clock_and_that_server_removes_no_machine()
    {
        _three.ClockOffset = TimeSpan.FromHours(-1);
        string warning = Assert.Single(ClusterStatus.ClockWarnings(_world.Status(_one)));
        Assert.Contains("m3 is about 1h0m0s behind", warning, StringComparison.Ordinal);

        Facts facts = _world.Status(_three);
        ApiFacts machines = facts.Api! with { Nodes = [.. facts.Api.Nodes.Select(static n => n with { IsMachine = true })] };
        Step first = new Removal("m2", keepsKeys: false, TimeSpan.Zero).Next(facts with { Api = machines });
        Assert.Contains("clock differs", Assert.IsType<Refuse>(first).Why, StringComparison.Ordinal);
    }

    private void RecoverOnOne()
    {
        _two.PowerOff();
        _three.PowerOff();
        Assert.IsType<Done>(_world.Finish(_world.Recover(_one, "m3", "m2")));
        _world.Run(10);
    }

    private static StoreFolder Damage(Machine machine)
    {
        StoreFolder folder = machine.Running!;
        (folder.IsDamaged, machine.Member) = (true, MemberState.Damaged);
        return folder;
    }

    private void Start(Machine machine)
    {
        machine.IsOn = true;
        _world.Up(machine);
        _world.Run(30);
    }

    private Refuse Refused(Command? command, string reason)
    {
        Refuse refusal = Assert.IsType<Refuse>(_world.Finish(command));
        Assert.Contains(reason, refusal.Why, StringComparison.Ordinal);
        return refusal;
    }

    private void AssertWell(ModelStore store, int voters)
    {
        _world.Run(40);
        Assert.All((Machine[])[_one, _two, _three], machine => Assert.Equal(store, machine.Api));
        Assert.Equal($"{voters / 2} of them may fail", ServerReport.Of(_world.Status(_one)).Lines[^1]);
    }
}
