using System.Text;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

/// <summary>Tests the decisions of restore, recover and remove. tests/system/bad-days runs the commands.</summary>
public sealed class DisasterRuleTests
{
    private static readonly EtcdStatus Led = new(1, 2, 1, 1, 1, 1), Leaderless = Led with { Leader = 0 };

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Servers_follow_a_recovery_of_their_own_store_but_never_a_restore(bool hasLeader)
    {
        ClusterEpoch own = ClusterEpoch.First, recovered = own.Recovered("a"), restored = own.Restored("b");
        Assert.Equal(recovered, own.Successor([("s", recovered), ("t", restored.Recovered("c"))], hasLeader)?.Epoch);
        Assert.Null(own.Successor([("s", restored)], hasLeader));
        Assert.Null(recovered.Successor([("s", restored.Recovered("c"))], hasLeader));
        Assert.NotNull(restored.Successor([("s", ClusterEpoch.Parse(restored.Recovered("c").ToString()))], hasLeader));
        Assert.True(own.IsApartFrom(restored) && restored.IsApartFrom(own) && !recovered.IsApartFrom(own));
    }

    [Theory]
    [InlineData("kapell.io/local-path", "restored", false, true)]
    [InlineData("kapell.io/local-path", "elsewhere", false, false)]
    [InlineData("kapell.io/local-path", "elsewhere", true, true)]
    [InlineData("another", "restored", true, false)]
    public void A_restore_points_its_own_volumes_at_the_new_folder(string provisioner, string name, bool isCopy, bool isMoved)
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("kapell-volumes-");
        folder.CreateSubdirectory("restored");
        byte[]? moved = new VolumeRelocation(folder.FullName, isCopy).Move(Encoding.UTF8.GetBytes($$"""
            {"metadata":{"name":"{{name}}","annotations":{"pv.kubernetes.io/provisioned-by":"{{provisioner}}"} },
             "spec":{"local":{"path":"/old/volumes/{{name}}"} } }
            """));
        folder.Delete(recursive: true);
        Assert.Equal(isMoved, Encoding.UTF8.GetString(moved ?? []).Contains(Path.Combine(folder.FullName, name), StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_cluster_does_not_start_on_an_unfinished_restore()
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("kapell-unfinished-");
        ClusterLayout layout = new(folder.FullName);
        ClusterOptions options = ClusterOptions.OnLoopback(layout.DataDir, "one");
        await File.WriteAllTextAsync(layout.UnfinishedRestore, "", TestContext.Current.CancellationToken);
        UpException refusal = await Assert.ThrowsAsync<UpException>(() => new ServerIdentity(layout, options, TimeProvider.System)
            .PrepareAsync(new ComponentPlan(options, layout, options.NodeIp, "", ""), TestContext.Current.CancellationToken));
        folder.Delete(recursive: true);
        Assert.EndsWith("has not finished", refusal.Why, StringComparison.Ordinal);
    }

    [Fact]
    public void A_server_whose_store_was_moved_away_joins_anew_without_its_epoch()
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("kapell-rejoin-");
        ClusterLayout layout = new(folder.FullName);
        Directory.CreateDirectory(layout.Conf);
        Directory.CreateDirectory(layout.Etcd);
        new EpochFile(layout).Write(ClusterEpoch.First.Restored("a"));
        File.WriteAllText(layout.ConfFile(MemberFiles.SeedName), "a=https://a");
        File.WriteAllText(layout.ConfFile(StartMarks.FileName), "mark");
        ServerJoin.ForgetStore(layout);
        Assert.True(ServerJoin.IsDone(layout) && !ServerJoin.HasLostStore(layout));

        Directory.Delete(layout.Etcd);
        Assert.True(ServerJoin.HasLostStore(layout));
        ServerJoin.ForgetStore(layout);
        Assert.Equal((ClusterEpoch.First, false), (new EpochFile(layout).Read(), ServerJoin.IsDone(layout)));
        folder.Delete(recursive: true);
    }

    [Fact]
    public void An_epoch_of_an_older_release_may_be_a_restore_so_a_side_with_a_leader_keeps_its_store()
    {
        (string, ClusterEpoch?)[] others = [("s", ClusterEpoch.Parse("2 1a2b3c4d"))];
        Assert.Null(ClusterEpoch.First.Successor(others, hasLeader: true));
        Assert.NotNull(ClusterEpoch.First.Successor(others, hasLeader: false));
    }

    [Fact]
    public void A_restore_is_refused_while_a_server_of_the_backup_answers()
    {
        Assert.Null(RestoreGuard.RefusalOf([("one", null), ("two", null)], ""));
        Assert.Contains("kapell invite --control-plane on two", RestoreGuard.RefusalOf([("one", null), ("two", Led)], "")?.Message,
            StringComparison.Ordinal);
        Assert.Contains("kapell recover on two", RestoreGuard.RefusalOf([("one", null), ("two", Leaderless)], "")?.Message,
            StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("", "", "none")]
    [InlineData("two,three", "", "three,two")]
    [InlineData("two", "three", "three")]
    public void A_recovery_always_needs_the_names_of_the_servers_that_it_gives_up(string answering, string silent, string lost)
    {
        static string[] Names(string list) => list.Split(',', StringSplitOptions.RemoveEmptyEntries);
        RecoveryChoice choice =
            RecoveryChoice.Of([.. Names(answering).Select(static n => (n, true)), .. Names(silent).Select(static n => (n, false))]);
        Assert.False(choice.IsConfirmedBy([]));
        Assert.False(choice.IsConfirmedBy(["other"]));
        Assert.True(choice.IsConfirmedBy(Names(lost)));
    }

    [Fact]
    public void A_server_holds_the_keys_until_it_is_removed_after_its_last_start()
    {
        const string Mark = "1a2b3c4d at 192.0.2.1, 2026-01-02 03:04:05Z";
        Assert.Equal(["again", "lost"], KeyHolders.Of(
            new Dictionary<string, string> { ["lost"] = Mark, ["removed"] = Mark, ["again"] = Mark },
            new Dictionary<string, string> { ["removed"] = "2026-01-02T03:04:06Z", ["again"] = "2026-01-02T03:04:04Z" }));
    }

    [Theory]
    [InlineData("three", true)]
    [InlineData("two", false)]
    [InlineData("worker", true)]
    public void A_removal_must_leave_a_living_majority(string name, bool isAllowed)
    {
        ServerReport servers = new([new("one", true, true, true), new("two", true, true, false), new("three", true, false, false)]);
        Assert.Equal(isAllowed, servers.WhyNotRemove(name) is null);
    }
}
