using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Kapell.Machinery.Patches;
using Xunit;

namespace Kapell.Cluster.Tests.Specs;

public sealed class WorkerVolumeTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private const string Larger = """{"spec": {"capacity": {"storage": "2Gi"}}}""";
    private const string Resized = """{"status": {"capacity": {"storage": "2Gi"}}}""";
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    [Fact]
    public async Task Only_its_own_node_creates_grows_and_deletes_a_volume()
    {
        using KubeClient own = await WorkerAsync("own"), other = await WorkerAsync("other");
        KubeObject claim = await ClaimAsync();
        await RefusedAsync(other.CreateAsync(Resources.PersistentVolumes, "", Volume(claim, "own"), None));
        await RefusedAsync(other.CreateAsync(Resources.PersistentVolumes, "", Volume(claim, "other"), None));
        ObjectKey key = (await own.CreateAsync(Resources.PersistentVolumes, "", Volume(claim, "own"), None)).Key;
        await cluster.UntilAsync(Resources.PersistentVolumeClaims, claim.Namespace, claim.Name, c => c?.Status.Text("phase") == "Bound");

        Task Patch(KubeClient node, string patch) =>
            node.PatchAsync(Resources.PersistentVolumes, key, PatchKind.Merge, JsonNode.Parse(patch)!, None);
        Task Resize(KubeClient node) => node.PatchAsync(
            Resources.PersistentVolumeClaims, claim.Key, PatchKind.Merge, JsonNode.Parse(Resized)!, RequestOptions.For("status"), None);
        Task Delete(KubeClient node) => node.DeleteAsync(Resources.PersistentVolumes, key, DeleteOptions.None, None);
        foreach (KubeClient node in new[] { own, other })
        {
            await RefusedAsync(Patch(node, """{"spec": {"claimRef": {"uid": "0"}}}"""));
            await RefusedAsync(Patch(node, """{"metadata": {"finalizers": null}}"""));
            await RefusedAsync(Delete(node));
        }

        await RefusedAsync(Patch(other, Larger));
        await RefusedAsync(Resize(other));
        await Patch(own, Larger);
        await Resize(own);

        await cluster.Client.DeleteAsync(Resources.PersistentVolumeClaims, claim.Key, DeleteOptions.None, None);
        await cluster.UntilAsync(Resources.PersistentVolumes, "", key.Name, static v => v?.Status.Text("phase") == "Released");
        await RefusedAsync(Delete(other));
        await Delete(own);
    }

    [Theory]
    [InlineData("""{"spec": {"local": null, "csi": {"driver": "d", "nodePublishSecretRef": {"namespace": "shop", "name": "s"}}}}""")]
    [InlineData("""{"spec": {"local": {"path": "/etc"}}}""")]
    [InlineData("""{"spec": {"mountOptions": ["suid"]}}""")]
    [InlineData("""{"spec": {"claimRef": null}}""")]
    [InlineData("""{"spec": {"claimRef": {"name": "another"}}}""")]
    [InlineData("""{"metadata": {"name": "pvc-of-another"}}""")]
    public async Task A_worker_creates_no_other_kind_of_volume(string change)
    {
        using KubeClient own = await WorkerAsync("own");
        JsonNode volume = MergePatch.Apply(Volume(await ClaimAsync(), "own"), JsonNode.Parse(change))!;
        await RefusedAsync(own.CreateAsync(Resources.PersistentVolumes, "", volume, None));
    }

    private static async Task RefusedAsync(Task request) =>
        Assert.Matches("forbidden: node .* can only", (await Assert.ThrowsAsync<StatusException>(() => request)).Message);

    private static JsonNode Volume(KubeObject claim, string node) => JsonNode.Parse($$$"""
        {"metadata": {"name": "pvc-{{{claim.Uid}}}", "annotations": {"pv.kubernetes.io/provisioned-by": "kapell.io/local-path"}},
         "spec": {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": "local-path",
          "local": {"path": "/volumes/pvc-{{{claim.Uid}}}"},
          "claimRef": {"namespace": "shop", "name": "{{{claim.Name}}}", "uid": "{{{claim.Uid}}}"},
          "nodeAffinity": {"required": {"nodeSelectorTerms": [
            {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["{{{node}}}"]}]}]}} }}
        """)!;

    private Task<KubeObject> ClaimAsync() => cluster.CreateAsync(Resources.PersistentVolumeClaims, "shop", """
        metadata:
          generateName: data-
          annotations: {volume.kubernetes.io/selected-node: own, volume.kubernetes.io/storage-provisioner: kapell.io/local-path}
        spec: {storageClassName: local-path, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
        """);

    private async Task<KubeClient> WorkerAsync(string name)
    {
        using ClusterClient up = new(cluster.Cluster.Layout, "ca", "super-admin", cluster.Cluster.Server.Port);
        Assert.Null(await JoinRights.EnsureAsync(up, [], None));
        string kubeconfig = cluster.Cluster.KubeconfigFor("system:node:" + name, "system:nodes");
        KubeClient node = new(Kubeconfig.Parse(kubeconfig, "", "the test's").ToRestConfig(), TimeProvider.System);
        await TestKit.Wait.UntilAsync(async () =>
            await Record.ExceptionAsync(() => node.ListAsync(Resources.PersistentVolumes, "", None)) is null);
        return node;
    }
}
