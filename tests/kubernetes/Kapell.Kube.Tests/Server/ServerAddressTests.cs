using System.Text;
using Kapell.Base;
using Kapell.Etcd.Client;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>The endpoints of the service <c>kubernetes</c> when several API servers serve one cluster.</summary>
public sealed class ServerAddressTests
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    [Fact]
    public async Task All_live_servers_are_endpoints()
    {
        MemoryEtcd store = new();
        await using TestServer first = await TestServer.StartAsync(store: store);
        Assert.Equal("192.0.2.1", await AddressesAsync(first));
        await using (TestServer second = await TestServer.StartAsync(static o => o with { AdvertiseAddress = "192.0.2.2" }, store))
        {
            Assert.Equal("192.0.2.1 192.0.2.2", await AddressesAsync(second));
            long before = store.Renewals;
            first.Time.Advance(TimeSpan.FromSeconds(30)); // the first server reconciles and keeps the second
            await first.Until(() => first.Get("/livez"), _ => Task.FromResult(store.Renewals > before));
            await store.TxnAsync(new EtcdTxn([], [new EtcdDelete("/registry/masterleases/192.0.2.1"u8.ToArray())], []), None);
            await first.Until(() => first.Get("/livez"),
                async _ => (await store.RangeAsync(new EtcdRange("/registry/masterleases/192.0.2.1"u8.ToArray()), None)).Count == 1);
            Assert.Equal("192.0.2.1 192.0.2.2", await AddressesAsync(first));
        }

        Assert.Equal("192.0.2.1", await AddressesAsync(first));
    }

    [Fact]
    public async Task Upstreams_servers_count_and_none_keeps_them_with_that_flag()
    {
        MemoryEtcd store = new();
        await store.TxnAsync(new EtcdTxn([],
            [new EtcdPut("/registry/masterleases/192.0.2.9"u8.ToArray(), Encoding.UTF8.GetBytes("k8s\0..."))], []), None);
        await using TestServer server = await TestServer.StartAsync(store: store);
        Assert.Equal("192.0.2.1 192.0.2.9", await AddressesAsync(server));

        await using TestServer silent = await TestServer.StartAsync(static o => o with { KeepsEndpoints = false });
        (await silent.Get("/api/v1/namespaces/default/endpoints/kubernetes")).Is(404);
        (await silent.Get("/api/v1/namespaces/default/services/kubernetes")).Is(200);
    }

    [Fact]
    public async Task An_only_server_is_the_endpoint_without_a_lease()
    {
        await using TestServer server = await TestServer.StartAsync(static o => o with { IsOnlyServer = true });
        Assert.Equal("192.0.2.1", await AddressesAsync(server));
        Assert.Equal(0, (await server.Store.RangeAsync(EtcdRange.Prefix("/registry/masterleases/"u8.ToArray()), None)).Count);
    }

    [Theory]
    [InlineData("--goaway-chance=0.5", "greater than 0.02")]
    [InlineData("--endpoint-reconciler-type=some", "invalid value \"some\"")]
    public void Invalid_values_are_refused(string flag, string why)
    {
        ApiServer.Server.ApiServerFlags flags = new();
        Assert.Contains(why, Assert.Throws<FlagException>(() =>
        {
            flags.Set.Parse(["--etcd-servers=http://127.0.0.1:1", flag]);
            flags.ToOptions();
        }).Message, StringComparison.Ordinal);
    }

    private static async Task<string> AddressesAsync(TestServer server)
    {
        string[] places = ["/api/v1/namespaces/default/endpoints/kubernetes",
            "/apis/discovery.k8s.io/v1/namespaces/default/endpointslices/kubernetes"];
        TestAnswer endpoints = (await server.Get(places[0])).Is(200), slice = (await server.Get(places[1])).Is(200);
        string one = string.Join(' ', endpoints.Json["subsets"]![0]!["addresses"]!.AsArray().Select(static a => (string?)a!["ip"]));
        Assert.Equal(one, string.Join(' ', slice.Json["endpoints"]!.AsArray().Select(static e => (string?)e!["addresses"]![0])));
        return one;
    }
}
