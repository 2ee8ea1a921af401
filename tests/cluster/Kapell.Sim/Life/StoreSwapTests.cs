using Kapell.Lifecycle;
using Xunit;

namespace Kapell.Sim.Life;

/// <summary>A store on a disk of its own, which the simulated machines do not have.</summary>
public sealed class StoreSwapTests
{
    private static readonly Facts OnMount = new()
    {
        Name = "m1",
        DataDir = "/data",
        StorePlace = StorePlace.MountPoint,
        Folders = [Facts.StoreFolder, Facts.MemberFolder],
    };

    [Fact]
    public void A_former_store_is_set_aside_inside_its_mount_point()
    {
        PendingWork pending = new(PendingKind.SetAside, Aside: StoreSwap.AsideNameForJoin(OnMount, "etcd.damaged-1"));
        Facts facts = OnMount with { Record = new MachineRecord { Pending = pending } };

        RenameStore rename = Assert.IsType<RenameStore>(StoreSwap.Next(facts));

        Assert.Equal(("etcd/member", "etcd/etcd.damaged-1"), (rename.From, rename.To));
        Assert.Null(Assert.IsType<SaveRecord>(StoreSwap.Next(facts with { Folders = [Facts.StoreFolder, rename.To] })).Record.Pending);
    }

    [Theory]
    [InlineData(true, true, "umount /data/etcd && rmdir /data/etcd && kapell restore --at now")]
    [InlineData(true, false, "mv /data/etcd /data/etcd.damaged && kapell restore --at now")]
    [InlineData(false, false, "with a backup from elsewhere")]
    public void A_lone_damaged_store_is_moved_only_for_a_backup(bool hasBackup, bool isMounted, string next)
    {
        Facts facts = OnMount with
        {
            Member = MemberState.Damaged,
            Record = new MachineRecord { Former = [new("https://m1:2379", "m1"), new("https://lost:2379", "lost")] },
            CanRestoreDamaged = hasBackup,
            StorePlace = isMounted ? StorePlace.MountPoint : StorePlace.Folder,
        };

        Refuse refusal = Assert.IsType<Refuse>(new ServerLife(machineMark: null, TimeSpan.FromMinutes(1)).Next(facts));

        Assert.StartsWith(next, refusal.Next, StringComparison.Ordinal);
    }

    [Fact]
    public void A_store_whose_log_was_cut_starts_only_after_its_recovery()
    {
        Facts facts = OnMount with { Member = MemberState.Stopped, IsLogCut = true, Record = new MachineRecord { HasRun = true } };

        Refuse refusal = Assert.IsType<Refuse>(new ServerLife(machineMark: null, TimeSpan.FromMinutes(1)).Next(facts));

        Assert.StartsWith("kapell recover --lost=writes --data-dir /data;", refusal.Next, StringComparison.Ordinal);
    }

    [Fact]
    public void A_recovery_remembers_a_server_that_has_joined_since_the_record_was_saved()
    {
        KnownServer[] servers = [new("https://m1:2379", "m1"), new("https://m2:2379", "m2")];
        MemberAnswer own = new(servers[0].Url, "m1", Store: 1, Id: 1)
        {
            Notes = new Dictionary<string, StoreNote>(),
            Members = [new(1, "m1", false, "", "https://127.0.0.1:40000"), new(2, "m2", false, "", servers[1].Url)],
        };
        Facts facts = OnMount with
        {
            StorePlace = StorePlace.Folder,
            Record = new MachineRecord { Servers = [servers[0]] },
            Content = new StoreContent(own, LastWrite: null),
        };
        Recovery recovery = new(["m2"]);
        while (recovery.Next(facts) is HostStep step)
        {
            recovery.Completed(step);
        }

        Assert.Equal(servers, Assert.IsType<SaveRecord>(recovery.Next(facts)).Record.Former);
    }

    [Fact]
    public void A_recovery_onto_a_mount_point_is_refused_before_its_first_change() =>
        Assert.Contains("is a mount point", Assert.IsType<Refuse>(new Recovery([]).Next(OnMount)).Why, StringComparison.Ordinal);
}
