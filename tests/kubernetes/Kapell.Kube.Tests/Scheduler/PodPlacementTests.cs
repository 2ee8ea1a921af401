using Kapell.Base;
using Kapell.Machinery;
using Kapell.Scheduler.Cache;
using Kapell.Scheduler.Framework;
using Kapell.Scheduler.Plugins.InterPodAffinity;
using Kapell.Scheduler.Plugins.NodeResources;
using Kapell.Scheduler.Plugins.PodTopologySpread;
using Xunit;

namespace Kapell.Kube.Tests.Scheduler;

/// <summary>Tests pod affinity, anti-affinity, topology spread and preemption.</summary>
public sealed class PodPlacementTests
{
    private readonly SchedulerCache _cache = new();
    private readonly SchedulingAlgorithm _algorithm;
    private int _pods;

    public PodPlacementTests()
    {
        InterPodAffinityPlugin pods = new(_cache.Kinds, ns => new Dictionary<string, string> { ["team"] = ns });
        PodTopologySpreadPlugin spread = new(_cache.Kinds);
        _algorithm = new SchedulingAlgorithm([new NodeResourcesFitPlugin(), pods, spread], [pods, spread], new Prng(1));
        foreach ((string name, string zone) in new[] { ("a", "east"), ("b", "east"), ("c", "west") })
        {
            _cache.SetNode(YamlObject.Of(
                $"{{metadata: {{name: {name}, labels: {{zone: {zone}, host: {name}}}}}, status: {{allocatable: {{cpu: '2', memory: 4Gi, "
                    + $"pods: '10'}}}}}}"));
        }
    }

    [Fact]
    public void Pods_with_anti_affinity_never_share_a_node()
    {
        const string Apart = "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: host, "
            + "labelSelector: {matchLabels: {app: db}}}]}}";
        Assert.Equal(3, new[] { Put("app: db", Apart), Put("app: db", Apart), Put("app: db", Apart) }.Distinct().Count());
        Placement refused = _algorithm.Schedule(Pod("app: db", Apart), _cache.Nodes);
        Assert.Equal("0/3 nodes are available: 3 node(s) didn't match pod anti-affinity rules.", refused.Message);

        // The anti-affinity of existing pods also applies to a new pod that has no rule of its own.
        Assert.Equal("0/3 nodes are available: 3 node(s) didn't satisfy existing pods anti-affinity rules.",
            _algorithm.Schedule(Pod("app: db"), _cache.Nodes).Message);
        Assert.NotNull(_algorithm.Schedule(Pod("app: db", "", ns: "other"), _cache.Nodes).NodeName);
    }

    [Fact]
    public void Pod_affinity_places_a_pod_in_the_zone_of_the_matching_pods()
    {
        const string Near = "affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone, labelSelector: "
            + "{matchLabels: {app: db}}}]}}";
        Assert.Equal("0/3 nodes are available: 3 node(s) didn't match pod affinity rules.",
            _algorithm.Schedule(Pod("app: web", Near), _cache.Nodes).Message);
        _cache.SetPod(Pod("app: db", "nodeName: c"));
        Assert.Equal("c", Put("app: web", Near));

        // The first pod of a group with affinity to itself may go to any node.
        const string Together = "affinity: {podAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: host, "
            + "labelSelector: {matchLabels: {app: group}}}]}}";
        Assert.Equal(Put("app: group", Together), Put("app: group", Together));
    }

    [Fact]
    public void Pods_are_spread_as_evenly_as_they_ask()
    {
        const string Even = "topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: "
            + "{matchLabels: {app: web}}}]";
        string[] zones = [.. Enumerable.Range(0, 4).Select(_ => Put("app: web", Even) == "c" ? "west" : "east")];
        Assert.Equal(2, zones.Count(z => z == "east"));
        Assert.Equal(2, zones.Count(z => z == "west"));
    }

    [Fact]
    public void Preemption_evicts_as_few_pods_as_possible()
    {
        foreach (string node in new[] { "a", "b", "c" })
        {
            _cache.SetPod(Pod("app: low",
                $"nodeName: {node}, priority: {(node == "b" ? 1 : 5)}, containers: [{{resources: {{requests: {{cpu: '1'}}}}}}]"));
            _cache.SetPod(Pod("app: low", $"nodeName: {node}, priority: 5, containers: [{{resources: {{requests: {{cpu: 900m}}}}}}]"));
        }

        PodInfo high = Pod("app: high", "priority: 10, containers: [{resources: {requests: {cpu: '1'}}}]");
        PreemptionPlan? plan = Find(high, []);
        Assert.Equal("b", plan!.NodeName);
        Assert.Equal(1, plan.Victims.Single().Priority);

        // Preemption violates a PodDisruptionBudget only as a last resort.
        KubeObject budget = YamlObject.Of(
            "{metadata: {namespace: default}, spec: {selector: {matchLabels: {app: low}}}, status: {disruptionsAllowed: 0}}");
        Assert.NotNull(Find(high, [budget]));
        Assert.Null(Find(Pod("app: high", "priority: 1, containers: [{resources: {requests: {cpu: '1'}}}]"), []));
        Assert.False(Preemption.MayPreempt(Pod("app: high", "priority: 10, preemptionPolicy: Never"), _cache.Nodes));
    }

    private PreemptionPlan? Find(PodInfo pod, KubeObject[] budgets)
    {
        Assert.Empty(_algorithm.Find(pod, _cache.Nodes).Fitting);
        return new Preemption().Find(pod, _cache.Nodes, (node, trial) => _algorithm.Judge(pod, node, trial), budgets);
    }

    private string Put(string labels, string spec = "")
    {
        PodInfo pod = Pod(labels, spec);
        string node = _algorithm.Schedule(pod, _cache.Nodes).NodeName ?? throw new InvalidOperationException("no node for " + spec);
        System.Text.Json.Nodes.JsonObject placed = pod.Object.ToNode();
        placed["spec"]!["nodeName"] = node;
        _cache.SetPod(new PodInfo(KubeObject.From(placed)));
        return node;
    }

    private PodInfo Pod(string labels, string spec = "", string ns = "default") =>
        new(YamlObject.Of($"{{metadata: {{name: p{++_pods}, uid: u{_pods}, namespace: {ns}, labels: {{{labels}}}}}, spec: {{{spec}}}}}"));
}
