using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Manifests;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Volumes;
using Kapell.Kubelet.LocalPath;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests.Up;

public sealed class UncopiedClaimsTests
{
    private const string Size = "accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}";

    private static CancellationToken None => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_period_without_effect_and_a_claim_without_its_volume_are_named()
    {
        static string Claim(string name, string volume, string annotations, string storageClass = "") => $$"""
            ---
            {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {namespace: default, name: {{name}}, annotations: { {{annotations}} } },
             spec: {volumeName: {{volume}}, storageClassName: '{{storageClass}}', {{Size}} } }

            """;
        static string Class(string name, string provisioner) =>
            $"---\n{{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {{name: {name}}}, provisioner: {provisioner}}}\n";
        string objects = """
            ---
            {apiVersion: v1, kind: PersistentVolume, metadata: {name: share},
             spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, nfs: {server: nas.test, path: /photos}}}

            """
            + Class("disks", LocalPathName.Provisioner) + Class("cloud", "cloud.test")
            + Claim("restored", "gone", "", "disks") + Claim("foreign", "remote", "", "cloud")
            + Claim("photos", "share", "kapell.io/backup: 1h") + Claim("cache", "share", "kapell.io/backup: never")
            + Claim("db", "deleted", "pv.kubernetes.io/bind-completed: 'yes', volume.kubernetes.io/selected-node: two, "
                + $"volume.kubernetes.io/storage-provisioner: {LocalPathName.Provisioner}");
        await using LoopbackServer server = new();
        await server.StartAsync();
        await new Applier(server.Client, "test", TimeProvider.System)
            .ApplyAsync(ManifestFiles.Parse(Encoding.UTF8.GetBytes(objects), "test"), "", None);
        foreach (string lost in (string[])["db", "restored", "foreign"])
        {
            await server.Client.PatchAsync(Resources.PersistentVolumeClaims, new ObjectKey("default", lost), PatchKind.Merge,
                new JsonObject { ["status"] = new JsonObject { ["phase"] = "Lost" } }, RequestOptions.For("status"), None);
        }

        ProblemException idle = Assert.Single(await UncopiedClaims.FindIdlePeriodsAsync(server.Client, None));
        Assert.StartsWith("kubectl annotate pvc photos --namespace default kapell.io/backup-", idle.NextStep, StringComparison.Ordinal);

        // A claim may have moved since two has provisioned it.
        IReadOnlyList<LocalClaim> claims = await LocalClaims.ListWithLostAsync(server.Client, None);
        Assert.Equal(["default/db", "default/restored"], claims.Where(static c => c.MayBeOn("three")).Select(static c => c.Name));
    }
}
