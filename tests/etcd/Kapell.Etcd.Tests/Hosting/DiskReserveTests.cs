using Kapell.Base;
using Kapell.Etcd.Replica.Host;
using Kapell.Storage;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Etcd.Tests.Hosting;

/// <summary>A member reserves disk space and releases it when the disk fills up.</summary>
public sealed class DiskReserveTests
{
    private const long MiB = 1 << 20;
    private const string Directory = "/data";

    [Fact]
    public void A_full_disk_releases_the_reserve_and_the_write_succeeds()
    {
        MemoryDisk disk = new(new Prng(1)) { CapacityBytes = 400 * MiB };
        DiskReserve reserve = new(disk, Directory, TimeProvider.System, NullLogger.Instance);
        ReservingDisk reserving = new(disk, reserve.GiveUp);
        reserve.Look(live: MiB);
        Assert.Equal(208 * MiB, disk.FreeBytes(Directory)); // reserved: 128 MiB for the log, 64 MiB for a checkpoint
        Assert.False(reserve.IsFull);

        using IDiskFile file = reserving.Open(Directory + "/log", DiskOpen.Create);
        file.SetLength(300 * MiB);
        Assert.True(reserve.IsFull);
        Assert.Throws<DiskFullException>(() => file.SetLength(500 * MiB)); // the reserve is already released
    }

    [Fact]
    public void A_write_is_repeated_if_another_thread_releases_the_reserve_first()
    {
        MemoryDisk disk = new(new Prng(1)) { CapacityBytes = 400 * MiB };
        DiskReserve reserve = new(disk, Directory, TimeProvider.System, NullLogger.Instance);
        reserve.Look(live: MiB);
        disk.CapacityBytes = 192 * MiB;
        ReservingDisk overtaken = new(disk, () =>
        {
            Assert.True(reserve.GiveUp()); // the other thread, whose write has failed too
            return reserve.GiveUp();
        });

        using IDiskFile file = overtaken.Open(Directory + "/log", DiskOpen.Create);
        file.Write(0, [1]);
        Assert.Equal(1, file.Length);
    }

    [Fact]
    public void The_reserve_is_released_before_a_write_fails_and_restored_when_space_returns()
    {
        MemoryDisk disk = new(new Prng(1)) { CapacityBytes = 500 * MiB };
        DiskReserve reserve = new(disk, Directory, TimeProvider.System, NullLogger.Instance);
        reserve.Look(live: MiB);
        using (IDiskFile other = disk.Open("/other", DiskOpen.Create))
        {
            other.SetLength(250 * MiB); // another program fills the disk up to the last 58 MiB
        }

        reserve.Look(live: MiB);
        Assert.True(reserve.IsFull);
        Assert.Equal(250 * MiB, disk.FreeBytes(Directory));
        reserve.Look(live: MiB);
        Assert.True(reserve.IsFull); // there is room for the reserve, but for little else

        disk.Delete("/other");
        reserve.Look(live: MiB);
        Assert.False(reserve.IsFull);
        Assert.Equal(308 * MiB, disk.FreeBytes(Directory));

        // The reserve survives a restart.
        Assert.True(new DiskReserve(disk, Directory, TimeProvider.System, NullLogger.Instance).GiveUp());
        Assert.Equal(500 * MiB, disk.FreeBytes(Directory));
    }

    [Fact]
    public void A_disk_too_small_for_a_reserve_is_used_to_its_end_and_again_once_space_is_free()
    {
        MemoryDisk disk = new(new Prng(1)) { CapacityBytes = 48 * MiB };
        DiskReserve reserve = new(disk, Directory, TimeProvider.System, NullLogger.Instance);
        reserve.Look(live: MiB);
        Assert.False(reserve.IsFull);
        using IDiskFile other = disk.Open("/other", DiskOpen.Create);
        other.SetLength(48 * MiB);
        reserve.GiveUp();
        reserve.Look(live: MiB);
        Assert.True(reserve.IsFull);
        other.SetLength(0);
        reserve.Look(live: MiB);
        Assert.False(reserve.IsFull);
    }

    [Fact]
    public void A_restart_on_a_full_disk_detects_the_released_reserve()
    {
        MemoryDisk disk = new(new Prng(1)) { CapacityBytes = 400 * MiB };
        DiskReserve before = new(disk, Directory, TimeProvider.System, NullLogger.Instance);
        before.Look(live: MiB);
        Assert.True(before.GiveUp());
        Assert.True(new DiskReserve(disk, Directory, TimeProvider.System, NullLogger.Instance).IsFull);
    }
}
