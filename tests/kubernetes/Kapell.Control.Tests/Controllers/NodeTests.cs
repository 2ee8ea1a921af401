using Kapell.Control.Tests.Bench;
using Kapell.Controllers.Nodes;
using Kapell.Controllers.PodGc;
using Kapell.Controllers.Running;
using Kapell.Machinery;

namespace Kapell.Control.Tests.Controllers;

/// <summary>Tests the controllers for node life cycle, pod garbage collection and pod CIDRs.</summary>
public sealed class NodeTests
{
    [Theory]
    [Troubles]
    public void Silent_nodes(Trouble trouble) =>
    Story.Tell(trouble, "nodes pods", [NodeLifecycleController.Create, TaintEvictionController.Create], static story => story
        .Then("three nodes, a pod on each, and one that tolerates everything", static c =>
        {
            foreach (string node in (string[])["n1", "n2", "n3"])
            {
                c.AddNode(node);
                c.Create($"{{apiVersion: v1, kind: Pod, metadata: {{name: on-{node}}}, spec: {{nodeName: {node}, tolerations: [{{key: "
                    + $"node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 60}}], containers: "
                    + $"[{{name: a, image: a}}]}}}}");
            }

            c.Create("{apiVersion: v1, kind: Pod, metadata: {name: tough}, spec: {nodeName: n1, tolerations: [{operator: Exists}], "
                + "containers: [{name: a, image: a}]}}");
            c.RunPods();
        })
        .Then("n1 falls silent", TimeSpan.FromSeconds(10), static c => Beat(c, "n2", "n3"))
        .Then("and is unknown now", TimeSpan.FromSeconds(45), static c => Beat(c, "n2", "n3"))
        .Then("its pods may stay for a minute", TimeSpan.FromSeconds(25), static c => Beat(c, "n2", "n3"))
        .Then("and must go then", TimeSpan.FromSeconds(45), static c => Beat(c, "n2", "n3"))
        .Then("n1 is back", TimeSpan.FromSeconds(10), static c => Beat(c, "n1", "n2", "n3"))
        .Then("n2 gets a taint that drives pods away", TimeSpan.FromSeconds(10), static c =>
        {
            Beat(c, "n1", "n2", "n3");
            c.Change("nodes/n2", "{spec: {taints: [{key: maintenance, effect: NoExecute}]}}");
        })
        .Then("n3 has no room left and is cordoned", TimeSpan.FromSeconds(10), static c =>
        {
            c.SetStatus("nodes/n3", $"{{conditions: [{{type: Ready, status: 'True', lastHeartbeatTime: '{c.Now}', lastTransitionTime: "
                + $"'{c.Now}'}}, {{type: DiskPressure, status: 'True', lastHeartbeatTime: '{c.Now}', lastTransitionTime: '{c.Now}'}}]}}");
            c.Change("nodes/n3", "{spec: {unschedulable: true}}");
        }));

    [Theory]
    [Troubles]
    public void Pods_that_nobody_clears(Trouble trouble) =>
    Story.Tell(trouble, "nodes pods", [PodGarbageCollector.Create], static story => story
        .Then("two nodes, some pods have ended", TimeSpan.FromMinutes(1), static c =>
        {
            c.AddNode("n1");
            c.AddNode("n2");
            for (int i = 0; i < 4; i++)
            {
                c.Create($"{{apiVersion: v1, kind: Pod, metadata: {{name: p{i}}}, spec: {{nodeName: n{1 + (i % 2)}, containers: [{{name: "
                    + $"a, image: a}}]}}}}");
                c.SetStatus($"pods/p{i}", $"{{phase: {(i < 3 ? "Succeeded" : "Running")}}}");
                c.Pass(TimeSpan.FromSeconds(1));
            }
        })
        .Then("n2 is deleted", TimeSpan.FromSeconds(15), static c => c.Delete("nodes/n2"))
        .Then("and is given up", TimeSpan.FromMinutes(2), static _ => { })
        .Then("a machine is off for good", TimeSpan.FromMinutes(1), static c =>
        {
            c.Create("{apiVersion: v1, kind: Pod, metadata: {name: stuck}, spec: {nodeName: n1, containers: [{name: a, image: a}]}}");
            c.SetStatus("pods/stuck", "{phase: Running}");
            c.Delete("pods/stuck");
            c.SetStatus("nodes/n1", $"{{conditions: [{{type: Ready, status: Unknown, lastHeartbeatTime: '{c.Now}', lastTransitionTime: "
                + $"'{c.Now}'}}]}}");
            c.Change("nodes/n1", "{spec: {taints: [{key: node.kubernetes.io/out-of-service, effect: NoExecute}]}}");
        }), new ControllerOptions { TerminatedPodGcThreshold = 2 });

    [Theory]
    [Troubles]
    public void Addresses_for_pods(Trouble trouble) => Story.Tell(trouble, "nodes", [NodeIpamController.Create], static story => story
        .Then("room for two nodes, one has its own addresses", static c =>
        {
            c.Create("{apiVersion: v1, kind: Node, metadata: {name: n0}, spec: {podCIDR: 10.1.0.0/25, podCIDRs: [10.1.0.0/25]}}");
            c.Create("{apiVersion: v1, kind: Node, metadata: {name: n1}}");
        })
        .Then("a third one comes", static c => c.Create("{apiVersion: v1, kind: Node, metadata: {name: n2}}"))
        .Then("the first goes", TimeSpan.FromMinutes(1), static c => c.Delete("nodes/n0")),
        new ControllerOptions { AllocateNodeCidrs = true, ClusterCidr = "10.1.0.0/24", NodeCidrMaskSize = 25 });

    private static void Beat(FakeCluster cluster, params string[] nodes)
    {
        foreach (string node in nodes)
        {
            KubeObject now = cluster.Get("nodes/" + node);
            string since = now.Status.Items("conditions").First().Text("lastTransitionTime");
            cluster.SetStatus("nodes/" + node,
                $"{{conditions: [{{type: Ready, status: 'True', lastHeartbeatTime: '{cluster.Now}', lastTransitionTime: '{since}'}}]}}");
        }
    }
}
