using Kapell.Client;
using Kapell.Machinery;
using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.FirstLight;

[Collection(Lanes.FirstLightNetwork)]
public sealed class SilentNodeTests(LabCluster shared) : FirstLightTest(shared)
{
    private const string Unreachable = "node.kubernetes.io/unreachable";

    [Fact(Explicit = true)]
    public async Task A_node_without_heartbeats_is_tainted_and_loses_its_pods()
    {
        ClusterApi leases = new(Client, "kube-node-lease");
        await leases.UntilAsync(Resources.Leases, Node, static lease => lease.Spec.Text("holderIdentity") == Node);

        // The taint keeps away the DaemonSets of other tests.
        await Cluster.CreateAsync("""
            apiVersion: v1
            kind: Node
            metadata: {name: ghost}
            spec: {taints: [{key: ghost, effect: NoSchedule}]}
            status: {conditions: [{type: Ready, status: "True", reason: KubeletReady, lastHeartbeatTime: "2026-01-01T00:00:00Z"}]}
            """);
        await leases.CreateAsync("""
            apiVersion: coordination.k8s.io/v1
            kind: Lease
            metadata: {name: ghost}
            spec: {holderIdentity: ghost, leaseDurationSeconds: 40, renewTime: "2026-01-01T00:00:00.000000Z"}
            """);
        await Cluster.UntilEventAsync("ghost", "Node ghost event: Registered Node ghost in Controller");
        await Api.CreateAsync(Pod("haunted", $$"""
            nodeName: ghost
            tolerations: [{key: {{Unreachable}}, operator: Exists, effect: NoExecute, tolerationSeconds: 3}]
            {{Nginx}}
            """));

        KubeObject ghost = await Cluster.UntilAsync(Resources.Nodes, "ghost", static n => n.Condition("Ready").Text("status") == "Unknown");
        Assert.Equal("NodeStatusUnknown", ghost.Condition("Ready").Text("reason"));
        Assert.Equal("Kubelet stopped posting node status.", ghost.Condition("Ready").Text("message"));
        await Cluster.UntilAsync(Resources.Nodes, "ghost", static node =>
            node.Spec.Items("taints").Any(taint => taint.Text("key") == Unreachable && taint.Text("effect") == "NoExecute"));
        KubeObject evicted = await Api.UntilAsync(Resources.Pods, "haunted", static pod => pod.IsDeleting);
        Assert.Equal("DeletionByTaintManager", evicted.Condition("DisruptionTarget").Text("reason"));
        await Cluster.DeleteAsync(Resources.Nodes, "ghost");
        await Api.UntilGoneAsync(Resources.Pods, "haunted");
    }
}
