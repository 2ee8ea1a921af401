using System.Text;
using System.Text.Json.Nodes;
using Kapell.Cli;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Cluster.Settings;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class DamagedObjectTests
{
    private static CancellationToken None => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_lone_server_names_a_damaged_object_saves_the_rest_and_restores_it_alone()
    {
        using TestFolder backups = new();
        await using LoopbackServer server = new();
        await server.StartAsync(new ComponentFlag("etcd", "values-in-memory-bytes", "1000"));
        await server.CreateMapAsync("victim", 1000);
        await server.CreateMapAsync("large", 300_000); // flushes the store's write buffer
        await server.CreateMapAsync("other");
        await RunAsync(server, 0, "backup", "save", backups.PathOf("intact"));
        FlipBit(server, "/default/victim");

        Assert.Contains("default/configmaps/victim was damaged", await RunAsync(server, 0, "backup", "save", backups.PathOf("damaged")));
        using KeptClient<EtcdClient> store = new(server.Layout, server.Members.ConnectToOwn);
        StoreRoom duty = new(store);
        UpException fault = await Assert.ThrowsAsync<UpException>(() => duty.CheckAsync(None));
        Assert.Equal("kubectl delete configmaps victim -n default", fault.NextStep);

        AssertTheIntactBackupStays(server.Layout, backups);

        const string Only = "--only=default/configmaps/victim";
        Assert.Contains("so the backup lacks it", await RunAsync(server, 1, "restore", backups.PathOf("damaged"), Only));
        await RunAsync(server, 0, "restore", backups.PathOf("intact"), Only);
        KubeObject restored = await server.Client.GetAsync(Resources.ConfigMaps, new ObjectKey("default", "victim"), None);
        Assert.Equal(1000, restored.Root.Get("data").Text("a").Length);

        // The damaged revision is still in the store's history.
        await duty.CheckAsync(None);
        Assert.DoesNotContain("was damaged", await RunAsync(server, 0, "backup", "save", backups.PathOf("restored")));
        Assert.Contains("exists", await RunAsync(server, 0, "restore", backups.PathOf("restored"), Only));
    }

    [Fact]
    public async Task A_damaged_claim_is_replaced_only_when_its_volume_outlives_that()
    {
        using TestFolder backups = new();
        await using LoopbackServer server = new();
        ComponentFlag[] inFiles = [new("etcd", "values-in-memory-bytes", "1000"), new("etcd", "snapshot-count", "5")];
        await server.StartAsync(inFiles);
        await server.Client.CreateAsync(Resources.PersistentVolumeClaims, "default", JsonNode.Parse("""
            {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "victim"}, "spec": {"volumeName": "files",
              "storageClassName": "", "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}}
            """)!.AsObject(), None);
        await server.Client.CreateAsync(Resources.PersistentVolumes, "", JsonNode.Parse("""
            {"apiVersion": "v1", "kind": "PersistentVolume",
              "metadata": {"name": "files", "annotations": {"pv.kubernetes.io/provisioned-by": "example.com/nfs"}},
              "spec": {"persistentVolumeReclaimPolicy": "Delete", "claimRef": {"namespace": "default", "name": "victim"},
                "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "nfs": {"server": "192.0.2.1", "path": "/"}}}
            """)!.AsObject(), None);
        await RunAsync(server, 0, "backup", "save", backups.PathOf("intact"));

        // The API server holds claims in memory, so only its next start reads the damage. The log would write the value anew.
        await CheckpointAsync(server);
        await server.StopAsync();
        FlipBit(server, "persistentvolumeclaims/default/victim");
        await server.StartAsync(inFiles);

        const string Only = "--only=default/persistentvolumeclaims/victim";
        Assert.Contains(" patch pv files ", await RunAsync(server, 1, "restore", backups.PathOf("intact"), Only));
        JsonObject retain = new() { ["spec"] = new JsonObject { ["persistentVolumeReclaimPolicy"] = "Retain" } };
        await server.Client.PatchAsync(Resources.PersistentVolumes, new ObjectKey("", "files"), PatchKind.Merge, retain, None);
        Assert.Contains("its volume files, which still exists", await RunAsync(server, 0, "restore", backups.PathOf("intact"), Only));
    }

    /// <summary>Writes the 64 MiB after which a checkpoint is due, and waits for it.</summary>
    private static async Task CheckpointAsync(LoopbackServer server)
    {
        string[] Files() => Directory.GetFiles(server.Layout.Etcd, "*.checkpoint", SearchOption.AllDirectories);
        await Wait.UntilAsync(() => Files().Length > 0);
        string[] first = Files();
        for (int i = 0; i < 70; i++)
        {
            await server.CreateMapAsync($"filler-{i}", 1_000_000);
        }

        await Wait.UntilAsync(() => Files().Except(first).Any());
    }

    private static void AssertTheIntactBackupStays(ClusterLayout layout, TestFolder backups)
    {
        Directory.CreateDirectory(layout.Backups);
        File.WriteAllText(layout.PhraseShownFile, "");
        string Periodic(string source, int daysAgo)
        {
            DateTimeOffset saved = DateTimeOffset.UtcNow.AddDays(-daysAgo);
            string file = Path.Combine(layout.Backups, ClusterBackup.NameAt(saved));
            File.Copy(backups.PathOf(source), file);
            return file;
        }

        string intact = Periodic("intact", daysAgo: 30);
        Periodic("damaged", daysAgo: 1);
        Assert.Equal([intact], new LastCopies(layout, TimeProvider.System).Find());
    }

    private static void FlipBit(LoopbackServer server, string key)
    {
        foreach (string path in Directory.GetFiles(server.Layout.Etcd, "*.values*", SearchOption.AllDirectories))
        {
            using FileStream file = new(path, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite | FileShare.Delete);
            byte[] content = new byte[file.Length];
            file.ReadExactly(content);
            if (content.AsSpan().LastIndexOf(Encoding.ASCII.GetBytes(key)) is >= 0 and var at)
            {
                file.Position = at + 100;
                file.WriteByte((byte)(content[at + 100] ^ 1));
            }
        }
    }

    private static async Task<string> RunAsync(LoopbackServer server, int code, string command, params string[] args)
    {
        using StringWriter output = new();
        int found = await Program.RunAsync(command, [.. args, "--data-dir", server.Layout.DataDir], output, output);
        Assert.True(found == code, $"exit code {found}: {output}");
        return output.ToString();
    }
}
