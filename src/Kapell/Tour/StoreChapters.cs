using System.Text;
using Kapell.Etcd.Client;

namespace Kapell.Cli.Tour;

/// <summary>Chapters about the store: five members as processes.</summary>
internal static class StoreChapters
{
    private const int Reads = 1000;
    private const int Keys = 100_000;
    private const int KeysAtOnce = 100;

    public static IReadOnlyList<Chapter> All { get; } =
    [
        new("copies", Scene.Store, static t => t.Copies, 0, CopiesAsync),
        new("leader", Scene.Store, static t => t.Leader, 1, LeaderAsync),
        new("quorum", Scene.Store, static t => t.Quorum, 1, QuorumAsync),
        new("partition", Scene.Store, static t => t.Partition, 2, PartitionAsync),
        new("log", Scene.Store, static t => t.Log, 0, LogAsync),
        new("watch", Scene.Store, static t => t.Watch, 1, WatchAsync),
        new("lease", Scene.Store, static t => t.Lease, 1, LeaseAsync),
        new("size", Scene.Store, static t => t.Size, 0, SizeAsync),
    ];

    private static async Task CopiesAsync(Stage stage)
    {
        await stage.RunAsync("kapell lab exec a etcdctl put city Ghent");
        int same = 0;
        foreach (string member in (string[])["a", "b", "c", "d", "e"])
        {
            same += (await stage.RunAsync($"kapell lab exec {member} etcdctl get city")).Output.Contains("Ghent", StringComparison.Ordinal)
                ? 1 : 0;
        }

        stage.Check(same == 5, stage.Texts.ReadEverywhere, same);
        string leader = await stage.LeaderAsync();
        await using EtcdClient writer = await stage.ClientAsync(leader), reader = await stage.ClientAsync(leader == "a" ? "b" : "a");
        int older = 0;
        for (int i = 0; i < Reads; i++)
        {
            long written = (await writer.TxnAsync(Put("n", i), stage.Stopping)).Revision;
            older += (await reader.RangeAsync(new EtcdRange("n"u8.ToArray()), stage.Stopping)).Entries[0].ModRevision < written ? 1 : 0;
        }

        stage.Check(older == 0, stage.Texts.NeverOlder, Reads);
    }

    private static async Task LeaderAsync(Stage stage)
    {
        string leader = await stage.LeaderAsync();
        await using SteadyWriter writer = new(await stage.ClientAsync(), "leader/", stage.Time, stage.Stopping);
        await stage.UntilAsync("writes", () => Task.FromResult(writer.Count > 100));
        await stage.RunAsync("kapell lab kill " + leader);
        int before = writer.Count;
        await stage.UntilAsync("writes", () => Task.FromResult(writer.Count > before + 100));
        string next = await stage.LeaderAsync();
        await stage.RunAsync("kapell lab status");
        // Store is not null with a leader.
        stage.Check(next != leader, stage.Texts.NewLeader, leader, next, (await stage.FactsAsync()).Store!.Term);
        (int confirmed, int present) = await writer.FinishAsync(stage.Stopping);
        stage.Check(true, stage.Texts.Gap, (int)writer.LongestGap.TotalMilliseconds);
        stage.Check(confirmed == present, stage.Texts.AllPresent, confirmed, present);
    }

    private static async Task QuorumAsync(Stage stage)
    {
        string leader = await stage.LeaderAsync();
        string[] others = [.. ((string[])["a", "b", "c", "d", "e"]).Where(m => m != leader)];
        await stage.RunAsync("kapell lab kill " + others[0]);
        await stage.RunAsync("kapell lab kill " + others[1]);
        stage.Check((await stage.RunAsync($"kapell lab exec {leader} etcdctl put x 1")).IsGood, stage.Texts.StillWrites, 3);
        await stage.RunAsync("kapell lab kill " + others[2]);
        stage.Check(!(await stage.RunAsync($"kapell lab exec {leader} etcdctl put x 2")).IsGood, stage.Texts.RefusesWrites);
        await stage.RunAsync("kapell lab start " + others[2]);
        await stage.LeaderAsync();
        stage.Check((await stage.RunAsync($"kapell lab exec {leader} etcdctl put x 3")).IsGood, stage.Texts.WritesAgain);
    }

    private static async Task PartitionAsync(Stage stage)
    {
        await stage.RunAsync("kapell lab cut a,b");
        stage.Check(!(await stage.RunAsync("kapell lab exec a etcdctl put x small")).IsGood, stage.Texts.SmallSideRefuses);
        await stage.LeaderAsync();
        stage.Check((await stage.RunAsync("kapell lab exec c etcdctl put x large")).IsGood, stage.Texts.LargeSideWrites);
        await stage.RunAsync("kapell lab heal");
        Ran small = await stage.RunAsync("kapell lab exec a etcdctl get x"),
            large = await stage.RunAsync("kapell lab exec c etcdctl get x");
        stage.Check(small.Output == large.Output && large.Output.Contains("large", StringComparison.Ordinal), stage.Texts.OneTruth);
    }

    private static async Task LogAsync(Stage stage)
    {
        await using SteadyWriter writer = new(await stage.ClientAsync(), "log/", stage.Time, stage.Stopping);
        await stage.UntilAsync("writes", () => Task.FromResult(writer.Count > 200));
        await Task.WhenAll(((string[])["a", "b", "c", "d", "e"]).Select(m => stage.RunAsync("kapell lab kill " + m)));
        foreach (string member in (string[])["a", "b", "c", "d", "e"])
        {
            await stage.RunAsync("kapell lab start " + member);
        }

        await stage.LeaderAsync();
        (int confirmed, int present) = await writer.FinishAsync(stage.Stopping);
        stage.Check(confirmed == present, stage.Texts.AllPresent, confirmed, present);
    }

    private static async Task WatchAsync(Stage stage)
    {
        await using EtcdClient client = await stage.ClientAsync("e"), writer = await stage.ClientAsync("a");
        // The two watches begin at the next revision, so that they miss nothing however late they open.
        long from = (await writer.RangeAsync(new EtcdRange("city"u8.ToArray()), stage.Stopping)).Revision + 1;
        using SecondTerminal watching = await stage.BeginAsync($"kapell lab exec d etcdctl watch city --rev={from}");
        await using IEtcdWatch watch = client.Watch("city"u8.ToArray(), from, progressNotify: false);
        await using IAsyncEnumerator<EtcdWatchBatch> changes = watch.ReadAllAsync(stage.Stopping).GetAsyncEnumerator(stage.Stopping);
        await stage.RunAsync("kapell lab exec a etcdctl put city Antwerp");
        await changes.MoveNextAsync();
        long began = stage.Time.GetTimestamp();
        Task put = writer.TxnAsync(new EtcdTxn([], [new EtcdPut("city"u8.ToArray(), "Bruges"u8.ToArray())], []), stage.Stopping);
        await changes.MoveNextAsync();
        double milliseconds = stage.Time.GetElapsedTime(began).TotalMilliseconds;
        await put;
        string seen = await stage.ShowAsync(watching, "Bruges");
        stage.Check(seen.Contains("Antwerp", StringComparison.Ordinal), stage.Texts.EventCame, Math.Round(milliseconds, 1));
    }

    private static async Task LeaseAsync(Stage stage)
    {
        string granted = (await stage.RunAsync("kapell lab exec a etcdctl lease grant 3")).Output; // lease 694d9... granted with TTL(3s)
        string lease = granted.Split(' ').ElementAtOrDefault(1) ?? "";
        await stage.RunAsync($"kapell lab exec a etcdctl put --lease={lease} lock mine");
        long began = stage.Time.GetTimestamp();
        await stage.RunAsync("kapell lab exec b etcdctl get lock");
        await stage.UntilAsync("lease", async () => (await stage.RunQuietlyAsync("kapell lab exec b etcdctl get lock")).Output.Length == 0);
        await stage.RunAsync("kapell lab exec b etcdctl get lock");
        stage.Check(true, stage.Texts.KeyGone, Math.Round(stage.Time.GetElapsedTime(began).TotalSeconds, 1));
    }

    private static async Task SizeAsync(Stage stage)
    {
        await using EtcdClient client = await stage.ClientAsync(await stage.LeaderAsync());
        byte[] value = new byte[200];
        long began = stage.Time.GetTimestamp();
        await Parallel.ForAsync(0, Keys / KeysAtOnce,
            new ParallelOptions { MaxDegreeOfParallelism = 8, CancellationToken = stage.Stopping },
            async (batch, cancellation) => await client.TxnAsync(new EtcdTxn([],
                [.. Enumerable.Range(batch * KeysAtOnce, KeysAtOnce).Select(i => new EtcdPut(Encoding.UTF8.GetBytes($"size/{i}"), value))],
                []),
                cancellation));
        double seconds = stage.Time.GetElapsedTime(began).TotalSeconds;
        await stage.RunAsync("kapell lab status");
        long count = (await client.RangeAsync(EtcdRange.Prefix("size/"u8.ToArray()) with { CountOnly = true }, stage.Stopping)).Count;
        stage.Check(count == Keys, stage.Texts.KeysPerSecond, Keys, Math.Round(seconds, 1));
    }

    private static EtcdTxn Put(string key, int value) =>
        new([], [new EtcdPut(Encoding.UTF8.GetBytes(key), Encoding.UTF8.GetBytes($"{value}"))], []);
}
