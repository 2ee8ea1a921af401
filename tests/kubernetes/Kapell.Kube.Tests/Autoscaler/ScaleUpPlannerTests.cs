using Kapell.Autoscaler.Groups;
using Kapell.Autoscaler.ScaleUp;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;
using Xunit;

namespace Kapell.Kube.Tests.Autoscaler;

public sealed class ScaleUpPlannerTests
{
    private const string Small = "cpu: '2', memory: 4Gi, pods: '10'";
    private const string Large = "cpu: '16', memory: 32Gi, pods: '10'";
    private readonly TrialCluster _cluster = new();

    [Fact]
    public void Pods_are_packed_on_as_few_new_nodes_as_possible()
    {
        ScaleUpPlan plan = Plan([.. Enumerable.Range(0, 5).Select(static i => TrialCluster.Waiting("p" + i, "'1'"))],
            new FakeGroup("g", 0, 10).With(Small, 0));
        Assert.Equal("{g 0->3 (max: 10)}", plan.Chosen!.ToString());
        Assert.Equal(5, plan.Chosen.Pods.Count);
    }

    [Fact]
    public void Existing_and_upcoming_nodes_are_used_first()
    {
        _cluster.Node("a");
        _cluster.Pod("there", "a", "'3'");
        PodInfo[] pods = [TrialCluster.Waiting("p1", "'1'"), TrialCluster.Waiting("p2", "'2'")];
        Assert.Null(Plan(pods, new FakeGroup("g", 0, 10).With(Small, target: 1)).Chosen);
        Assert.Equal("{g 0->1 (max: 10)}", Plan(pods, new FakeGroup("g", 0, 10).With(Small, target: 0)).Chosen!.ToString());
    }

    [Fact]
    public void A_new_node_that_takes_no_pods_yet_is_waited_for()
    {
        KubeObject young = YamlObject.Of(
            "{metadata: {name: n, creationTimestamp: '2026-01-01T00:00:00Z'}, spec: {taints: [{key: node.kubernetes.io/not-ready, effect: "
                + "NoSchedule}]}, status: {conditions: [{type: Ready, status: 'True'}]}}");
        DateTimeOffset made = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);
        Assert.True(NodeHealth.IsStarting(young, TimeSpan.FromMinutes(15), made.AddMinutes(14)));
        Assert.False(NodeHealth.IsStarting(young, TimeSpan.FromMinutes(15), made.AddMinutes(15)));
        GroupState group = new FakeGroup("g", 0, 10).With(Small, 1, young);
        Assert.Null(Plan([TrialCluster.Waiting("p", "'1'")], group with { Starting = new HashSet<string> { "n" } }).Chosen);
        Assert.NotNull(Plan([TrialCluster.Waiting("p", "'1'")], group).Chosen);
    }

    [Fact]
    public void A_pod_that_no_group_can_help_is_told_why()
    {
        ScaleUpPlan plan = Plan(
            [TrialCluster.Waiting("p", "'3'")], new FakeGroup("small", 0, 10).With(Small, 0),
            new FakeGroup("full", 0, 1).With(Large, 1, _cluster.Node("f", spec: "taints: [{key: a, effect: NoSchedule}]")),
            new FakeGroup("tired", 0, 9).With(Large, 0) with { IsBackedOff = true });
        Assert.Null(plan.Chosen);
        Assert.Equal("1 Insufficient cpu, 1 in backoff after failed scale-up, 1 max node group size reached", plan.Waiting.Single().Why);
    }

    [Fact]
    public void A_group_never_grows_over_its_maximum_size()
    {
        PodInfo[] pods = [.. Enumerable.Range(0, 5).Select(static i => TrialCluster.Waiting("p" + i, "'2'"))];
        Assert.Equal("{g 0->2 (max: 2)}", Plan(pods, new FakeGroup("g", 0, 2).With(Small, 0)).Chosen!.ToString());
    }

    [Fact]
    public void The_cluster_never_grows_over_its_limit()
    {
        PodInfo[] pods = [.. Enumerable.Range(0, 5).Select(static i => TrialCluster.Waiting("p" + i, "'2'"))];
        GroupState full = new FakeGroup("g", 0, 9).With(Small, 3), empty = new FakeGroup("h", 0, 9).With(Large, 0);
        Assert.Equal(1, new ScaleUpPlanner(_cluster.Ready().Trial, new Expander("least-waste", new Prng(1)), 4).Plan(pods, [full, empty],
            []).Chosen!.Nodes);
        ScaleUpPlan none = new ScaleUpPlanner(_cluster.Trial, new Expander("least-waste", new Prng(1)), 3).Plan(pods, [full, empty], []);
        Assert.Null(none.Chosen);
        Assert.Equal("2 max total nodes in cluster reached", none.Waiting[0].Why);
    }

    [Fact]
    public void The_group_that_wastes_least_grows()
    {
        GroupState[] groups = [new FakeGroup("large", 0, 10).With(Large, 0), new FakeGroup("small", 0, 10).With(Small, 0)];
        Assert.Equal("small", Plan([TrialCluster.Waiting("p", "'1'")], groups).Chosen!.Group.Id);
        PodInfo[] many = [.. Enumerable.Range(0, 5).Select(static i => TrialCluster.Waiting("p" + i, "'3'"))];
        Assert.Equal("large", Plan(many, groups).Chosen!.Group.Id);
    }

    [Fact]
    public void Daemon_set_pods_count_against_the_capacity_of_new_nodes()
    {
        KubeObject daemon = YamlObject.Of(
            "{metadata: {name: d, namespace: default, uid: d}, spec: {template: {spec: {containers: [{name: a, resources: {requests: {cpu: "
                + "'1'}}}]}}}}");
        _cluster.Ready();
        ScaleUpPlanner planner = new(_cluster.Trial, new Expander("least-waste", new Prng(1)), 0);
        Assert.Null(planner.Plan([TrialCluster.Waiting("p", "'2'")], [new FakeGroup("g", 0, 10).With(Small, 0)], [daemon]).Chosen);
        Assert.NotNull(planner.Plan([TrialCluster.Waiting("p", "'2'")], [new FakeGroup("g", 0, 10).With(Small, 0)], []).Chosen);
    }

    [Fact]
    public void A_simulation_leaves_no_state_behind()
    {
        PodInfo[] pods = [TrialCluster.Waiting("p", "'1'")];
        GroupState group = new FakeGroup("g", 0, 10).With(Small, 0);
        Assert.Equal(Plan(pods, group).Chosen!.ToString(), Plan(pods, group).Chosen!.ToString());
        Assert.Null(_cluster.Trial.Node("template-node-for-g-0"));
    }

    private ScaleUpPlan Plan(PodInfo[] pods, params GroupState[] groups) =>
        new ScaleUpPlanner(_cluster.Ready().Trial, new Expander("least-waste", new Prng(1)), 0).Plan(pods, groups, []);
}
