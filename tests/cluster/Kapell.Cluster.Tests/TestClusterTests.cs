using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Testing;
using Xunit;

namespace Kapell.Cluster.Tests;

/// <summary>Tests the public behavior of the package Kapell.Testing.</summary>
public sealed class TestClusterTests
{
    private const string Widgets = """
        apiVersion: apiextensions.k8s.io/v1
        kind: CustomResourceDefinition
        metadata: {name: widgets.example.com}
        spec:
          group: example.com
          scope: Namespaced
          names: {plural: widgets, singular: widget, kind: Widget}
          versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {size: {type: integer}}}}}}}]
        """;

    private static readonly GroupVersionResource Widget = new("example.com", "v1", "widgets");
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    [Fact]
    public async Task Clusters_run_side_by_side_and_leave_nothing_behind()
    {
        TestCluster[] clusters =
            await Task.WhenAll(Enumerable.Range(0, 3)
                .Select(_ => TestCluster.StartAsync(new TestClusterOptions { ApiServerOnly = true }, None)));
        await clusters[0].ApplyAsync("{apiVersion: v1, kind: ConfigMap, metadata: {name: only-here}}", cancellation: None);
        int[] found = await Task.WhenAll(
            clusters.Select(async c =>
                (await c.Client.ListAsync(Resources.ConfigMaps, "default", None)).Items.Count(m => m.Name == "only-here")));
        Assert.Equal([1, 0, 0], found);
        string[] folders = [.. clusters.Select(c => Path.GetDirectoryName(c.KubeconfigPath)!)];
        await Task.WhenAll(clusters.Select(c => c.DisposeAsync().AsTask()));
        Assert.DoesNotContain(folders, Directory.Exists);
    }

    [Fact]
    public async Task Definitions_are_served_when_the_cluster_has_started()
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("kapell-manifests-");
        try
        {
            await File.WriteAllTextAsync(Path.Combine(folder.CreateSubdirectory("crd").FullName, "widgets.yaml"),
                Widgets + "\n---\n{apiVersion: example.com/v1, kind: Widget, metadata: {name: a}}\n", None);
            await using TestCluster cluster =
                await TestCluster.StartAsync(new TestClusterOptions { ApiServerOnly = true, Manifests = [folder.FullName] }, None);
            Assert.Equal("a", (await cluster.Client.GetAsync(Widget, new ObjectKey("default", "a"), None)).Name);
            TestClusterException e = await Assert.ThrowsAsync<TestClusterException>(
                () => cluster.ApplyAsync("{apiVersion: example.com/v1, kind: Widget, metadata: {name: b}, spec: {size: large}}",
                    cancellation: None));
            Assert.Contains("spec.size", e.Message, StringComparison.Ordinal);
            e = await Assert.ThrowsAsync<TestClusterException>(
                () => cluster.ApplyAsync("{apiVersion: example.com/v1, kind: Gadget, metadata: {name: b}}", cancellation: None));
            Assert.Contains("serves no Gadget of example.com/v1", e.Message, StringComparison.Ordinal);
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }

    [Fact]
    public async Task Containers_do_what_the_rules_say_on_every_node()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(new TestClusterOptions { Nodes = 2 }, None);
        cluster.Rules.ForImage("worker", "exit=3,log=no work");
        string space = await cluster.CreateNamespaceAsync(cancellation: None);
        foreach (string node in (string[])["node-1", "node-2"])
        {
            await cluster.ApplyAsync($$"""
                apiVersion: v1
                kind: Pod
                metadata: {name: on-{{node}} }
                spec: {nodeName: {{node}}, restartPolicy: Never, containers: [{name: a, image: worker}]}
                """, space, None);
            KubeObject pod = await cluster.UntilAsync(
                () => cluster.Client.GetAsync(Resources.Pods, new ObjectKey(space, "on-" + node), None),
                p => p.Status.Text("phase") == "Failed", cancellation: None);
            Assert.Equal(3, pod.Status.Items("containerStatuses").Single().Get("state").Get("terminated").Long("exitCode"));
            using HttpRequestMessage request = new(HttpMethod.Get, $"/api/v1/namespaces/{space}/pods/{pod.Name}/log");
            using HttpResponseMessage log = await cluster.Client.SendAsync(request, None);
            Assert.Equal("no work\n", await log.Content.ReadAsStringAsync(None));
        }

        TimeoutException e = await Assert.ThrowsAsync<TimeoutException>(
            () => cluster.UntilAsync(() => Task.FromResult(1), n => n == 2, TimeSpan.FromMilliseconds(1), None));
        Assert.Contains($"last: 1\npod {space}/on-node-1: Failed", e.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Dependents_of_a_new_custom_kind_are_garbage_collected_at_once()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(cancellation: None);
        await cluster.ApplyAsync(Widgets + "\n---\n{apiVersion: example.com/v1, kind: Widget, metadata: {name: owner}}\n",
            cancellation: None);
        KubeObject owner = await cluster.Client.GetAsync(Widget, new ObjectKey("default", "owner"), None);
        await cluster.ApplyAsync($$"""
            apiVersion: v1
            kind: ConfigMap
            metadata: {name: owned, ownerReferences: [{apiVersion: example.com/v1, kind: Widget, name: owner, uid: {{owner.Uid}} }]}
            """, cancellation: None);
        await cluster.Client.DeleteAsync(Widget, owner.Key, DeleteOptions.None, None);
        await cluster.UntilAsync(
            () => cluster.Client.ListAsync(Resources.ConfigMaps, "default", None), maps => maps.Items.All(m => m.Name != "owned"),
            TimeSpan.FromSeconds(20), None);
    }

    [Fact]
    public async Task Another_user_may_do_what_roles_allow()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(new TestClusterOptions { ApiServerOnly = true }, None);
        using KubeClient jane = new(Kubeconfig.Parse(cluster.KubeconfigFor("jane", "readers", "dev"), "/", "jane").ToRestConfig(),
            cluster.Clock);
        StatusException e = await Assert.ThrowsAsync<StatusException>(() => jane.ListAsync(Resources.ConfigMaps, "default", None));
        Assert.Contains("User \"jane\" cannot list resource \"configmaps\"", e.Message, StringComparison.Ordinal);
        await cluster.ApplyAsync("""
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRole
            metadata: {name: reader}
            rules: [{apiGroups: [""], resources: [configmaps], verbs: [list]}]
            ---
            apiVersion: rbac.authorization.k8s.io/v1
            kind: ClusterRoleBinding
            metadata: {name: readers}
            roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: reader}
            subjects: [{apiGroup: rbac.authorization.k8s.io, kind: Group, name: readers}]
            """, cancellation: None);
        await cluster.UntilAsync(() => jane.ListAsync(Resources.ConfigMaps, "default", None), static _ => true, cancellation: None);
    }
}
