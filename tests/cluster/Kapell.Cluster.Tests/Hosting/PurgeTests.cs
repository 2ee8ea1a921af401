using System.Text.Json.Nodes;
using Kapell.Cli.Hosted;
using Kapell.Client;
using Kapell.Cluster.Objects;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Testing;
using Xunit;

namespace Kapell.Cluster.Tests.Hosting;

/// <summary><c>kapell cluster delete --purge</c> in a cluster without a manager, so that a fork stays halfway.</summary>
public sealed class PurgeTests
{
    private static readonly CancellationToken None = CancellationToken.None;

    [Fact]
    public async Task The_files_of_an_original_stay_until_its_fork_has_copied_them()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(None);
        await cluster.ApplyAsync(HostingManifest.Definitions);
        await cluster.ApplyAsync("""
            apiVersion: kapell.io/v1alpha1
            kind: Cluster
            metadata: {name: fork}
            spec: {from: {volume: original, withVolumes: true}}
            """);
        JsonObject serves = new() { ["status"] = new JsonObject { ["volume"] = "fork", ["version"] = "1" } };
        await cluster.Client.PatchAsync(
            HostedCluster.Resource, new("default", "fork"), PatchKind.Merge, serves, RequestOptions.For("status"), None);
        await cluster.ApplyAsync(NodeClaim("original", isFilled: true));
        await cluster.ApplyAsync(NodeClaim("fork", isFilled: false));
        ClusterNamespace space = new(cluster.Client, "default", TimeProvider.System);
        ClusterDeletion deletion = new(space, TextWriter.Null);

        await deletion.DeleteAsync("original", purges: true, abandonsVolumes: false);
        Assert.Equal(["fork-n1", "original-n1"], (await space.NodeClaimsAsync()).Select(static claim => claim.Name));

        await cluster.ApplyAsync(NodeClaim("fork", isFilled: true));
        using StringWriter said = new();
        await new ClusterDeletion(space, said, isDryRun: true).DeleteAsync("fork", purges: true, abandonsVolumes: false);
        Assert.Contains("the volume fork would be deleted", said.ToString(), StringComparison.Ordinal);
        Assert.False((await space.GetAsync("fork")).Object.IsDeleting);

        await deletion.DeleteAsync("original", purges: true, abandonsVolumes: false);
        Assert.Equal("fork-n1", Assert.Single(await space.NodeClaimsAsync()).Name);
    }

    /// <summary>The claim of the node <c>n1</c>, for a cluster whose volume has the cluster's name.</summary>
    internal static string NodeClaim(string volume, bool isFilled) => $$"""
        apiVersion: v1
        kind: PersistentVolumeClaim
        metadata:
          name: {{volume}}-n1
          labels: { {{HostedCluster.Label}}: {{volume}}, {{TenantObjects.VolumeLabel}}: {{volume}}, {{TenantObjects.NodeLabel}}: n1 }
          annotations: { {{(isFilled ? $"{NodeClaims.SinceAnnotation}: '2020-01-01T00:00:00Z'" : "")}} }
        spec: {volumeName: lost-{{volume}}, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi} } }
        """;
}
