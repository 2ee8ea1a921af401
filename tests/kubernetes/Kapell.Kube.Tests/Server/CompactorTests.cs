using Kapell.ApiServer.Storage;
using Kapell.Etcd.Client;
using Microsoft.Extensions.Logging.Abstractions;
using Xunit;

namespace Kapell.Kube.Tests.Server;

public sealed class CompactorTests
{
    private static CancellationToken Cancellation => TestContext.Current.CancellationToken;

    [Fact]
    public async Task Revisions_are_kept_for_an_interval_and_then_compacted()
    {
        await using MemoryEtcd store = new();
        Compactor compactor = New(store);
        List<long> marks = [];
        for (int quarter = 0; quarter < 12; quarter++)
        {
            Assert.Equal(quarter <= 4 ? 0 : marks[quarter - 5], store.Compacted);
            await compactor.MarkAsync(Cancellation);
            marks.Add(await PutAsync(store) - 1);
        }
    }

    [Fact]
    public async Task One_of_two_servers_compacts_and_the_other_takes_over()
    {
        await using MemoryEtcd store = new();
        Compactor first = New(store), second = New(store);
        for (int quarter = 0; quarter < 8; quarter++)
        {
            await first.MarkAsync(Cancellation);
            await second.MarkAsync(Cancellation);
        }

        long before = store.Compacted;
        Assert.True(before > 0);
        for (int quarter = 0; quarter < 6; quarter++)
        {
            await second.MarkAsync(Cancellation);
        }

        Assert.True(store.Compacted > before);
    }

    [Fact]
    public async Task Servers_that_win_in_turn_compact_too()
    {
        await using MemoryEtcd store = new();
        Compactor first = New(store), second = New(store);
        for (int quarter = 0; quarter < 8; quarter++)
        {
            await first.MarkAsync(Cancellation);
            await second.MarkAsync(Cancellation);
            (first, second) = (second, first);
        }

        Assert.True(store.Compacted > 0);
    }

    [Fact]
    public async Task An_idle_store_is_compacted_past_its_last_write_and_then_left_alone()
    {
        await using MemoryEtcd store = new();
        Compactor compactor = New(store);
        long written = await PutAsync(store);
        for (int round = 0; round < 2; round++)
        {
            for (int quarter = 0; quarter < 20; quarter++)
            {
                await compactor.MarkAsync(Cancellation);
            }

            Assert.Equal(written + 1, store.Compacted);
            Assert.Equal(written + 6, written = await PutAsync(store));
        }
    }

    [Fact]
    public async Task Heartbeats_alone_are_compacted_seldom_and_a_change_after_one_interval()
    {
        await using MemoryEtcd store = new();
        long changed = await PutAsync(store);
        Compactor compactor = new(store, TimeSpan.FromMinutes(1), TimeProvider.System, NullLogger.Instance) { LastChange = () => changed };
        async Task BeatAsync(int quarters)
        {
            for (int quarter = 0; quarter < quarters; quarter++)
            {
                await PutAsync(store);
                await compactor.MarkAsync(Cancellation);
            }
        }

        await BeatAsync(1000);
        changed = await PutAsync(store);
        Assert.InRange(changed, 1000, 1020);
        Assert.InRange(store.Compacted, 400, changed);
        await BeatAsync(5);
        Assert.True(store.Compacted >= changed);
    }

    private static Compactor New(MemoryEtcd store) => new(store, TimeSpan.FromMinutes(1), TimeProvider.System, NullLogger.Instance);

    private static async Task<long> PutAsync(MemoryEtcd store) =>
        (await store.TxnAsync(new EtcdTxn([], [new EtcdPut("k"u8.ToArray(), "v"u8.ToArray())], []), Cancellation)).Revision;
}
