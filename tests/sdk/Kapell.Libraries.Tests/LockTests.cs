using Google.Protobuf;
using Grpc.Net.Client;
using Kapell.Etcd.Client;
using Kapell.Etcd.Protocol.Locks;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Libraries.Tests;

public sealed class LockTests : StoreTest
{
    [Fact]
    public async Task Waiters_get_the_lock_in_order_and_a_cancelled_one_leaves_the_queue()
    {
        EtcdLock first = await EtcdLock.AcquireAsync(Etcd, "l", Hour, Late);
        Assert.Null(await EtcdLock.TryAcquireAsync(Etcd, "l", cancellation: Late));
        using CancellationTokenSource givingUp = new();
        Task<EtcdLock> second = EtcdLock.AcquireAsync(Etcd, "l", Hour, givingUp.Token);
        await UntilKeysAsync("l/", 2);
        Task<EtcdLock> third = EtcdLock.AcquireAsync(Etcd, "l", Hour, Late);
        await UntilKeysAsync("l/", 3);
        await givingUp.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => second);
        await UntilKeysAsync("l/", 2);
        Assert.False(third.IsCompleted);

        await first.DisposeAsync();
        await using EtcdLock next = await third;
        Assert.True(first.Lost.IsCancellationRequested);
        Assert.True(next.FencingToken > first.FencingToken);
        Assert.False((await Etcd.If(first.IsHeld()).CommitAsync()).Succeeded);
        Assert.True((await Etcd.If(next.IsHeld()).CommitAsync()).Succeeded);
    }

    [Fact]
    public async Task Twenty_holders_lose_no_increment()
    {
        await Etcd.PutAsync("n", "0");
        await Task.WhenAll(Enumerable.Range(0, 20).Select(async _ =>
        {
            await using EtcdLock held = await EtcdLock.AcquireAsync(Etcd, "l", Hour, Late);
            await Etcd.PutAsync("n", $"{int.Parse((await Etcd.GetAsync("n"))!.Value.ValueText()) + 1}");
        }));
        Assert.Equal("20", (await Etcd.GetAsync("n"))?.ValueText());
    }

    [Fact]
    public async Task The_lock_and_the_lock_service_of_etcd_exclude_each_other()
    {
        using GrpcChannel channel = GrpcChannel.ForAddress(Store.Endpoint);
        Kapell.Etcd.Protocol.Locks.Lock.LockClient service = new(channel);
        LockResponse theirs = await service.LockAsync(
            new LockRequest { Name = ByteString.CopyFromUtf8("l"), Lease = await Etcd.LeaseGrantAsync(3600, Late) });
        Assert.Null(await EtcdLock.TryAcquireAsync(Etcd, "l", TimeSpan.FromMilliseconds(20), Hour, Late));
        await service.UnlockAsync(new UnlockRequest { Key = theirs.Key });
        await using EtcdLock? ours = await EtcdLock.TryAcquireAsync(Etcd, "l", default, Hour, Late);
        Assert.NotNull(ours);
    }

    [Fact]
    public async Task A_deleted_key_loses_the_lock()
    {
        await using EtcdLock held = await EtcdLock.AcquireAsync(Etcd, "l", Hour, Late);
        Assert.Null(held.LostReason);
        await Etcd.DeleteAsync(held.Key);
        await Wait.UntilAsync(() => held.Lost.IsCancellationRequested);
        Assert.Contains("was deleted", held.LostReason?.Message);
    }

    [Fact]
    public async Task A_waiter_whose_key_was_deleted_does_not_get_the_lock()
    {
        EtcdLock first = await EtcdLock.AcquireAsync(Etcd, "l", Hour, Late);
        Task<EtcdLock> second = EtcdLock.AcquireAsync(Etcd, "l", Hour, Late);
        await UntilKeysAsync("l/", 2);
        await Etcd.DeletePrefixAsync("l/");
        Assert.Equal(EtcdErrorKind.LeaseNotFound, (await Assert.ThrowsAsync<EtcdException>(() => second)).Kind);
        await first.DisposeAsync();
    }

    [Fact]
    public async Task An_outage_loses_the_lock_before_its_lease_can_expire()
    {
        FakeTimeProvider time = new();
        EtcdClient client = Connect(time: time);
        await using EtcdLock held = await EtcdLock.AcquireAsync(client, "l", TimeSpan.FromSeconds(1000), Late);
        await Store.StopAsync();
        time.Advance(TimeSpan.FromSeconds(899));
        Assert.False(held.Lost.IsCancellationRequested);
        time.Advance(TimeSpan.FromSeconds(1));
        Assert.True(held.Lost.IsCancellationRequested);
        Assert.Contains("could not be renewed", held.LostReason?.Message);
        await client.DisposeAsync();
    }

    [Fact]
    public async Task A_session_renews_its_lease_and_notices_a_revocation()
    {
        TimerLog time = new();
        await using EtcdClient client = Connect(time: time);
        await using EtcdSession session = await EtcdSession.StartAsync(client, TimeSpan.FromSeconds(900), Late);
        TimeSpan third = TimeSpan.FromSeconds(300);
        for (int renewal = 1; renewal <= 5; renewal++)
        {
            time.Advance(third);
            await Wait.UntilAsync(() => time.Count(third) > renewal);
        }

        Assert.False(session.Lost.IsCancellationRequested);
        await Etcd.LeaseRevokeAsync(session.Lease, Late);
        time.Advance(third);
        await Wait.UntilAsync(() => session.Lost.IsCancellationRequested);
        Assert.Equal(EtcdErrorKind.LeaseNotFound, Assert.IsType<EtcdException>(session.LostReason).Kind);
    }

    [Fact]
    public async Task A_candidate_leads_again_after_losing_leadership_and_resigns_when_stopped()
    {
        EtcdElection election = new(Etcd, "e") { TimeToLive = Hour };
        await using IAsyncEnumerator<string?> leaders = election.ObserveAsync(Late).GetAsyncEnumerator(Late);
        async Task<string?> NextAsync() => await leaders.MoveNextAsync() ? leaders.Current : "the end";
        Assert.Null(await NextAsync());

        using CancellationTokenSource stop = new();
        int terms = 0;
        Task running = election.RunAsync("a", (_, leading) =>
        {
            Interlocked.Increment(ref terms);
            return Task.Delay(Timeout.InfiniteTimeSpan, leading);
        }, stop.Token);
        Assert.Equal("a", await NextAsync());
        await Wait.UntilAsync(() => terms == 1);
        string key = (await Etcd.GetPrefixAsync("e/")).Single().KeyText();
        Task<EtcdLock> other = election.CampaignAsync("b", Late);
        await UntilKeysAsync("e/", 2);
        await Etcd.DeleteAsync(key);
        Assert.Equal("b", await NextAsync());

        await UntilKeysAsync("e/", 2);
        await (await other).DisposeAsync();
        await Wait.UntilAsync(() => terms == 2);
        Assert.Equal("a", await election.GetLeaderAsync());
        await stop.CancelAsync();
        await running;
        Assert.Null(await election.GetLeaderAsync());
    }

    [Fact]
    public async Task An_exception_in_the_leader_callback_resigns_and_reaches_the_caller()
    {
        EtcdElection election = new(Etcd, "e") { TimeToLive = Hour };
        await Assert.ThrowsAsync<FormatException>(() => election.RunAsync("a", static (_, _) => throw new FormatException(), Late));
        Assert.Null(await election.GetLeaderAsync());
    }

    /// <summary>A fake clock that counts the timers created, so that a test can tell when the code under test is waiting again.</summary>
    private sealed class TimerLog : FakeTimeProvider
    {
        private readonly System.Collections.Concurrent.ConcurrentBag<TimeSpan> _set = [];

        public int Count(TimeSpan dueTime) => _set.Count(t => t == dueTime);

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            ITimer timer = base.CreateTimer(callback, state, dueTime, period);
            _set.Add(dueTime);
            return timer;
        }
    }
}
