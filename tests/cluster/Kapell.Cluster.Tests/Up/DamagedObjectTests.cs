using System.Text;
using System.Text.Json.Nodes;
using Kapell.Cli;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Settings;
using Kapell.Machinery;
using Kapell.TestKit;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class DamagedObjectTests
{
    private static readonly ComponentFlag[] InFiles = [new("etcd", "values-in-memory-bytes", "1"), new("etcd", "snapshot-count", "5")];

    private static CancellationToken None => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_lone_server_names_a_damaged_object_saves_the_rest_and_restores_it_alone()
    {
        using TestFolder backups = new();
        await using LoopbackServer server = new();
        await server.StartAsync(InFiles);
        await server.CreateMapAsync("victim", 1000);
        await RunAsync(server, 0, "backup", "save", backups.PathOf("intact"));
        await StopAndDamageAsync(server, "/default/victim");
        await server.StartAsync(InFiles);

        Assert.Contains("default/configmaps/victim was damaged", await RunAsync(server, 0, "backup", "save", backups.PathOf("damaged")));
        DamageCheck duty = server.Role.Damage;
        UpException fault = await Assert.ThrowsAsync<UpException>(() => duty.RunAsync(None));
        Assert.Contains(" && kubectl delete configmaps victim -n default;", fault.NextStep, StringComparison.Ordinal);

        AssertTheIntactBackupStays(server.Layout, backups);

        const string Only = "--only=default/configmaps/victim";
        Assert.Contains("so the backup lacks it", await RunAsync(server, 1, "restore", backups.PathOf("damaged"), Only));
        await RunAsync(server, 0, "restore", backups.PathOf("intact"), Only);
        KubeObject restored = await server.Client.GetAsync(Resources.ConfigMaps, new ObjectKey("default", "victim"), None);
        Assert.Equal(1000, restored.Root.Get("data").Text("a").Length);

        // The damaged revision is still in the store's history.
        await duty.RunAsync(None);
        Assert.DoesNotContain("was damaged", await RunAsync(server, 0, "backup", "save", backups.PathOf("restored")));
        Assert.Contains("exists", await RunAsync(server, 0, "restore", backups.PathOf("restored"), Only));
    }

    [Fact]
    public async Task A_server_starts_although_its_own_objects_are_damaged()
    {
        await using LoopbackServer server = new();
        await server.StartAsync(InFiles);
        await StopAndDamageAsync(server, "/priorityclasses/system-node-critical");
        FlipBit(server, "/namespaces/kube-node-lease");
        await server.StartAsync(InFiles);

        ObjectKey space = new("", "kube-node-lease");
        StatusException unread = await Assert.ThrowsAsync<StatusException>(() => server.Client.GetAsync(Resources.Namespaces, space, None));
        Assert.Equal("StorageReadError", unread.Status.Reason);
        await server.Client.DeleteAsync(Resources.Namespaces, space, DeleteOptions.None, None);
    }

    [Fact]
    public async Task A_damaged_claim_is_replaced_only_when_its_volume_outlives_that()
    {
        using TestFolder backups = new();
        await using LoopbackServer server = new();
        await server.StartAsync(InFiles);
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
        await StopAndDamageAsync(server, "persistentvolumeclaims/default/victim");
        await server.StartAsync(InFiles);

        const string Only = "--only=default/persistentvolumeclaims/victim";
        Assert.Contains(" patch pv files ", await RunAsync(server, 1, "restore", backups.PathOf("intact"), Only));
        StatusException refusal = await Assert.ThrowsAsync<StatusException>(() =>
            server.Client.DeleteAsync(Resources.PersistentVolumeClaims, new ObjectKey("default", "victim"), DeleteOptions.None, None));
        Assert.Contains(" patch pv files ", refusal.Message, StringComparison.Ordinal);
        JsonObject retain = new() { ["spec"] = new JsonObject { ["persistentVolumeReclaimPolicy"] = "Retain" } };
        await server.Client.PatchAsync(Resources.PersistentVolumes, new ObjectKey("", "files"), PatchKind.Merge, retain, None);
        Assert.Contains("its volume files, which still exists", await RunAsync(server, 0, "restore", backups.PathOf("intact"), Only));
    }

    [Fact]
    public async Task A_running_server_writes_a_damaged_object_back_from_its_cache()
    {
        using TestFolder backups = new();
        await using LoopbackServer server = new();
        await server.StartAsync(InFiles);
        KubeObject made = await server.CreateMapAsync("victim", 1000);
        await server.CreateMapAsync("large", 300_000); // flushes the store's write buffer
        await server.CreateMapAsync("other");
        FlipBit(server, "/default/victim");
        await RunAsync(server, 0, "backup", "save", backups.PathOf("finds-the-damage"));

        await server.Role.Damage.RunAsync(None);

        Assert.DoesNotContain("was damaged", await RunAsync(server, 0, "backup", "save", backups.PathOf("repaired")));
        KubeObject repaired = await server.Client.GetAsync(Resources.ConfigMaps, made.Key, None);
        Assert.Equal((made.Uid, 1000), (repaired.Uid, repaired.Root.Get("data").Text("a").Length));
        Assert.NotEqual(made.ResourceVersion, repaired.ResourceVersion);
    }

    [Fact]
    public async Task A_damaged_namespace_is_restored_without_losing_its_objects()
    {
        using TestFolder backups = new();
        await using LoopbackServer server = new();
        await server.StartAsync(InFiles);
        static JsonObject Named(string name) => new()
        {
            ["metadata"] = new JsonObject { ["name"] = name, ["labels"] = new JsonObject { ["team"] = "a" } },
        };
        await server.Client.CreateAsync(Resources.Namespaces, "", Named("shop"), None);
        await RunAsync(server, 0, "backup", "save", backups.PathOf("intact"));
        KubeObject later = await server.Client.CreateAsync(Resources.ConfigMaps, "shop", Named("later"), None);
        await StopAndDamageAsync(server, "/registry/namespaces/shop");
        await server.StartAsync(InFiles);

        await RunAsync(server, 0, "restore", backups.PathOf("intact"), "--only=shop");

        KubeObject restored = await server.Client.GetAsync(Resources.Namespaces, new ObjectKey("", "shop"), None);
        Assert.Equal(("a", false), (restored.Labels["team"], restored.IsDeleting));
        Assert.Equal(later.Uid, (await server.Client.GetAsync(Resources.ConfigMaps, later.Key, None)).Uid);
    }

    [Theory]
    [InlineData("snapshot")]
    [InlineData("change log")]
    public async Task A_server_takes_a_damaged_object_from_its_backup_after_a_start(string part)
    {
        await using LoopbackServer server = new();
        await server.StartAsync(InFiles);
        KubeObject made = await server.CreateMapAsync("victim", 1000);
        await RunAsync(server, 0, "backup", "save");
        if (part == "change log")
        {
            await server.TouchMapAsync("victim", 1);
            string backup = Assert.Single(ClusterBackup.List(server.Layout.Backups)).FullName;
            Assert.True(await new BackupLogWriter(server.Layout, backup, server.Members, TimeProvider.System).ExtendAsync(None));
        }

        await StopAndDamageAsync(server, "/default/victim");
        await server.StartAsync(InFiles);

        KubeObject repaired = await RepairAsync(server, Resources.ConfigMaps, made.Key);

        Assert.Equal((made.Uid, 1000), (repaired.Uid, repaired.Root.Get("data").Text("a").Length));
        Assert.Equal(part == "change log", repaired.Annotations.ContainsKey("n"));
        await Wait.UntilAsync(async () => !await server.Role.Damage.IsSuspectedAsync(None));
    }

    [Fact]
    public async Task No_deletion_is_advised_while_a_backup_cannot_be_searched()
    {
        await using LoopbackServer server = new();
        await server.StartAsync(InFiles);
        KubeObject made = await server.CreateMapAsync("victim", 1000);
        await RunAsync(server, 0, "backup", "save");
        await StopAndDamageAsync(server, "/default/victim");
        using (ScratchFolder.Take(server.Layout))
        {
            await server.StartAsync(InFiles);
            UpException fault = await UnrepairedAsync(server);
            Assert.Contains("A backup may have it", fault.Why, StringComparison.Ordinal);
            Assert.DoesNotContain("kubectl", fault.NextStep, StringComparison.Ordinal);
        }

        Assert.Equal(made.Uid, (await RepairAsync(server, Resources.ConfigMaps, made.Key)).Uid);
    }

    [Fact]
    public async Task A_backup_from_before_the_last_write_repairs_nothing()
    {
        await using LoopbackServer server = new();
        await server.StartAsync(InFiles);
        await server.CreateMapAsync("victim", 1000);
        await RunAsync(server, 0, "backup", "save");
        await server.TouchMapAsync("victim", 1);
        await StopAndDamageAsync(server, "/default/victim");
        await server.StartAsync(InFiles);

        Assert.Contains("neither a running server nor a backup", (await UnrepairedAsync(server)).Why, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_printed_command_deletes_the_role_that_the_administrator_would_need_for_that()
    {
        Programs.Require("kubectl");
        await using LoopbackServer server = new();
        await server.StartAsync(InFiles);
        await StopAndDamageAsync(server, "/registry/clusterroles/cluster-admin");
        await server.StartAsync(InFiles);

        await TestProcess.RunAsync("sh", "-c", (await UnrepairedAsync(server)).NextStep.Split("; ")[0]);

        await server.StartAsync(InFiles);
        KubeObject role = await server.Client.GetAsync(Resources.ClusterRoles, new ObjectKey("", "cluster-admin"), None);
        Assert.NotEmpty(role.Root.Items("rules"));
    }

    [Fact]
    public async Task A_lone_server_with_a_damaged_log_names_the_restore_also_in_its_status()
    {
        await using LoopbackServer server = new();
        await server.StartAsync();
        foreach (string name in (string[])["victim", "later", "last"])
        {
            await server.CreateMapAsync(name, 1000);
        }

        await RunAsync(server, 0, "backup", "save");
        await server.StopAsync();
        FlipBit(server, "/default/victim", "*.wal");

        UpException refusal = await Assert.ThrowsAsync<UpException>(() => server.StartAsync());
        await server.StopAsync();

        Assert.Contains("&& kapell restore --at now", refusal.NextStep, StringComparison.Ordinal);
        Assert.Contains(refusal.NextStep, await RunAsync(server, 3, "status"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_only_voter_repairs_its_log_before_it_stops()
    {
        await using LoopbackServer server = new();
        server.Options = server.Options with { Durable = true };
        await server.StartAsync();
        foreach (string name in (string[])["victim", "later", "last"])
        {
            await server.CreateMapAsync(name, 1000);
        }

        FlipBit(server, "/default/victim", "*.wal");
        await server.StopAsync();
        await server.StartAsync();

        Assert.Equal("victim", (await server.Client.GetAsync(Resources.ConfigMaps, new ObjectKey("default", "victim"), None)).Name);
        Assert.NotEmpty(Directory.GetFiles(Path.Combine(server.Layout.Etcd, "member", "snap", "damaged")));
    }

    private static async Task<UpException> UnrepairedAsync(LoopbackServer server) => Assert.IsType<UpException>(await Wait.ForAsync(
        () => Record.ExceptionAsync(() => server.Role.Damage.RunAsync(None)).AsTask(), static fault => fault is not null));

    /// <summary>Repeats the server's duty until the object can be read. The store takes a moment to find that no member has it.</summary>
    private static async Task<KubeObject> RepairAsync(LoopbackServer server, GroupVersionResource resource, ObjectKey key)
    {
        await Wait.UntilAsync(async () =>
        {
            await server.Role.Damage.RunAsync(None);
            return await Record.ExceptionAsync(() => server.Client.GetAsync(resource, key, None)) is null;
        });
        return await server.Client.GetAsync(resource, key, None);
    }

    /// <summary>A running API server would repair the object from its cache, and a start would write it anew from the log.</summary>
    private static async Task StopAndDamageAsync(LoopbackServer server, string key)
    {
        await CheckpointAsync(server);
        await server.StopAsync();
        FlipBit(server, key);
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

    private static void FlipBit(LoopbackServer server, string key, string files = "*.values*")
    {
        foreach (string path in Directory.GetFiles(server.Layout.Etcd, files, SearchOption.AllDirectories))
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
