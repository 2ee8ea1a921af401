using System.Net;
using System.Text;
using Grpc.Core;
using Kapell.Etcd.Protocol;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Conformance.Etcd;

/// <summary>Flips bits in the files of running members.</summary>
[Trait("Members", "own")]
public sealed class DamageTests
{
    private const string InFiles = "--values-in-memory-bytes=1000";

    private static CancellationToken Cancellation => TestContext.Current.CancellationToken;

    [Fact]
    public async Task Members_with_different_damage_repair_it_while_they_run_and_keep_the_damaged_files()
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(StoreKind.Kapell, 3, InFiles);
        await FillAsync(cluster);
        Flip(cluster, 0, "*.wal", ValueOf(6));
        Flip(cluster, 1, "*.wal", ValueOf(5));
        for (int member = 0; member < 3; member++)
        {
            Flip(cluster, member, "*.values*", ValueOf(member + 2));
            Flip(cluster, member, "*.values*", ValueOf(((member + 1) % 3) + 2)); // so only one member has each of these values
        }

        for (int member = 0; member < 3; member++)
        {
            Assert.Equal(ValueOf(member + 2), await cluster.GetAsync(member, $"k{member + 2}"));
        }

        await cluster.ConvergesAsync(); // hashes all values
        for (int member = 0; member < 2; member++)
        {
            await cluster.UntilSaidAsync(member, ".wal is damaged");
            await cluster.UntilAsync("the member is healthy", async () => await HealthAsync(cluster, member) == HttpStatusCode.OK);
            string[] kept = Directory.GetFiles(Path.Combine(cluster.DataOf(member), "member", "snap", "damaged"));
            Assert.Contains(kept, static path => path.EndsWith(".wal", StringComparison.Ordinal));
            Assert.Contains(kept, static path => path.Contains(".values", StringComparison.Ordinal));
            cluster.Kill(member);
            cluster.Start(member);
        }

        await cluster.ConvergesAsync();
    }

    [Fact]
    public async Task A_lone_member_with_a_damaged_value_is_unhealthy_but_alive()
    {
        using StoreCluster cluster = await StoreCluster.StartAsync(StoreKind.Kapell, 1, InFiles);
        await FillAsync(cluster);
        Flip(cluster, 0, "*.values*", ValueOf(2));
        Assert.Equal(StatusCode.DataLoss, (await Assert.ThrowsAsync<RpcException>(() => cluster.GetAsync(0, "k2"))).StatusCode);
        Assert.Contains("lost value of the key: k2", (await cluster.StatusAsync(0)).Errors);
        Assert.Equal(HttpStatusCode.ServiceUnavailable, await HealthAsync(cluster, 0));
        Assert.Equal(HttpStatusCode.ServiceUnavailable, await HealthAsync(cluster, 0, "/readyz"));
        Assert.Equal(HttpStatusCode.OK, await HealthAsync(cluster, 0, "/health?serializable=true"));
        Assert.Equal(HttpStatusCode.OK, await HealthAsync(cluster, 0, "/livez"));
    }

    [Fact]
    public async Task A_snapshot_lacks_no_value_that_a_peer_has()
    {
        const string WithoutDamage = "kapell-without-damage";
        using StoreCluster cluster = await StoreCluster.StartAsync(StoreKind.Kapell, 3, InFiles);
        await FillAsync(cluster);
        await Task.WhenAll(Enumerable.Range(0, 250).Select(key => cluster.PutAsync(0, $"small{key}", $"<small{key}>".PadRight(200, 'x'))));
        await FillAsync(cluster);
        for (int key = 0; key < 250; key++)
        {
            Flip(cluster, 0, "*.values*", $"<small{key}>"); // A file notes only 100 damages at a time.
        }

        using AsyncServerStreamingCall<SnapshotResponse> call =
            cluster.Maintenance(0).Snapshot(new(), new Metadata { { WithoutDamage, "true" } }, cancellationToken: Cancellation);
        List<SnapshotResponse> parts = await call.ResponseStream.ReadAllAsync(Cancellation).ToListAsync(Cancellation);

        Assert.NotEmpty(parts);
        Assert.DoesNotContain(parts, static part => part.Version == WithoutDamage);
    }

    private static string ValueOf(int key) => $"<{key}>".PadRight(30_000, 'x');

    /// <summary>Writes enough values that the first ones have left each member's write buffer.</summary>
    private static async Task FillAsync(StoreCluster cluster)
    {
        for (int key = 0; key < 30; key++)
        {
            await cluster.PutAsync(0, $"k{key}", ValueOf(key));
        }

        await cluster.ConvergesAsync();

        // The first checkpoint renames the first value file.
        await Wait.UntilAsync(() => Enumerable.Range(0, cluster.Count)
            .All(member => Directory.GetFiles(cluster.DataOf(member), "*.checkpoint", SearchOption.AllDirectories).Length > 0));
    }

    private static void Flip(StoreCluster cluster, int member, string pattern, string text)
    {
        int flipped = 0;
        foreach (string path in Directory.GetFiles(cluster.DataOf(member), pattern, SearchOption.AllDirectories))
        {
            using FileStream file = new(path, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite | FileShare.Delete);
            byte[] content = new byte[file.Length];
            file.ReadExactly(content);
            if (content.AsSpan().IndexOf(Encoding.ASCII.GetBytes(text)) is >= 0 and var at)
            {
                file.Position = at;
                file.WriteByte((byte)(content[at] ^ 1));
                flipped++;
            }
        }

        Assert.NotEqual(0, flipped);
    }

    private static async Task<HttpStatusCode> HealthAsync(StoreCluster cluster, int member, string path = "/health")
    {
        using HttpClient client = new(new SocketsHttpHandler { UseProxy = false });
        using HttpResponseMessage response = await client.GetAsync(new Uri(cluster.Url(member) + path), Cancellation);
        return response.StatusCode;
    }
}
