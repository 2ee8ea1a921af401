using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using Kapell.Cli.Up;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Restoring;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Trees;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Storage;
using Kapell.Testing;
using Kapell.TestKit;
using Microsoft.Extensions.Time.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class NodeVolumesTests
{
    private static CancellationToken None => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_volume_goes_from_its_kubelet_into_a_backup_and_back_and_a_lost_node_is_named()
    {
        await using LoopbackServer server = new();
        ClusterOptions options = server.Options with { ApiServerOnly = false, LeaderElection = false };
        await using ClusterHost host = new(options, new BridgedNodes(options, TimeProvider.System), TimeProvider.System, TextWriter.Null);
        await host.StartAsync(None);
        ClusterLayout layout = server.Layout;
        using KubeClient client = ClusterRequests.AsAdministrator(layout, server.Options.SecurePort, TimeProvider.System);
        LocalClaim claim = await CreateVolumeAsync(client, "one");
        await CreateVolumeAsync(client, "lost");
        string file = Path.Combine(Directory.CreateDirectory(Path.Combine(layout.Volumes, claim.Volume)).FullName, "rows");
        byte[] rows = new byte[5 << 20]; // more than the API server accepts for an object
        rows[^1] = 1;
        await File.WriteAllBytesAsync(file, rows, None);
        await TestProcess.RunAsync("ln", file, file + "\nagain");

        // Another server's folder has the cluster's keys, but none of its volumes.
        using TestFolder folder = new();
        ClusterLayout other = new(folder.Path);
        Directory.CreateSymbolicLink(other.Pki, layout.Pki);
        string backup = folder.PathOf("all.backup");
        BackupFacts saved = await new ClusterBackup(other, TimeProvider.System) { Cluster = (client, "other") }
            .SaveAsync(backup, server.Options.EtcdPort, withVolumes: true, None);
        Assert.Equal("the backup lacks files of the claim shop/lost on lost: node lost is removed, or runs an older program",
            saved.LeftOut);

        NodeVolumes nodes = new(client, other, TimeProvider.System);
        using StringWriter warnings = new();
        using BackupVolumes files = new(other.Volumes, backup, BackupPhrase.Ensure(layout), claim.Volume.Equals,
            new VolumeProgress(TimeProvider.System, null), warnings);
        Assert.Equal(VolumeContent.Files, await nodes.LookAsync(claim, None));
        FolderTree.Delete(layout.Volumes);
        Assert.Equal(VolumeContent.Missing, await nodes.LookAsync(claim, None));
        await files.SendAsync(claim, nodes, limits: [], None);
        Assert.True(rows.SequenceEqual(File.ReadAllBytes(file)));

        await File.WriteAllTextAsync(file, "newer", None);
        await Assert.ThrowsAnyAsync<Exception>(() => files.SendAsync(claim, nodes, limits: [], None));
        Assert.Equal("newer", await File.ReadAllTextAsync(file + "\nagain", None));
        Assert.Empty(warnings.ToString());

        // A server of an earlier release asks without the header, and gets tar.
        Uri route = new("/api/v1/nodes/one/proxy/localVolumes/pvc-one", UriKind.Relative);
        using HttpResponseMessage tar = await client.SendAsync(new HttpRequestMessage(HttpMethod.Get, route), None);
        using MemoryStream sent = new(await tar.Content.ReadAsByteArrayAsync(None));
        Assert.Equal(2, VolumeArchive.Read(sent, claim.Volume, isFromKubelet: true).OfType<FileEntry>().Count());

        // A deleted claim returns to its node. The cluster plays the backup, and an empty one is where the claim is missing.
        FolderTree.Delete(layout.Volumes);
        await using TestCluster live = await TestCluster.StartAsync(new TestClusterOptions { ApiServerOnly = true }, None);
        KubeObject space = await client.CreateAsync(Resources.Namespaces, "", JsonNode.Parse("""{"metadata": {"name": "shop"}}""")!, None);
        ClaimRestore restore =
            new(new BackupObjects(client, space, [], [], []), live.Client, files, nodes, "other", TimeProvider.System, isDryRun: false);
        JsonObject deleted = JsonNode.Parse("""{"metadata": {"name": "one"}, "spec": {"volumeName": "pvc-one"}}""")!.AsObject();
        Assert.Equal("with its files from the backup, on one", await restore.PrepareAsync(deleted, false, None));
        Assert.Equal("one", Assert.Single(await LocalClaims.ListAsync(live.Client, None)).Node);
        Assert.True(rows.SequenceEqual(File.ReadAllBytes(file)));

        // An undo takes what the node has kept. It is refused while a node that may have done so is silent.
        await File.WriteAllTextAsync(file, "newer", None);
        Assert.True(new DeletedVolumes(layout.Volumes).TryKeep(claim.Volume, "", DateTimeOffset.MaxValue));
        Directory.CreateDirectory(Path.GetDirectoryName(file)!);
        await using TestCluster next = await TestCluster.StartAsync(new TestClusterOptions { ApiServerOnly = true }, None);
        await next.Client.CreateAsync(Resources.Nodes, "", JsonNode.Parse("""{"metadata": {"name": "lost"}}""")!, None);
        BackupObjects objects = new(client, space, [], [], []);
        ClaimRestore undo = new(objects, next.Client, files, nodes, "other", TimeProvider.System, isDryRun: false) { IsUndo = true };
        Assert.Equal("with its files as they were when it was deleted, on one", await undo.PrepareAsync(deleted, false, None));
        Assert.Equal("newer", await File.ReadAllTextAsync(file, None));

        // In a folder that server and worker share, the files of an interrupted undo stay the worker's.
        await using TestCluster third = await TestCluster.StartAsync(new TestClusterOptions { ApiServerOnly = true }, None);
        using BackupVolumes shared = new(layout.Volumes, "", "", static _ => false, new(TimeProvider.System, null), warnings)
        {
            IsShared = true,
        };
        ClaimRestore repeated = new(objects, third.Client, shared, nodes, "other", TimeProvider.System, isDryRun: false);
        Assert.Equal("with the files that are still on one", await repeated.PrepareAsync(deleted, false, None));

        // A second undo to the same moment takes the backup's files, and names the folder of the first undo's claim.
        Assert.True(new DeletedVolumes(layout.Volumes).TryKeep(claim.Volume, $"{Guid.NewGuid()}", DateTimeOffset.MaxValue));
        await using TestCluster fourth = await TestCluster.StartAsync(new TestClusterOptions { ApiServerOnly = true }, None);
        ClaimRestore again = new(objects, fourth.Client, files, nodes, "other", TimeProvider.System, isDryRun: false) { IsUndo = true };
        Assert.Contains("has also kept its folder", await again.PrepareAsync(deleted, false, None), StringComparison.Ordinal);

        // A claim whose folder is lost, and that no backup has, starts empty only on request.
        FolderTree.Delete(layout.Volumes);
        using BackupVolumes none = new(other.Volumes, "", "", static _ => false, new(TimeProvider.System, null), warnings);
        ClaimRestore Mending(bool allowsEmpty) =>
            new(objects, client, none, nodes, "other", TimeProvider.System, isDryRun: false) { AllowsEmpty = allowsEmpty };
        await Assert.ThrowsAsync<UpException>(() => Mending(allowsEmpty: false).MendAsync(KubeObject.From(deleted), false, None));
        string? note = await Mending(allowsEmpty: true).MendAsync(KubeObject.From(deleted), isNamed: false, None);
        Assert.StartsWith("EMPTY", note, StringComparison.Ordinal);
        Assert.Equal(VolumeContent.Empty, await nodes.LookAsync(claim, None));

        JsonObject lost = JsonNode.Parse("""{"metadata": {"name": "lost"}, "spec": {"volumeName": "pvc-lost"}}""")!.AsObject();
        UpException refusal = await Assert.ThrowsAsync<UpException>(() => undo.PrepareAsync(lost, false, None));
        Assert.StartsWith("lost may have its newest files", refusal.Why, StringComparison.Ordinal);
    }

    [Fact]
    [SupportedOSPlatform("linux")]
    public async Task A_backup_fails_for_a_volume_that_leaves_the_server_before_its_turn()
    {
        await using LoopbackServer server = new();
        await server.StartAsync();
        LocalClaim claim = await CreateVolumeAsync(server.Client, "one");
        string folder = Path.Combine(server.Layout.Volumes, claim.Volume);
        foreach (string volume in (string[])[folder, Path.Combine(server.Layout.Volumes, "pvc-first")])
        {
            await File.WriteAllTextAsync(Path.Combine(Directory.CreateDirectory(volume).FullName, "rows"), "row", None);
        }

        FakeTimeProvider clock = new() { AutoAdvanceAmount = TimeSpan.FromMinutes(1) };
        VolumeProgress moving = new(clock, _ => FolderTree.Delete(folder));
        using MemoryStream file = new(capacity: 1 << 16);
        file.Write(new byte[1024]);
        using VolumeSections sections = new(file, BackupPhrase.Ensure(server.Layout));
        VolumeBackup backup = new(sections, server.Layout, moving, TimeProvider.System);

        await backup.WriteAsync((server.Client, "one"), new PartBackup([], sections, server.Layout, moving, TimeProvider.System), None);

        Assert.True(backup.LacksClaims);
        Assert.Contains("has left this server during the backup", Assert.Single(backup.LeftOut), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("kapell.io/local-path", "unclaimed/pvc-a")]
    [InlineData("", null)]
    public void A_provisioned_volume_counts_also_after_its_claim_is_cleared(string provisioner, string? name) =>
        Assert.Equal(name, LocalClaims.Of(KubeObject.From(JsonNode.Parse($$"""
            {"metadata":{"name":"pvc-a","annotations":{"pv.kubernetes.io/provisioned-by":"{{provisioner}}"} },
             "spec":{"nodeAffinity":{"required":{"nodeSelectorTerms":[{"matchExpressions":[
               {"key":"kubernetes.io/hostname","operator":"In","values":["one"]}]}]} } } }
            """)!))?.Name);

    private static async Task<LocalClaim> CreateVolumeAsync(KubeClient client, string node) =>
        LocalClaims.Of(await client.CreateAsync(Resources.PersistentVolumes, "", JsonNode.Parse($$"""
            {"metadata":{"name":"pvc-{{node}}","annotations":{"pv.kubernetes.io/provisioned-by":"kapell.io/local-path"} },
             "spec":{"capacity":{"storage":"1Mi"},"accessModes":["ReadWriteOnce"],"claimRef":{"namespace":"shop","name":"{{node}}"},
              "local":{"path":"/volumes/pvc-{{node}}"},"nodeAffinity":{"required":{"nodeSelectorTerms":[{"matchExpressions":[
               {"key":"kubernetes.io/hostname","operator":"In","values":["{{node}}"]}]}]} } } }
            """)!, None))!;
}
