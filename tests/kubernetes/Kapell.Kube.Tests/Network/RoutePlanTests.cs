using System.Net;
using Kapell.Machinery;
using Kapell.Network.Routes;
using Xunit;

namespace Kapell.Kube.Tests.Network;

public sealed class RoutePlanTests
{
    private static readonly KubeObject Own = Node("a", "192.0.2.1", "10.244.0.0/24");

    [Fact]
    public void Nodes_with_a_range_and_an_address_get_a_route()
    {
        RoutePlan plan = Plan(Own, Node("b", "192.0.2.2", "10.244.1.0/24"), Node("new", "192.0.2.3", ""),
            Node("newer", "", "10.244.3.0/24"));
        Assert.Equal(["b"], plan.Others.Select(static o => o.Name));
        Assert.Empty(plan.Faults);
        Assert.Equal(("0a:6b:c0:00:02:02", "10.244.1.0"), (plan.Others[0].Mac, plan.Others[0].Gateway.ToString()));
    }

    [Theory]
    [InlineData("", "10.244.0.0/24")]
    [InlineData("192.0.2.1", "")]
    public void Nothing_is_done_before_the_own_node_has_a_range_and_an_address(string address, string range) =>
        Assert.Null(Plan(Node("a", address, range), Node("b", "192.0.2.2", "10.244.1.0/24")).Own);

    [Theory]
    [InlineData("240.0.0.1", "241.0.0.0/24")] // as simulated nodes register
    [InlineData("192.0.2.9", "241.0.0.0/24")]
    [InlineData("240.0.0.1", "10.244.9.0/24")]
    [InlineData("192.0.2.1", "10.244.9.0/24")] // a second node of this machine
    public void Nodes_without_a_machine_of_their_own_are_left_out(string address, string range)
    {
        RoutePlan plan = Plan(Own, Node("s", address, range));
        Assert.Empty(plan.Others);
        Assert.Empty(plan.Faults);
    }

    [Theory]
    [InlineData("192.0.2.2", "0.0.0.0/0", "not in --cluster-cidr")]
    [InlineData("192.0.2.2", "10.0.0.0/8", "not in --cluster-cidr")]
    [InlineData("192.0.2.2", "fd00::/64", "no IPv4 range")]
    [InlineData("192.0.2.2", "nonsense", "no IPv4 range")]
    [InlineData("192.0.2.2", "10.244.0.128/25", "node a has their addresses")]
    [InlineData("192.0.2.2", "10.244.0.0/16", "node a has their addresses")]
    [InlineData("fd00::1", "10.244.2.0/24", "no IPv4 address")]
    [InlineData("127.0.0.1", "10.244.2.0/24", "other machines can reach")]
    [InlineData("10.244.7.7", "10.244.2.0/24", "lies among those of the pods")]
    public void A_bad_node_is_named_with_the_next_step_and_the_others_keep_their_routes(string address, string range, string why)
    {
        RoutePlan plan = Plan(Own, Node("bad", address, range), Node("good", "192.0.2.3", "10.244.3.0/24"));
        Assert.Equal(["good"], plan.Others.Select(static o => o.Name));
        string fault = Assert.Single(plan.Faults);
        Assert.StartsWith("node bad: ", fault, StringComparison.Ordinal);
        Assert.Contains(why, fault, StringComparison.Ordinal);
        Assert.Contains("; next: ", fault, StringComparison.Ordinal);
    }

    [Fact]
    public void The_older_of_two_nodes_keeps_a_range_that_both_have()
    {
        RoutePlan plan = Plan(Own, Node("a-young", "192.0.2.2", "10.244.1.0/24", "2026-01-02T00:00:00Z"),
            Node("old", "192.0.2.3", "10.244.1.0/24", "2026-01-01T00:00:00Z"));
        Assert.Equal(["old"], plan.Others.Select(static o => o.Name));
        Assert.StartsWith("node a-young: ", Assert.Single(plan.Faults), StringComparison.Ordinal);
    }

    [Fact]
    public void Two_machines_with_one_address_are_an_error()
    {
        RoutePlan plan = Plan(Node("a", "10.0.2.15", "10.244.0.0/24", boot: "one"), Node("b", "10.0.2.15", "10.244.1.0/24", boot: "two"));
        Assert.Empty(plan.Others);
        Assert.Contains("--node-ip", Assert.Single(plan.Faults), StringComparison.Ordinal);
    }

    [Fact]
    public void Only_changes_that_affect_routes_trigger_a_new_plan()
    {
        KubeObject node = Node("b", "192.0.2.2", "10.244.1.0/24");
        Assert.False(RoutePlan.IsTouchedBy(node,
            YamlObject.Of(node.ToNode().ToJsonString().Replace("\"metadata\":{", "\"metadata\":{\"resourceVersion\":\"7\",",
                StringComparison.Ordinal))));
        Assert.True(RoutePlan.IsTouchedBy(node, Node("b", "192.0.2.3", "10.244.1.0/24")));
        Assert.True(RoutePlan.IsTouchedBy(Node("b", "192.0.2.2", ""), node));
    }

    internal static RoutePlan Plan(params KubeObject[] nodes) => RoutePlan.Of(nodes, "a", IPNetwork.Parse("10.244.0.0/16"));

    internal static KubeObject Node(string name, string address, string range, string created = "2026-01-01T00:00:00Z", string boot = "") =>
        YamlObject.Of($$"""
        metadata: {name: {{name}}, creationTimestamp: "{{created}}"}
        spec: {podCIDR: "{{range}}", podCIDRs: [{{(range.Length > 0 ? $"\"{range}\"" : "")}}]}
        status:
          addresses: [{type: Hostname, address: {{name}}}{{(address.Length > 0 ? $", {{type: InternalIP, address: \"{address}\"}}" : "")}}]
          nodeInfo: {bootID: "{{boot}}"}
        """);
}
