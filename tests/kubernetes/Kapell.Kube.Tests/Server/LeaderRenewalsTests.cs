using System.Text.Json.Nodes;
using Kapell.Etcd.Client;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests which renewals are stored for a scheduler that has led alone for ten minutes.</summary>
public sealed class LeaderRenewalsTests : IAsyncLifetime
{
    private const string Leases = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases", Lease = Leases + "/kube-scheduler";

    private TestServer _server = null!;
    private JsonObject _lease = [];

    private int Duration => (int)_lease["spec"]!["leaseDurationSeconds"]!;

    public async ValueTask InitializeAsync()
    {
        _server = await TestServer.StartAsync(static o => o with { CoalescesLeaderRenewals = true });
        _lease = (await _server.Post(Leases, """{"metadata":{"name":"kube-scheduler"},"spec":{"holderIdentity":"a"}}""")).Is(201).Json;
        Assert.Equal(3, await CountWritesAsync(renewals: 3));
        _server.Time.Advance(TimeSpan.FromMinutes(10));
        Assert.Equal(1, await CountWritesAsync(renewals: 3));
    }

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    [Fact]
    public async Task A_lone_leader_is_stored_every_26_seconds_with_a_duration_that_covers_them()
    {
        Assert.Equal(3, await CountWritesAsync(renewals: 39));
        Assert.Equal(40, Duration);
    }

    [Theory]
    [InlineData("")]
    [InlineData("?resourceVersion=0")]
    public async Task A_candidate_sees_every_renewal_after_its_first_read(string query)
    {
        (await _server.Get(Lease + query)).Is(200);
        Assert.Equal(20, await CountWritesAsync(renewals: 20));
        Assert.Equal(15, Duration);
    }

    [Fact]
    public async Task Every_renewal_is_stored_beside_another_API_server()
    {
        EtcdPut other = new("/registry/masterleases/192.0.2.9"u8.ToArray(), "{}"u8.ToArray());
        await _server.Store.TxnAsync(new EtcdTxn([], [other], []), TestContext.Current.CancellationToken);
        Assert.Equal(1, await CountWritesAsync(renewals: 1));
        _server.Time.Advance(TimeSpan.FromMinutes(10));
        Assert.Equal(5, await CountWritesAsync(renewals: 5));
        Assert.Equal(15, Duration);
    }

    [Fact]
    public async Task A_new_holder_is_stored_and_the_former_one_gets_a_conflict()
    {
        string former = _lease.ToJsonString();
        _lease["spec"]!["holderIdentity"] = "b";
        Assert.Equal(1, await CountWritesAsync(renewals: 1));
        (await _server.Send("PUT", Lease, former)).Is(409);
    }

    private async Task<int> CountWritesAsync(int renewals)
    {
        int writes = 0;
        for (int i = 0; i < renewals; i++)
        {
            _server.Time.Advance(TimeSpan.FromSeconds(2));
            string now = $"{_server.Time.GetUtcNow():s}.000000Z";
            (_lease["spec"]!["renewTime"], _lease["spec"]!["leaseDurationSeconds"]) = (now, 15);
            _lease = (await _server.Send("PUT", Lease, _lease.ToJsonString())).Is(200).Json;
            writes += (string?)_lease["spec"]!["renewTime"] == now ? 1 : 0;
        }

        return writes;
    }
}
