using Kapell.Machinery;
using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Plugins.InterPodAffinity;
using Kapell.Scheduler.Plugins.NodeAffinity;
using Kapell.Scheduler.Plugins.NodePorts;
using Kapell.Scheduler.Plugins.NodeResources;
using Kapell.Scheduler.Plugins.PodTopologySpread;
using Kapell.Scheduler.Plugins.TaintToleration;
using Xunit;

namespace Kapell.Kube.Tests.Scheduler;

/// <summary>Tests that unschedulable pods are retried only after cluster changes that can make them schedulable.</summary>
public sealed class ClusterChangeTests
{
    private const string WantsDb =
        "{affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone, labelSelector: {matchLabels: {app: "
            + "db}}}]}}, containers: [{name: a}]}";
    private static readonly Dictionary<string, IFilterPlugin> Plugins = new IFilterPlugin[]
    {
        new NodeAffinityPlugin(), new TaintTolerationPlugin(), new NodeResourcesFitPlugin(), new NodePortsPlugin(),
        new PodTopologySpreadPlugin(new PodKinds()),
        new InterPodAffinityPlugin(new PodKinds(), static _ => null),
    }.ToDictionary(static p => p.Name);

    [Theory]
    [InlineData("NodeAffinity", "{nodeSelector: {disk: ssd}}", "node", "{metadata: {name: a, labels: {disk: ssd}}}", true)]
    [InlineData("NodeAffinity", "{nodeSelector: {disk: ssd}}", "node", "{metadata: {name: a}}", false)]
    [InlineData("NodeAffinity", "{nodeSelector: {disk: ssd}}", "gone", "{metadata: {name: p}}", false)]
    [InlineData("TaintToleration", "{}", "node", "{metadata: {name: a}}", true)]
    [InlineData("TaintToleration", "{}", "node", "{metadata: {name: a}, spec: {taints: [{key: k, effect: NoSchedule}]}}", false)]
    [InlineData("NodeResourcesFit", "{containers: [{name: a, resources: {requests: {cpu: 2}}}]}", "gone", "{metadata: {name: p}}", true)]
    [InlineData("NodeResourcesFit", "{containers: [{name: a, resources: {requests: {cpu: 2}}}]}", "placed", "{metadata: {name: p}}", false)]
    [InlineData("NodeResourcesFit", "{containers: [{name: a, resources: {requests: {cpu: 2}}}]}", "node",
        "{metadata: {name: a}, status: {allocatable: {cpu: 1, pods: 9}}}", false)]
    [InlineData("NodeResourcesFit", "{containers: [{name: a, resources: {requests: {cpu: 2}}}]}", "node",
        "{metadata: {name: a}, status: {allocatable: {cpu: 2, pods: 9}}}", true)]
    [InlineData("NodePorts", "{containers: [{name: a, ports: [{hostPort: 80}]}]}", "gone", "{metadata: {name: p}}", false)]
    [InlineData("NodePorts", "{containers: [{name: a, ports: [{hostPort: 80}]}]}", "gone",
        "{metadata: {name: p}, spec: {containers: [{name: a, ports: [{hostPort: 80}]}]}}", true)]
    [InlineData("PodTopologySpread", "{}", "placed", "{metadata: {name: p, namespace: default}}", true)]
    [InlineData("PodTopologySpread", "{}", "placed", "{metadata: {name: p, namespace: other}}", false)]
    [InlineData("InterPodAffinity", WantsDb, "placed", "{metadata: {name: p, namespace: default, labels: {app: db}}}", true)]
    [InlineData("InterPodAffinity", WantsDb, "placed", "{metadata: {name: p, namespace: default, labels: {app: web}}}", false)]
    public void A_plugin_knows_which_changes_can_make_a_pod_schedulable(string plugin, string pod, string what, string changed, bool helps)
    {
        KubeObject o = YamlObject.Of(changed);
        NodeInfo node = new(o.Name);
        node.SetNode(what == "node" ? o : null);
        ClusterChange change = what switch
        {
            "node" => new ClusterChange { Node = node },
            "placed" => new ClusterChange { Placed = new PodInfo(o) },
            _ => new ClusterChange { Gone = new PodInfo(o) },
        };
        Assert.Equal(helps, Plugins[plugin].MayHelp(
            new PodInfo(YamlObject.Of($"{{metadata: {{name: w, namespace: default}}, spec: {pod}}}")), change));
    }
}
