using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Server.Flags;
using Kapell.Etcd.Server.Services;
using Kapell.Mvcc;
using Kapell.Storage.Memory;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Etcd.Tests.Storage;

/// <summary>Tests the budget of a process in a cgroup of 512 MiB, and the decisions that follow from it.</summary>
public sealed class MemoryBudgetTests : IProcessMemory
{
    private const long Mega = 1 << 20;

    private readonly FakeTimeProvider _time = new();
    private long _live, _garbage, _collections;

    [Theory]
    [InlineData("0::/a/b", "a/memory.max", "1048576", 1)]
    [InlineData("0::/a/b", "a/b/memory.max", "max", 6)]
    [InlineData("0::/a/b", "c/memory.max", "1048576", 6)]
    [InlineData("0::/", "memory.max", "2097152", 2)]
    [InlineData("4:memory:/docker/1", "memory/memory.limit_in_bytes", "3145728", 3)]
    [InlineData("4:memory:/a", "memory/a/memory.limit_in_bytes", "9223372036854771712", 6)]
    public void The_limit_is_the_least_of_the_cgroups_and_the_machine(string membership, string file, string text, long mebibytes)
    {
        using TestFolder root = new();
        root.Write("proc/meminfo", "MemTotal:  4096 kB\nMemFree:  1 kB\nSwapTotal:  2048 kB\n");
        root.Write("proc/self/cgroup", $"1:cpu:/c\n{membership}\n");
        root.Write("sys/fs/cgroup/" + file, text + "\n");
        Assert.Equal(mebibytes * Mega, new ProcessMemory(root.Path).ReadLimit().Process);
    }

    [Fact]
    public void Garbage_takes_no_room_and_a_full_process_is_seldom_collected()
    {
        MemoryBudget budget = new(this);
        (long Room, long Collections) Measure(long live, long garbage)
        {
            (_live, _garbage) = (live, garbage);
            return (budget.MeasureRoom(32 * Mega, _time) / Mega, _collections);
        }

        Assert.Equal((184, 0), Measure(100, 100));
        Assert.Equal((284, 1), Measure(100, 290));
        Assert.Equal((284, 1), Measure(100, 290));
        Assert.Equal((-6, 2), Measure(390, 40));
        Assert.Equal((-6, 2), Measure(200, 200));
        _time.Advance(TimeSpan.FromSeconds(10));
        Assert.Equal((184, 3), Measure(200, 200));
    }

    [Fact]
    public void Garbage_in_the_headroom_is_collected_without_any_write()
    {
        (_live, _garbage) = (300, 150);
        using GarbageWatch watch = new(new MemoryBudget(this), _time);
        Wait.Until(() =>
        {
            GC.Collect(0);
            return Volatile.Read(ref _garbage) == 0;
        });
        Assert.Equal(1, _collections);
    }

    [Theory]
    [InlineData("--quota-backend-bytes=0", true)]
    [InlineData("--quota-backend-bytes=-1", true)]
    [InlineData("--quota-backend-bytes=67108864", false)] // a hosted cluster's
    [InlineData("--quota-follows-memory=false", false)]
    public void Only_a_quota_that_may_not_fit_follows_the_memory(string flag, bool follows)
    {
        EtcdFlags flags = new();
        flags.Parse([flag], static _ => null, null);
        Assert.Equal(follows, (flags.ToOptions() with { Memory = new MemoryBudget(this) }).GuardsMemory);
    }

    [Fact]
    public void A_full_memory_compacts_first_and_then_refuses_only_growth()
    {
        using MvccStore store = new();
        for (int i = 0; i < 20; i++)
        {
            store.BeginWrite();
            store.Put("old"u8, new byte[100_000], 0);
            store.EndWrite();
        }

        QuotaPolicy policy = new(2048 * Mega, [ByteString.CopyFromUtf8("lease/")]) { Memory = (-Mega, Mega) };
        QuotaVerdict Put(string key, int bytes) => policy.Judge(
            store, new PutRequest { Key = ByteString.CopyFromUtf8(key), Value = ByteString.CopyFrom(new byte[bytes]) }, bytes, out _);

        Assert.False(policy.TryAdmitUnmeasured(store.LiveBytes, 10, out _));
        Assert.Equal(QuotaVerdict.Wait, Put("new", 10));
        Assert.Equal(QuotaVerdict.Admit, Put("lease/a", 500));
        Assert.Null(policy.TakeCompaction(store, 0));
        store.Compact(policy.TakeCompaction(store, QuotaPolicy.KeptMilliseconds)!.Value);
        store.Maintain(100);

        Assert.Equal(QuotaVerdict.RefuseForMemory, Put("new", 10));
        Assert.Equal(QuotaVerdict.RefuseForMemory, Put("old", 200_000));
        Assert.Equal(QuotaVerdict.Admit, Put("old", 100_100));
        policy.Memory = (Mega, Mega);
        Assert.Equal(QuotaVerdict.Admit, Put("new", 100_000));
        Assert.Equal(QuotaVerdict.Wait, Put("next", 300_000));
    }

    MemorySize IProcessMemory.ReadLimit() => new(512 * Mega, 384 * Mega);

    MemorySize IProcessMemory.ReadUse() => new((_live + _garbage) * Mega, _garbage * Mega);

    void IProcessMemory.Collect()
    {
        _time.Advance(TimeSpan.FromMilliseconds(50));
        _collections++;
        Volatile.Write(ref _garbage, 0);
    }
}
