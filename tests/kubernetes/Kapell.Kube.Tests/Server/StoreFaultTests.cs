using System.Net;
using System.Text;
using Kapell.ApiServer.Storage;
using Kapell.Cluster;
using Kapell.Etcd.Client;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests that the API server follows its store, says that it does not, or ends.</summary>
public sealed class StoreFaultTests
{
    [Fact]
    public async Task A_cache_loop_that_runs_out_of_memory_ends_the_server()
    {
        TestServer server = await TestServer.StartAsync();
        server.Store.Before = static _ => throw new InsufficientMemoryException();
        server.Store.Restart();
        await Wait.UntilAsync(() =>
        {
            server.Time.Advance(TimeSpan.FromMilliseconds(100));
            return server.Running.IsCompleted;
        });
        await Assert.ThrowsAsync<InsufficientMemoryException>(async () => await server.DisposeAsync());
    }

    [Fact]
    public async Task Caches_that_stand_still_behind_the_store_fail_the_health_checks()
    {
        await using TestServer server = await TestServer.StartAsync();
        server.Store.WatchLag = Timeout.InfiniteTimeSpan;
        (await server.Post("/api/v1/namespaces", """{"metadata":{"name":"unseen"}}""")).Is(201);
        (await server.Get("/livez")).Is(200);
        TestAnswer answer = await Wait.ForAsync(() =>
        {
            server.Time.Advance(TimeSpan.FromSeconds(31));
            return server.Get("/livez");
        }, static a => a.Code == 500);
        Assert.Contains("[-]watch-cache", answer.Text, StringComparison.Ordinal);
        Assert.Contains("[-]watch-cache", (await server.Get("/readyz")).Text, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(16)]
    public async Task Reads_work_on_a_store_that_allows_few_operations_in_a_transaction(int limit)
    {
        MemoryEtcd store = new() { OperationsMax = limit };
        ReadBatcher batcher = new(store, new FakeTimeProvider());
        List<Task<EtcdRangeResult>> reads = [];
        Task<EtcdRangeResult> Read(int key) => batcher.ReadAsync(new EtcdRange(Encoding.UTF8.GetBytes($"{key}")), default);
        store.Before = _ =>
        {
            store.Before = null;
            reads.AddRange(Enumerable.Range(1, 100).Select(Read)); // while the first read is under way
        };
        await Read(0);
        Assert.Equal(100, (await Task.WhenAll(reads)).Count(static result => result.Revision == 1));
    }

    [Fact]
    public async Task Only_a_server_whose_caches_stand_still_is_restarted()
    {
        await using TestServer server = await TestServer.StartAsync();
        CacheWatchdog watchdog = new();
        async Task<bool> RestartsAsync()
        {
            server.Time.Advance(CacheWatchdog.Every);
            return watchdog.NeedsRestart((HttpStatusCode)(await server.Get(CacheWatchdog.Probe)).Code);
        }

        Assert.False(await RestartsAsync() || await RestartsAsync() || await RestartsAsync());
        server.Store.WatchLag = Timeout.InfiniteTimeSpan;
        (await server.Post("/api/v1/namespaces", """{"metadata":{"name":"unseen"}}""")).Is(201);
        await Wait.UntilAsync(RestartsAsync);
    }
}
