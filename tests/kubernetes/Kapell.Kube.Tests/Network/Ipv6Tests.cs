using System.Net;
using System.Text.Json;
using Kapell.Machinery;
using Kapell.Network.ApiServers;
using Kapell.Network.Firewalls;
using Kapell.Network.Policies;
using Kapell.Network.Proxy;
using Kapell.Network.Routes;
using Kapell.Traffic.Addresses;
using Microsoft.AspNetCore.Http;
using Xunit;

namespace Kapell.Kube.Tests.Network;

/// <summary>Tests what the network components do differently for IPv6.</summary>
public sealed class Ipv6Tests
{
    private static readonly RouteOptions Options = new()
    {
        NodeName = "a",
        Device = "vx6",
        Bridge = "br",
        ClusterRange = IPNetwork.Parse("fd00:1::/56"),
        Table = "t",
    };

    private static readonly RoutePlan Plan = RoutePlan.Of(
        [Node("a", "2001:db8:a::1", "fd00:1::/64"), Node("b", "2001:db8:b::1", "fd00:1:0:1::/64")], "a", Options.ClusterRange);

    private static readonly Link Card = new("eth0", "", "02:00:00:00:00:01", 1400, true, false) { Addresses = [("2001:db8:a::1", 64)] };

    [Fact]
    public void Dual_stack_nodes_get_routes_by_their_IPv6_address_and_range()
    {
        PodNode other = Assert.Single(Plan.Others);
        Assert.Equal(("2001:db8:b::1", "fd00:1:0:1::/64"), ($"{other.Address}", $"{other.Range}"));
        Assert.NotEqual(Plan.Own!.Mac, other.Mac);
    }

    [Theory]
    [InlineData("192.0.2.3", "fd00:1:0:1::/64", "no IPv6 address")]
    [InlineData("fe80::1", "fd00:1:0:1::/64", "other machines can reach")]
    [InlineData("2001:db8::2", "fd00:2::/64", "not in --cluster-cidr")]
    [InlineData("2001:db8::2", "fd00:1::8000/113", "node a has their addresses")]
    public void A_bad_node_is_named(string address, string range, string why) => Assert.Contains(why,
        Assert.Single(RoutePlan.Of([Node("a", "2001:db8::1", "fd00:1::/64"), Node("b", address, range)], "a", Options.ClusterRange).Faults),
        StringComparison.Ordinal);

    [Fact]
    public void The_tunnel_has_a_checksum_and_70_bytes_of_header() => Assert.Equal(
    [
        $"link add name vx6 address {Plan.Own!.Mac} type vxlan id 1 dstport 8472 local 2001:db8:a::1 nolearning",
        "link set dev vx6 mtu 1330", "address add fd00:1::/128 dev vx6 nodad", "link set dev vx6 up",
    ], TunnelDevice.Commands(Options, Plan.Own, [Card]));

    [Fact]
    public void An_interface_too_small_for_IPv6_in_a_tunnel_is_refused() => Assert.Contains("needs 1350",
        Assert.Throws<RulesetException>(() => TunnelDevice.Commands(Options, Plan.Own!, [Card with { Mtu = 1349 }])).Message,
        StringComparison.Ordinal);

    [Fact]
    public void The_addresses_and_routes_that_the_kernel_adds_are_left_alone()
    {
        Link device = Link.Of(Json($$"""
            {"ifname":"vx6","flags":["UP"],"mtu":1330,"address":"{{Plan.Own!.Mac}}",
             "linkinfo":{"info_kind":"vxlan","info_data":{"id":1,"local6":"2001:db8:a::1","port":8472,"learning":false} },
             "addr_info":[{"family":"inet6","local":"fd00:1::","prefixlen":128,"scope":"global"},
                          {"family":"inet6","local":"fe80::1","prefixlen":64,"scope":"link"}]}
            """));
        Assert.Empty(TunnelDevice.Commands(Options, Plan.Own, [Card, device]));
        Assert.Empty(TunnelEntries.Read(default, default,
            Json("""[{"dst":"fd00:1::","protocol":"kernel"},{"dst":"fe80::/64","protocol":"kernel"}]""")));
    }

    [Fact]
    public void The_rules_guard_the_tunnel_and_masquerade()
    {
        string rules = RouteRules.Write(Options, Plan);
        Assert.Contains("ip6 saddr != @nodes drop", rules, StringComparison.Ordinal);
        Assert.Contains("ip6 saddr fd00:1::/64 ip6 daddr != { fd00:1::/56, ff00::/8 } masquerade", rules, StringComparison.Ordinal);
        Assert.DoesNotContain(" ip ", rules, StringComparison.Ordinal);
    }

    [Fact]
    public void Other_firewalls_are_opened_with_ip6tables()
    {
        PodDevices pods = new("kap1", "vxk16", 8472, Options.ClusterRange);
        Assert.Contains(FirewallRule.Wanted("-N ufw6-before-input\n", pods),
            static r => r.Rule.StartsWith("-i vxk16 ", StringComparison.Ordinal));
        Assert.Contains("next: ip6tables -I FORWARD",
            ForeignChain.ReadFilter("-P FORWARD DROP\n", pods.Family).Single().FaultFor([], pods)!.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_policy_passes_neighbour_discovery_and_closes_link_local_addresses()
    {
        KubeObject pod = YamlObject.Of("{metadata: {name: p, namespace: n}, status: {podIPs: [{ip: 10.244.0.2}, {ip: \"fd00:1::2\"}]}}");
        string Rules(bool isV6) => new PolicyRules(isV6, [pod], static _ => null) { Bridge = "br" }
            .Write("t", [YamlObject.Of("{metadata: {name: x, namespace: n}, spec: {podSelector: {}}}")]);
        const string Discovery = "nd-neighbor-advert } ip6 hoplimit 255 accept\n"; // RFC 4861 fixes the hop limit
        Assert.Matches($"(?s)fd00:1::2 : jump.*{Discovery}.*\"br\" ip6 daddr fe80::/10 drop.*vmap @incoming", Rules(true));
        Assert.DoesNotContain("ip6", Rules(false), StringComparison.Ordinal);
    }

    [Fact]
    public void A_policy_closes_link_local_addresses_in_an_IPv4_cluster_too()
    {
        KubeObject pod = YamlObject.Of("{metadata: {name: p, namespace: n}, status: {podIPs: [{ip: 10.244.0.2}]}}");
        string Rules(string space) => new PolicyRules(isV6: true, [pod], static _ => null) { Bridge = "br" }
            .Write("t", [YamlObject.Of($"{{metadata: {{name: x, namespace: {space}}}, spec: {{podSelector: {{}}}}}}")]);
        Assert.Contains("ip6 daddr fe80::/10 drop", Rules("n"), StringComparison.Ordinal);
        Assert.DoesNotContain("drop", Rules("other"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("IPv4 IPv6", "192.0.2.1 fd00::1")]
    [InlineData("IPv6", "fd00::1")]
    public void A_load_balancer_has_the_families_of_its_service(string families, string wanted) =>
        Assert.Equal(wanted.Split(' '), new SharedAddresses("192.0.2.1,fd00::1", null).Wanted(true, [], families.Split(' ')));

    [Theory]
    [InlineData("192.0.2.2 fd00::2", "192.0.2.1 192.0.2.2 fd00::1 fd00::2")]
    [InlineData("192.0.2.2 fd00::2 192.0.2.3 fd00::3", "192.0.2.1 192.0.2.2 fd00::1")] // server 3 is dead; 2 adds its address again
    public void Servers_keep_each_others_second_addresses_until_one_is_dead(string shown, string wanted) => Assert.Equal(wanted.Split(' '),
        SharedAddresses.Merge(["192.0.2.1", "fd00::1"], new HashSet<string> { "192.0.2.1", "192.0.2.2" }, shown.Split(' '), true)
            .Order(StringComparer.Ordinal));

    [Fact]
    public async Task An_IPv4_client_of_a_dual_stack_port_has_its_plain_address()
    {
        DefaultHttpContext context = new() { Connection = { RemoteIpAddress = IPAddress.Parse("::ffff:192.0.2.7") } };
        await PlainClient.Before(static _ => Task.CompletedTask)(context);
        Assert.Equal("192.0.2.7", $"{context.Connection.RemoteIpAddress}");
    }

    private static JsonElement Json(string text) => JsonElement.Parse(text);

    private static KubeObject Node(string name, string address, string range) => YamlObject.Of($$"""
        metadata: {name: {{name}}}
        spec: {podCIDR: 10.244.0.0/24, podCIDRs: [10.244.0.0/24, "{{range}}"]}
        status: {addresses: [{type: InternalIP, address: 192.0.2.1}, {type: InternalIP, address: "{{address}}"}]}
        """);
}
