using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Tests.Testing;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Cluster.Tests.Specs;

/// <summary>
/// Tests that the owner of a status repairs another writer's changes: it compares with the server's copy, not with its last write.
/// </summary>
public sealed class StatusRepairTests(ClusterFixture cluster) : IClassFixture<ClusterFixture>
{
    private static readonly CancellationToken None = TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_pod_marked_not_ready_while_its_node_was_unreachable_becomes_ready_again()
    {
        await cluster.CreateAsync(Resources.Pods, "repair",
            "{metadata: {name: web, labels: {app: web}}, spec: {containers: [{name: a, image: web}]}}");
        await cluster.CreateAsync(Resources.Services, "repair",
            "{metadata: {name: web}, spec: {selector: {app: web}, ports: [{port: 80}]}}");
        await cluster.UntilAsync(Resources.Pods, "repair", "web", static p => IsTrue(p!, "Ready"));
        JsonObject silent = JsonNode.Parse("""{"status":{"conditions":[{"type":"Ready","status":"False"}]}}""")!.AsObject();
        KubeObject marked = await cluster.Client.PatchAsync(Resources.Pods, new ObjectKey("repair", "web"), PatchKind.Strategic, silent,
            RequestOptions.For("status"), None);
        Assert.False(IsTrue(marked, "Ready"));
        await cluster.UntilAsync(Resources.Pods, "repair", "web", static p => IsTrue(p!, "Ready"));
        await cluster.UntilListAsync(Resources.EndpointSlices, "repair",
            static slices => slices.Any(static s => s.Root.Items("endpoints").Any(static e => e.Get("conditions").Bool("ready"))));
    }

    [Fact]
    public async Task The_kubelet_restores_an_overwritten_node_status()
    {
        KubeObject? node = await cluster.UntilAsync(Resources.Nodes, "", "node-1", static n => IsTrue(n!, "Ready"));
        string version = node!.Status.Get("nodeInfo").Text("kubeletVersion");
        JsonObject wrong = JsonNode.Parse("""{"status":{"nodeInfo":{"kubeletVersion":"v0"}}}""")!.AsObject();
        await cluster.Client.PatchAsync(Resources.Nodes, node.Key, PatchKind.Strategic, wrong, RequestOptions.For("status"), None);
        await cluster.JumpAsync(TimeSpan.FromSeconds(11));
        await cluster.UntilAsync(Resources.Nodes, "", "node-1", n => n!.Status.Get("nodeInfo").Text("kubeletVersion") == version);
    }

    private static bool IsTrue(KubeObject o, string condition) =>
        o.Status.Items("conditions").Any(c => c.Text("type") == condition && c.Text("status") == "True");
}
