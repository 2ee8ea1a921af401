using System.Diagnostics;
using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Cluster.Settings;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using Kapell.Storage.Backups;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class FullStoreTests
{
    private const int LargeBytes = 700_000;

    private static CancellationToken None => TestContext.Current.CancellationToken;

    /// <summary>Writes three times the quota, and goes on for <c>KAPELL_REWRITE_SECONDS</c> if that is set.</summary>
    [Fact]
    public async Task A_client_that_rewrites_a_large_object_fails_no_other_write_and_leaves_no_gap_in_the_log()
    {
        int seconds = int.Parse(Environment.GetEnvironmentVariable("KAPELL_REWRITE_SECONDS") ?? "0", CultureInfo.InvariantCulture);
        await using LoopbackServer server = new();
        await server.StartAsync(Quota(64));
        await server.CreateMapAsync("large", LargeBytes);
        await server.CreateMapAsync("other-0");
        BackupKeeper keeper = server.Keeper(TimeProvider.System);
        await keeper.CatchUpAsync(None);

        int rewrites = 0;
        async Task RewriteAsync()
        {
            for (Stopwatch running = Stopwatch.StartNew(); rewrites < 300 || running.Elapsed.TotalSeconds < seconds;)
            {
                await server.TouchMapAsync("large", Interlocked.Increment(ref rewrites));
            }
        }

        Task rewriting = RewriteAsync();
        List<(DateTimeOffset At, string Name)> logged = [];
        int others = 0;
        while (!rewriting.IsCompleted)
        {
            // More than the quota is written between two rounds of the log, so that the store has compacted what the log needs.
            int nextRound = Volatile.Read(ref rewrites) + 130;
            while (Volatile.Read(ref rewrites) < nextRound && !rewriting.IsCompleted)
            {
                await server.CreateMapAsync($"other-{++others}", others % 20 == 0 ? LargeBytes : 1);
                await server.DeleteMapAsync($"other-{others - 1}");
            }

            await keeper.ExtendLogAsync(None);
            logged.Add((DateTimeOffset.UtcNow, $"other-{others}"));
        }

        await rewriting;
        await keeper.ExtendLogAsync(None);
        (DateTimeOffset at, string name) = logged[logged.Count / 2];
        Assert.Equal(["large", name], (await server.RestoreMapsAsync(at)).Select(static map => map.Name));
        IReadOnlyList<KubeObject> last = await server.RestoreMapsAsync(Timeline.End);
        Assert.Equal(["large", $"other-{others}"], last.Select(static map => map.Name));
        Assert.Equal($"{rewrites}", last[0].Annotations["n"]);
        TestContext.Current.TestOutputHelper?.WriteLine($"{rewrites} rewrites, {2 * others} other writes, {logged.Count} log records");
    }

    [Fact]
    public async Task A_store_that_is_full_of_objects_starts_deletes_keeps_its_leases_and_heals()
    {
        await using LoopbackServer server = new();
        await server.StartAsync(Quota(8), new ComponentFlag("etcd", "quota-policy", "alarm"));
        await Assert.ThrowsAsync<StatusException>(async () =>
        {
            for (int i = 0; i < 20; i++)
            {
                await server.CreateMapAsync($"large-{i}", LargeBytes);
            }
        });

        // The alarm of etcd's policy is still raised, and the data exceeds the new quota by more than its margin.
        await server.StartAsync(Quota(6));
        Assert.Contains("space exceeded", (await Assert.ThrowsAsync<StatusException>(() => server.CreateMapAsync("small"))).Message);
        JsonObject lease = new() { ["metadata"] = new JsonObject { ["name"] = "leader" } };
        await server.Client.CreateAsync(Resources.Leases, "kube-system", lease, None);
        await server.TouchMapAsync("large-0", 1);

        using KeptClient<EtcdClient> store = new(server.Layout, server.Members.ConnectToOwn);
        StoreRoom room = new(store);
        UpException warning = await Assert.ThrowsAsync<UpException>(() => room.CheckAsync(None));
        Assert.Matches("quota of 6 MiB.*Largest kinds: configmaps 7.*Largest namespaces: default 7", warning.Why);

        for (int i = 0; i < 8; i++)
        {
            await server.DeleteMapAsync($"large-{i}");
        }

        await server.CreateMapAsync("again", LargeBytes);
        await room.CheckAsync(None);
    }

    [Fact]
    public async Task Pages_end_at_their_size_and_lists_and_starts_still_get_every_object()
    {
        await using LoopbackServer server = new();
        await server.StartAsync();
        for (int i = 0; i < 22; i++)
        {
            await server.CreateMapAsync($"large-{i}", 900_000); // together more than the largest page
        }

        await server.StartAsync();
        using KeptClient<EtcdClient> store = new(server.Layout, server.Members.ConnectToOwn);
        EtcdRange maps = EtcdRange.Prefix("/registry/configmaps/default/large-"u8.ToArray()) with { Limit = 100 };
        foreach ((int bytes, int count) in ((int, int)[])[(1, 1), (2_000_000, 2)])
        {
            EtcdRangeResult page = await store.UseAsync(client => client.RangeAsync(maps with { PageBytes = bytes }, None));
            Assert.Equal((count, true, 22), (page.Entries.Count, page.More, page.Count));
        }

        KubeList cached = await server.Client.ListAsync(Resources.ConfigMaps, "default", new ListOptions { MetadataOnly = true }, None);
        Assert.Equal(22, cached.Items.Count(static map => map.Name.StartsWith("large-", StringComparison.Ordinal)));
        KubeObject stored = await server.Client.GetPathAsync(
            $"/api/v1/namespaces/default/configmaps?limit=21&resourceVersion={cached.ResourceVersion}", None);
        Assert.Equal((21, cached.Items.Count - 21), (stored.Root.Items("items").Count(), stored.Metadata.Long("remainingItemCount")));
    }

    [Theory]
    [InlineData(0, 1024)]
    [InlineData(1, 64)]
    [InlineData(8, 256)]
    [InlineData(500, 1024)]
    public void The_ceiling_of_each_log_follows_the_disk(long gibibytes, long mebibytes) =>
        Assert.Equal(mebibytes << 20, new DiskSpace("/", 0, gibibytes << 30).LogBytes);

    [Fact]
    public void A_disk_without_inodes_is_full_whatever_its_bytes()
    {
        DiskSpace roomy = new("/data", 90L << 30, 100L << 30), full = roomy with { Inodes = (3, 6_000_000) };
        Assert.Equal((false, false, true), (roomy.IsLow, (roomy with { Inodes = (200_000, 6_000_000) }).IsLow, full.IsLow));
        Assert.Contains("du --inodes", full.Warning.NextStep, StringComparison.Ordinal);
    }

    private static ComponentFlag Quota(int mebibytes) => new("etcd", "quota-backend-bytes", $"{mebibytes << 20}");
}
