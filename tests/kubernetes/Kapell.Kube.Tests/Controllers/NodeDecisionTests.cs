using Kapell.Controllers.Nodes;
using Kapell.Machinery;
using Xunit;

namespace Kapell.Kube.Tests.Controllers;

public sealed class NodeDecisionTests
{
    private static readonly DateTimeOffset Now = new(2026, 1, 1, 0, 10, 0, TimeSpan.Zero);

    [Fact]
    public void The_lowest_free_block_is_given()
    {
        CidrBlocks blocks = CidrBlocks.Parse("10.244.0.0/16", 24)!;
        Assert.Equal("10.244.0.0/24", blocks.FirstFree(new HashSet<string>()));
        Assert.Equal("10.244.1.0/24", blocks.FirstFree(new HashSet<string> { "10.244.0.0/24", "10.244.2.0/24" }));
        Assert.Null(CidrBlocks.Parse("10.0.0.0/30", 30)!.FirstFree(new HashSet<string> { "10.0.0.0/30" }));
        Assert.Null(CidrBlocks.Parse("nonsense", 24));
    }

    [Fact]
    public void An_unreachable_node_is_tainted_but_evicts_no_pods_when_all_nodes_are_down()
    {
        KubeObject node = Node("Unknown", "");
        Assert.Contains(new TaintKey("node.kubernetes.io/unreachable", "NoExecute"), NodeTaints.Wanted(node, mayEvict: true));
        Assert.DoesNotContain(new TaintKey("node.kubernetes.io/unreachable", "NoExecute"), NodeTaints.Wanted(node, mayEvict: false));
    }

    [Fact]
    public void Foreign_taints_are_kept_when_the_controllers_taints_are_removed()
    {
        KubeObject node = Node("True",
            """{"key":"mine","effect":"NoSchedule"},{"key":"node.kubernetes.io/not-ready","effect":"NoSchedule"}""");
        Assert.Equal("""[{"key":"mine","effect":"NoSchedule"}]""",
            NodeTaints.Corrected(node, NodeTaints.Wanted(node, true), Now)!.ToJsonString());
        KubeObject right = Node("True", """{"key":"mine","effect":"NoSchedule"}""");
        Assert.Null(NodeTaints.Corrected(right, NodeTaints.Wanted(right, true), Now));
    }

    [Fact]
    public void A_pod_is_evicted_when_its_shortest_toleration_expires()
    {
        KubeObject node = Node("Unknown",
            """{"key":"node.kubernetes.io/unreachable","effect":"NoExecute","timeAdded":"2026-01-01T00:08:00Z"}""");
        KubeObject pod = Doc.Pod("a",
            more: ""","tolerations":[{"key":"node.kubernetes.io/unreachable","operator":"Exists","effect":"NoExecute","tolerationSeconds":300}]""");
        Assert.Equal(Now.AddMinutes(5), NodeTaints.Eviction(pod, node, Now, null)?.End);
        Assert.Equal(Now, NodeTaints.Eviction(Doc.Pod("b"), node, Now, null)?.End);
        Assert.Null(NodeTaints.Eviction(Doc.Pod("c", more: ""","tolerations":[{"operator":"Exists"}]"""), node, Now, null));
    }

    [Fact]
    public void A_taint_without_a_time_counts_from_when_it_was_seen()
    {
        KubeObject node = Node("Unknown", """{"key":"mine","effect":"NoExecute"}""");
        KubeObject pod = Doc.Pod("a", more: ""","tolerations":[{"key":"mine","operator":"Exists","tolerationSeconds":60}]""");
        Countdown? running = NodeTaints.Eviction(pod, node, Now.AddSeconds(-10), null);
        Assert.Equal(Now.AddSeconds(50), NodeTaints.Eviction(pod, node, Now, running)?.End);
    }

    [Theory]
    [InlineData(10, 1, 10)]
    [InlineData(4, 2, 10)] // two failed nodes never slow down eviction
    [InlineData(4, 3, null)] // most of a small zone is down: eviction stops
    [InlineData(60, 40, 100)] // most of a large zone is down: eviction slows down
    [InlineData(60, 30, 10)]
    [InlineData(4, 4, 10)] // a whole zone is down while others are healthy: normal rate
    public void Eviction_from_unreachable_nodes_is_rate_limited_by_zone(int nodes, int silent, int? seconds)
    {
        KubeObject[] zone = [.. Enumerable.Range(0, nodes).Select(i => Node(i < silent ? "Unknown" : "True", ""))];
        Assert.Equal(seconds, (int?)ZoneEvictions.PauseOf(zone, anyReady: true, new())?.TotalSeconds);
        Assert.Null(ZoneEvictions.PauseOf([.. zone.Take(silent)], anyReady: false, new()));
    }

    private static KubeObject Node(string ready, string taints) => Doc.Of($$"""
        {"apiVersion":"v1","kind":"Node","metadata":{"name":"n1","uid":"n1"},"spec":{"taints":[{{taints}}]},
         "status":{"conditions":[{"type":"Ready","status":"{{ready}}"}] } }
        """);
}
