using Kapell.Etcd.Client;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Libraries.Tests;

public sealed class CacheTests : StoreTest
{
    [Fact]
    public async Task The_cache_reads_all_pages_and_applies_transactions_atomically()
    {
        foreach (int[] hundred in Enumerable.Range(0, 2100).Chunk(100))
        {
            await Etcd.If().Then(hundred.Select(static i => new EtcdKey($"c/{i}").Put("v"))).CommitAsync();
        }

        await Etcd.PutAsync("d", "outside");
        EtcdCache cache = await EtcdCache.StartAsync(Etcd, "c/", Late);
        EtcdSnapshot before = cache.Current;
        EtcdTxnResult changed = await Etcd.If().Then(new EtcdKey("c/0").Delete(), new EtcdKey("c/1").Put("w")).CommitAsync();
        EtcdSnapshot after = await cache.WaitUntilAsync(static s => !s.Entries.ContainsKey("c/0"), Late);
        Assert.Equal((2100, 2099, "w", changed.Revision),
            (before.Entries.Count, after.Entries.Count, after.Entries["c/1"].ValueText(), after.Revision));
        await cache.DisposeAsync();
        Assert.Throws<ObjectDisposedException>(() => cache.Current);
    }

    [Fact]
    public async Task The_cache_catches_up_across_a_compaction()
    {
        FakeTimeProvider time = new();
        await using EtcdClient client = Connect("CallTimeout=24h", time);
        await Etcd.PutAsync("c/old", "v");
        await using EtcdCache cache = await EtcdCache.StartAsync(client, "c/", Late);
        await Etcd.PutAsync("c/watched", "v");
        await cache.WaitUntilAsync(static s => s.Entries.Count == 2, Late);

        // The watch waits on the test's clock before it reconnects, and so misses these changes.
        await Store.RestartAsync(Late);
        await using EtcdClient writer = Connect();
        await writer.DeletePrefixAsync("c/");
        await writer.PutAsync("c/new", "v");
        await writer.CompactAsync(await writer.PutAsync("d", "v"), Late);
        Assert.Equal(["c/old", "c/watched"], cache.Current.Entries.Keys);
        await Wait.UntilAsync(() =>
        {
            time.Advance(TimeSpan.FromSeconds(1));
            return cache.Current.Entries.ContainsKey("c/new");
        });
        Assert.Equal(["c/new"], cache.Current.Entries.Keys);
    }

    [Fact]
    public async Task A_cache_does_not_start_without_its_store()
    {
        await Store.StopAsync();
        await using EtcdClient client = Connect("WaitForReady=false");
        await Assert.ThrowsAsync<EtcdException>(() => EtcdCache.StartAsync(client, "c/", Late));
    }
}
