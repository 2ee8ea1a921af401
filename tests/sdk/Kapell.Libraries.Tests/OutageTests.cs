using Kapell.Client;
using Kapell.Etcd.Client;
using Kapell.Etcd.Extensions;
using Kapell.Testing;
using Kapell.TestKit;
using Microsoft.Extensions.Configuration;
using Xunit;

namespace Kapell.Libraries.Tests;

public sealed class OutageTests : StoreTest
{
    [Theory]
    [InlineData(0)] // the new store has a lower revision
    [InlineData(20)] // and a higher one
    public async Task Cache_configuration_and_lock_notice_a_replaced_store(int writes)
    {
        await using TestStore other = await TestStore.StartAsync(Late);
        await other.Client.PutAsync("c/new", "v", Late);
        for (int i = 0; i < writes; i++)
        {
            await other.Client.PutAsync("d", "v", Late);
        }

        await Etcd.PutAsync("c/old", "1", Late);
        await Etcd.PutAsync("c/old", "2", Late);
        using Forwarder address = new(new Uri(Store.Endpoint).Port);
        await using EtcdClient client = new(EtcdClientOptions.Parse(address.Url), TimeProvider.System);
        await using EtcdCache cache = await EtcdCache.StartAsync(client, "c/", Late);
        await using EtcdLock held = await EtcdLock.AcquireAsync(client, "lock", Hour, Late);
        using ConfigurationRoot configuration = (ConfigurationRoot)new ConfigurationBuilder().AddEtcd(address.Url, "c/").Build();

        address.SwitchTo(new Uri(other.Endpoint).Port);
        Assert.Equal(["c/new"], (await cache.WaitUntilAsync(static s => s.Entries.ContainsKey("c/new"), Late)).Entries.Keys);
        await Wait.UntilAsync(() => configuration["new"] == "v" && held.Lost.IsCancellationRequested);
        Assert.Null(configuration["old"]);
    }

    [Fact]
    public async Task A_cache_follows_on_at_whatever_moment_its_connection_breaks()
    {
        using Forwarder address = new(new Uri(Store.Endpoint).Port);
        for (int round = 0; round < 40; round++)
        {
            await using EtcdClient client = new(EtcdClientOptions.Parse(address.Url), TimeProvider.System);
            await using EtcdCache cache = await EtcdCache.StartAsync(client, "b/", Late);
            Thread.SpinWait(round * 100); // the watch is starting
            address.SwitchTo(new Uri(Store.Endpoint).Port);
            long written = await Etcd.PutAsync("b/k", "v", Late);
            await cache.WaitUntilAsync(s => s.Revision >= written, Late);
        }
    }

    [Fact]
    public async Task A_store_that_is_replaced_between_a_list_and_its_watch_is_noticed()
    {
        // The stores differ in nothing but one value.
        await using TestStore other = await TestStore.StartAsync(Late);
        await other.Client.PutAsync("e/1", "new", Late);
        await Etcd.PutAsync("e/1", "old", Late);
        await other.Client.PutAsync("e/2", "second", Late);
        await Etcd.PutAsync("e/2", "second", Late);
        using Forwarder address = new(new Uri(Store.Endpoint).Port);
        await using EtcdClient client = new(EtcdClientOptions.Parse(address.Url), TimeProvider.System);

        // The enumerator has listed after its first step, and starts its watch with the second.
        await using IAsyncEnumerator<string?> leaders = new EtcdElection(client, "e").ObserveAsync(Late).GetAsyncEnumerator(Late);
        Assert.True(await leaders.MoveNextAsync());
        Assert.Equal("old", leaders.Current);
        address.SwitchTo(new Uri(other.Endpoint).Port);
        await client.GetPrefixAsync("e/", Late); // reconnects, so that the watch does not fail on the old connection
        Assert.True(await leaders.MoveNextAsync());
        Assert.Equal("new", leaders.Current);
    }

    [Theory]
    [InlineData("WaitForReady=false")]
    [InlineData("CallTimeout=5s")]
    public async Task An_outage_names_each_endpoint_its_cause_and_the_attempts(string setting)
    {
        await using TestStore other = await TestStore.StartAsync(Late);
        await Task.WhenAll(Store.StopAsync(), other.StopAsync());
        using EtcdClient client = new(EtcdClientOptions.Parse($"{Store.Endpoint},{other.Endpoint};{setting}"), TimeProvider.System);
        EtcdException failure = await Assert.ThrowsAsync<EtcdException>(() => client.PutAsync("k", "v", Late));
        Assert.Matches($@"after \d+ attempts in [\d.]+ s: {Store.Endpoint}: Connection refused; {other.Endpoint}: Connection refused$",
            failure.Message);
    }

    [Fact]
    public async Task A_failed_TLS_handshake_names_the_API_server_and_the_cause()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(new() { ApiServerOnly = true }, Late);
        using KubeClient client = new(new RestConfig { Server = cluster.Server }, TimeProvider.System);
        HttpRequestException failure = await Assert.ThrowsAsync<HttpRequestException>(() => client.GetPathAsync("/version", Late));
        Assert.Matches($"API server at {cluster.Server} failed: .*certificate", failure.Message);
    }

    [Fact]
    public async Task A_failed_start_names_no_deleted_folder()
    {
        TestClusterException failure = await Assert.ThrowsAsync<TestClusterException>(
            () => TestCluster.StartAsync(new() { AdmissionPlugins = ["NoSuchPlugin"], LogFolder = "" }, Late));
        Assert.Contains("NoSuchPlugin", failure.Message);
        Assert.DoesNotMatch(@"kapell-test-\w+/logs", failure.Message);
    }

    [Fact]
    public async Task A_test_cluster_has_no_leader_lease_to_lose()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(Late);
        await cluster.CreateNamespaceAsync(Late); // waits for a controller
        KubeList leases = await cluster.CreateClient().ListAsync(Resources.Leases, "kube-system", Late);
        Assert.DoesNotContain(leases.Items, static l => l.Name is "kube-controller-manager" or "kube-scheduler");
    }
}
