using Kapell.Machinery;
using Kapell.Scheduler;
using Kapell.Scheduler.Cache;
using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Plugins.NodeAffinity;
using Kapell.Scheduler.Plugins.NodeResources;
using Kapell.Scheduler.Plugins.TaintToleration;

namespace Kapell.Kube.Tests.Autoscaler;

/// <summary>The nodes and pods that the autoscaler sees in one scan.</summary>
internal sealed class TrialCluster
{
    private readonly List<KubeObject> _nodes = [];
    private readonly List<KubeObject> _pods = [];

    public PlacementTrial Trial { get; } = new(new SchedulerCache(),
        [new TaintTolerationPlugin(), new NodeAffinityPlugin(), new NodeResourcesFitPlugin()]);

    /// <summary>Adds a node.</summary>
    /// <param name="more">Further metadata fields.</param>
    public KubeObject Node(string name, string more = "", string spec = "")
    {
        _nodes.Add(YamlObject.Of(
            $"{{metadata: {{name: {name}, uid: {name}{more}}}, spec: {{{spec}}}, status: {{allocatable: {{cpu: '4', memory: 8Gi, pods: "
                + $"'10'}}}}}}"));
        return _nodes[^1];
    }

    /// <summary>Adds a ReplicaSet's pod that runs on this node.</summary>
    public KubeObject Pod(string name, string node, string cpu, string labels = "")
    {
        _pods.Add(PodOf(name, cpu, $"nodeName: {node}, ", labels));
        return _pods[^1];
    }

    public static PodInfo Waiting(string name, string cpu, string spec = "") => new(PodOf(name, cpu, spec, ""));

    public TrialCluster Ready()
    {
        Trial.Refresh(_nodes, _pods);
        return this;
    }

    private static KubeObject PodOf(string name, string cpu, string spec, string labels) => YamlObject.Of(
        $"{{metadata: {{name: {name}, namespace: default, uid: {name}, labels: {{{labels}}}, ownerReferences: [{{kind: ReplicaSet, uid: "
            + $"of-{name}, controller: true}}]}}, " +
        $"spec: {{{spec}containers: [{{name: a, resources: {{requests: {{cpu: {cpu}}}}}}}]}}}}");
}
