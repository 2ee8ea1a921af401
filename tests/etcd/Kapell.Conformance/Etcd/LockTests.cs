using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Protocol.Elections;
using Kapell.Etcd.Protocol.Locks;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Conformance.Etcd;

/// <summary>Tests the <c>Lock</c> and <c>Election</c> services.</summary>
public sealed class LockTests(StorePair stores)
{
    private static CancellationToken Cancellation => TestContext.Current.CancellationToken;

    [Theory]
    [MemberData(nameof(StorePair.All), MemberType = typeof(StorePair))]
    public async Task A_lock_has_one_holder_and_passes_to_the_next_waiter(StoreKind kind)
    {
        StoreClient store = await stores.ClientAsync(kind);
        long one = (await store.GrantAsync(0, 60)).ID;
        long two = (await store.GrantAsync(0, 60)).ID;
        LockResponse first = await LockAsync(store, one);
        Assert.Equal($"lock/{one:x}", store.Short(first.Key));
        Assert.Equal(await store.RevisionAsync(), first.Header.Revision);
        Assert.Equal(first.Key, (await LockAsync(store, one)).Key);
        Task<LockResponse> waiting = LockAsync(store, two);
        await UntilAsync(store, keys: 2);
        Assert.False(waiting.IsCompleted);
        await store.Locks.UnlockAsync(new UnlockRequest { Key = first.Key }, cancellationToken: Cancellation);
        LockResponse second = await waiting;
        Assert.Equal($"lock/{two:x}", store.Short(second.Key));
        await store.Leases.LeaseRevokeAsync(new LeaseRevokeRequest { ID = two }, cancellationToken: Cancellation);
        Assert.Empty((await store.RangeAsync(store.All())).Kvs);
    }

    [Theory]
    [MemberData(nameof(StorePair.All), MemberType = typeof(StorePair))]
    public async Task A_cancelled_waiter_removes_its_key(StoreKind kind)
    {
        StoreClient store = await stores.ClientAsync(kind);
        long one = (await store.GrantAsync(0, 60)).ID;
        long two = (await store.GrantAsync(0, 60)).ID;
        await LockAsync(store, one);
        using CancellationTokenSource leaving = CancellationTokenSource.CreateLinkedTokenSource(Cancellation);
        Task<LockResponse> waiting = LockAsync(store, two, leaving.Token);
        await UntilAsync(store, keys: 2);
        await leaving.CancelAsync();
        Assert.Equal(StatusCode.Cancelled, (await Assert.ThrowsAsync<RpcException>(() => waiting)).StatusCode);
        await UntilAsync(store, keys: 1);
    }

    [Theory]
    [MemberData(nameof(StorePair.All), MemberType = typeof(StorePair))]
    public async Task A_lock_without_a_lease_gets_one_and_an_unknown_lease_is_refused(StoreKind kind)
    {
        StoreClient store = await stores.ClientAsync(kind);
        LockResponse held = await LockAsync(store, 0);
        KeyValue key = Assert.Single((await store.RangeAsync(store.All())).Kvs);
        Assert.Equal(held.Key, key.Key);
        LeaseTimeToLiveResponse times = await store.Leases.LeaseTimeToLiveAsync(
            new LeaseTimeToLiveRequest { ID = key.Lease }, cancellationToken: Cancellation);
        Assert.Equal(60, times.GrantedTTL);
        Assert.Equal("Unknown: etcdserver: requested lease not found", await StoreClient.RefusalAsync(() => LockAsync(store, 0x4711)));
    }

    [Theory]
    [MemberData(nameof(StorePair.All), MemberType = typeof(StorePair))]
    public async Task An_election_has_one_leader_that_can_proclaim_and_resign(StoreKind kind)
    {
        StoreClient store = await stores.ClientAsync(kind);
        LeaderRequest ask = new() { Name = store.Key("vote") };
        Assert.Equal("Unknown: election: no leader",
            await StoreClient.RefusalAsync(store.Elections.LeaderAsync(ask, cancellationToken: Cancellation)));
        using AsyncServerStreamingCall<LeaderResponse> observed = store.Elections.Observe(ask, cancellationToken: Cancellation);
        CampaignResponse won = await CampaignAsync(store, "one");
        Assert.Equal((won.Header.Revision, store.Key("vote")), (won.Leader.Rev, won.Leader.Name));

        // Observe starts with the value that is current when the server begins the call, so wait for that value before changing it.
        Assert.True(await observed.ResponseStream.MoveNext(Cancellation));
        List<string> seen = [observed.ResponseStream.Current.Kv.Value.ToStringUtf8()];
        Task<CampaignResponse> next = CampaignAsync(store, "two");
        await UntilAsync(store, keys: 2);
        Assert.Equal("one", (await store.Elections.LeaderAsync(ask, cancellationToken: Cancellation)).Kv.Value.ToStringUtf8());
        await store.Elections.ProclaimAsync(
            new ProclaimRequest { Leader = won.Leader, Value = StoreClient.Bytes("one more") }, cancellationToken: Cancellation);
        Assert.False(next.IsCompleted);
        await store.Elections.ResignAsync(new ResignRequest { Leader = won.Leader }, cancellationToken: Cancellation);
        CampaignResponse second = await next;
        Assert.Equal("two", (await store.Elections.LeaderAsync(ask, cancellationToken: Cancellation)).Kv.Value.ToStringUtf8());
        Assert.NotEqual(won.Leader.Key, second.Leader.Key);
        while (seen[^1] != "two")
        {
            Assert.True(await observed.ResponseStream.MoveNext(Cancellation));
            seen.Add(observed.ResponseStream.Current.Kv.Value.ToStringUtf8());
        }

        Assert.Equal(["one", "one more", "two"], seen);
    }

    // Kapell only: in etcd, cancelling the first call deletes the key that both calls share.
    [Fact]
    public async Task A_campaign_that_is_cancelled_and_retried_with_the_same_lease_keeps_its_place()
    {
        StoreClient store = await stores.ClientAsync(StoreKind.Kapell);
        CampaignResponse won = await CampaignAsync(store, "one");
        CampaignRequest request = new() { Name = store.Key("vote"), Value = StoreClient.Bytes("two"),
            Lease = (await store.GrantAsync(0, 60)).ID };
        using CancellationTokenSource leaving = CancellationTokenSource.CreateLinkedTokenSource(Cancellation);
        Task<CampaignResponse> first = CampaignAsync(store, request, leaving.Token);
        await UntilAsync(store, keys: 2);
        request.Value = StoreClient.Bytes("two again");
        Task<CampaignResponse> second = CampaignAsync(store, request, Cancellation);
        await UntilValueAsync(store, "two again");
        await leaving.CancelAsync();
        await Assert.ThrowsAsync<RpcException>(() => first);
        await store.Elections.ResignAsync(new ResignRequest { Leader = won.Leader }, cancellationToken: Cancellation);
        CampaignResponse leader = await second;
        LeaderResponse told = await store.Elections.LeaderAsync(new LeaderRequest { Name = store.Key("vote") },
            cancellationToken: Cancellation);
        Assert.Equal((leader.Leader.Key, "two again"), (told.Kv.Key, told.Kv.Value.ToStringUtf8()));
    }

    [Fact]
    public async Task A_lock_call_that_is_cancelled_and_retried_with_the_same_lease_really_holds_the_lock()
    {
        StoreClient store = await stores.ClientAsync(StoreKind.Kapell);
        long two = (await store.GrantAsync(0, 60)).ID;
        for (int i = 0; i < 20; i++)
        {
            LockResponse before = await LockAsync(store, (await store.GrantAsync(0, 60)).ID);
            using CancellationTokenSource leaving = CancellationTokenSource.CreateLinkedTokenSource(Cancellation);
            Task<LockResponse> first = LockAsync(store, two, leaving.Token);
            await UntilAsync(store, keys: 2);
            await leaving.CancelAsync();
            Task<LockResponse> again = LockAsync(store, two);
            await store.Locks.UnlockAsync(new UnlockRequest { Key = before.Key }, cancellationToken: Cancellation);
            ByteString held = (await again).Key;
            await Assert.ThrowsAsync<RpcException>(() => first);
            Assert.Equal(held, Assert.Single((await store.RangeAsync(store.All())).Kvs).Key);
            await store.Locks.UnlockAsync(new UnlockRequest { Key = held }, cancellationToken: Cancellation);
        }
    }

    [Theory]
    [MemberData(nameof(StorePair.All), MemberType = typeof(StorePair))]
    public async Task Proclaim_by_a_non_leader_is_refused(StoreKind kind)
    {
        StoreClient store = await stores.ClientAsync(kind);
        CampaignResponse won = await CampaignAsync(store, "one");
        LeaderKey other = won.Leader.Clone();
        other.Rev--;
        Assert.Equal("Unknown: election: not leader", await StoreClient.RefusalAsync(store.Elections.ProclaimAsync(
            new ProclaimRequest { Leader = other, Value = StoreClient.Bytes("x") }, cancellationToken: Cancellation)));
        Assert.Equal("Unknown: \"leader\" field must be provided", await StoreClient.RefusalAsync(
            store.Elections.ResignAsync(new ResignRequest(), cancellationToken: Cancellation)));
        Assert.Equal("Unknown: \"leader\" field must be provided", await StoreClient.RefusalAsync(
            store.Elections.ProclaimAsync(new ProclaimRequest(), cancellationToken: Cancellation)));
    }

    private static async Task<LockResponse> LockAsync(StoreClient store, long lease, CancellationToken? cancellation = null) =>
        await store.Locks.LockAsync(new LockRequest { Name = store.Key("lock"), Lease = lease },
            cancellationToken: cancellation ?? Cancellation);

    private static async Task<CampaignResponse> CampaignAsync(StoreClient store, string value) => await store.Elections.CampaignAsync(
        new CampaignRequest { Name = store.Key("vote"), Value = StoreClient.Bytes(value), Lease = (await store.GrantAsync(0, 60)).ID },
        cancellationToken: Cancellation);

    private static async Task<CampaignResponse> CampaignAsync(StoreClient store, CampaignRequest request, CancellationToken cancellation) =>
        await store.Elections.CampaignAsync(request, cancellationToken: cancellation);

    private static async Task UntilValueAsync(StoreClient store, string value)
    {
        await Wait.ForAsync(() => store.RangeAsync(store.All()), range => range.Kvs.Any(kv => kv.Value.ToStringUtf8() == value));
    }

    private static async Task UntilAsync(StoreClient store, int keys)
    {
        await Wait.ForAsync(() => store.RangeAsync(store.All()), range => range.Kvs.Count == keys);
    }
}
