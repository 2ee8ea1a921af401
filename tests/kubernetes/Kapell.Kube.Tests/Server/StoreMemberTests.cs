using Kapell.Etcd.Client;
using Kapell.Testing;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Kube.Tests.Server;

/// <summary>Tests the store client when one of several members is partitioned from the rest.</summary>
public class StoreMemberTests
{
    private static readonly EtcdRange Range = new("a"u8.ToArray());

    private static readonly EtcdTxn Write = new([], [new EtcdPut("a"u8.ToArray(), "1"u8.ToArray())], []);

    [Fact]
    public async Task Kept_connections_report_a_member_as_it_is_now()
    {
        CancellationToken cancellation = TestContext.Current.CancellationToken;
        await using TestStore store = await TestStore.StartAsync(cancellation);
        using MemberStates states = new(new EtcdClientOptions { Endpoints = [store.Endpoint] }, TimeProvider.System);
        Assert.NotNull(Assert.Single(await states.ReadAsync(cancellation)).Status);
        await store.RestartAsync(cancellation);
        Assert.NotNull(Assert.Single(await states.ReadAsync(cancellation)).Status);
        await store.StopAsync();
        Assert.Empty(await states.ReadAsync(cancellation));
    }

    [Fact]
    public async Task A_read_moves_to_another_member()
    {
        await using FakeMember cut = await FakeMember.StartAsync(cutOff: true);
        await using FakeMember whole = await FakeMember.StartAsync();
        await using EtcdClient client = new(new EtcdClientOptions { Endpoints = [cut.Url, whole.Url] }, new PatientTime());
        Assert.Equal(3, (await client.RangeAsync(Range, TestContext.Current.CancellationToken)).Count);
        await client.RangeAsync(Range, TestContext.Current.CancellationToken);
        Assert.Equal((1, 2), (cut.Calls, whole.Calls));
    }

    [Fact]
    public async Task A_write_is_not_sent_twice_but_the_next_goes_elsewhere()
    {
        await using FakeMember cut = await FakeMember.StartAsync(cutOff: true);
        await using FakeMember whole = await FakeMember.StartAsync();
        await using EtcdClient client = new(new EtcdClientOptions { Endpoints = [cut.Url, whole.Url] }, new PatientTime());
        EtcdException failure = await Assert.ThrowsAsync<EtcdException>(
            () => client.TxnAsync(Write, TestContext.Current.CancellationToken));
        Assert.Equal((EtcdErrorKind.Timeout, "etcdserver: request timed out"), (failure.Kind, failure.Message));
        Assert.Equal((1, 0), (cut.Calls, whole.Calls));
        Assert.True((await client.TxnAsync(Write, TestContext.Current.CancellationToken)).Succeeded);
        Assert.Equal((1, 1), (cut.Calls, whole.Calls));
    }

    [Fact]
    public async Task A_write_that_found_no_connection_goes_elsewhere()
    {
        await using FakeMember whole = await FakeMember.StartAsync();
        await using EtcdClient client = new(new EtcdClientOptions { Endpoints = ["http://127.0.0.1:1", whole.Url] }, new PatientTime());
        Assert.True((await client.TxnAsync(Write, TestContext.Current.CancellationToken)).Succeeded);
        Assert.Equal(1, whole.Calls);
    }

    [Fact]
    public async Task A_watch_moves_to_another_member_when_its_own_loses_the_leader()
    {
        await using FakeMember first = await FakeMember.StartAsync();
        await using FakeMember second = await FakeMember.StartAsync();
        await using EtcdClient client = new(new EtcdClientOptions { Endpoints = [first.Url, second.Url] }, new PatientTime());
        await using IEtcdWatch watch = client.Watch("a"u8.ToArray(), 0, progressNotify: true);
        await using IAsyncEnumerator<EtcdWatchBatch> batches = watch.ReadAllAsync(TestContext.Current.CancellationToken)
            .GetAsyncEnumerator();
        Assert.True(await batches.MoveNextAsync());
        Assert.Equal((1, 0), (first.Calls, second.Calls));
        first.CutOff();
        Assert.True(await batches.MoveNextAsync());
        Assert.Equal((1, 1), (first.Calls, second.Calls));
    }

    /// <summary>
    /// Real time whose timers of a second or more last until the test's deadline. On a busy machine the client would otherwise probe a slow
    /// member, which counts as a call, or leave it.
    /// </summary>
    private sealed class PatientTime : TimeProvider
    {
        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
            base.CreateTimer(callback, state, dueTime < TimeSpan.FromSeconds(1) ? dueTime : Wait.Deadline, period);
    }
}
