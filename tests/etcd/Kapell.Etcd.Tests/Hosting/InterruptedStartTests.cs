using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.DataDirectory;
using Kapell.Storage;
using Kapell.Storage.Checkpoints;
using Kapell.Storage.Wal;
using Xunit;

namespace Kapell.Etcd.Tests.Hosting;

public sealed class InterruptedStartTests
{
    private static readonly ReplicaSettings Settings = new() { DataDirectory = "/m", SegmentBytes = 8192 };

    [Fact]
    public void A_start_deletes_unfinished_checkpoints_and_no_other_file()
    {
        MemoryDisk disk = new(new Prng(1));
        Start(disk);
        disk.Overwrite(Path.Combine(Settings.CheckpointDirectory, CheckpointFile.NameOf(5) + ".tmp"), [1]);
        disk.Overwrite(Path.Combine(Settings.CheckpointDirectory, "notes.tmp"), [1]);
        Start(disk);
        Assert.Equal(["notes.tmp"], disk.List(Settings.CheckpointDirectory));
    }

    [Theory]
    [InlineData(CrashMode.LoseUnsynced)]
    [InlineData(CrashMode.KeepUnsynced)]
    [InlineData(CrashMode.Torn)]
    public void A_member_starts_after_a_power_cut_at_any_step_of_its_bootstrap(CrashMode mode)
    {
        for (int step = 0; ; step++)
        {
            int calls = 0;
            MemoryDisk disk = new(new Prng((ulong)step)) { Fails = (_, _) => calls++ >= step };
            if (Record.Exception(() => Start(disk)) is not { } failure)
            {
                return;
            }

            Assert.IsType<DiskFailedException>(failure);
            disk.Crash(mode);
            disk.Fails = null;
            Start(disk);
            Assert.False(Start(disk));
        }
    }

    [Fact]
    public void A_log_that_has_lost_its_records_is_not_taken_for_an_unused_one()
    {
        MemoryDisk disk = new(new Prng(1));
        Start(disk);
        string segment = Path.Combine(Settings.WalDirectory, Segment.NameOf(1));
        disk.Overwrite(segment, disk.Content(segment)[..Segment.HeadBytes]);
        Assert.True(ReplicaLoader.IsThere(disk, Settings));
    }

    /// <summary>Starts and stops a member as the command does; true if it was founded.</summary>
    private static bool Start(MemoryDisk disk)
    {
        Member[] founders = [.. Enumerable.Range(1, 3).Select(static id => new Member { ID = (ulong)id, Name = new string('m', 400) })];
        Founding? founding = ReplicaLoader.IsThere(disk, Settings) ? null : new Founding(7, 1, founders);
        LoadedReplica loaded = ReplicaLoader.Load(disk, Settings with { Founding = founding }, new Prng(1));
        Assert.Equal((7UL, 3UL), (loaded.Replica.ClusterId, loaded.Replica.Raft.LastIndex.Value));
        loaded.Log.Dispose();
        loaded.Replica.Dispose();
        return loaded.IsNew;
    }
}
