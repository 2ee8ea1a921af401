using System.Net;
using System.Text.Json;
using Kapell.Network.Proxy;
using Kapell.Network.Routes;
using Xunit;

namespace Kapell.Kube.Tests.Network;

public sealed class TunnelTests
{
    private static readonly RouteOptions Options = new()
    {
        NodeName = "a", Device = "vx", Bridge = "br", ClusterRange = IPNetwork.Parse("10.244.0.0/16"), Table = "t",
    };

    private static readonly PodNode Own = new("a", IPAddress.Parse("192.0.2.1"), IPNetwork.Parse("10.244.0.0/24"));
    private static readonly PodNode Other = new("b", IPAddress.Parse("192.0.2.2"), IPNetwork.Parse("10.244.1.0/24"));
    private static readonly Link Card = new("eth0", "", "02:00:00:00:00:01", 1500, true, false) { Addresses = [("192.0.2.1", 24)] };
    private static readonly Link Right = new("vx", "vxlan", Own.Mac, 1450, true, false) { Addresses = [("10.244.0.0", 32)],
        Vxlan = new VxlanSettings(1, 8472, "192.0.2.1", false) };

    // Sample output of iproute2 6.1.
    private const string Forwarding = """[{"mac":"0a:6b:c0:00:02:02","dst":"192.0.2.2","flags":["self"],"state":"permanent"}]""";
    private const string Neighbours = """[{"dst":"10.244.1.0","lladdr":"0a:6b:c0:00:02:02","state":["PERMANENT"]}]""";
    private const string Routes = """[{"dst":"10.244.1.0/24","gateway":"10.244.1.0","prefsrc":"10.244.0.1","flags":["onlink"]}]""";

    [Fact]
    public void A_device_that_is_right_is_left_alone() => Assert.Empty(TunnelDevice.Commands(Options, Own, [Card, Right]));

    [Fact]
    public void A_new_device_has_the_address_and_MTU_that_its_neighbours_expect() => Assert.Equal(
    [
        "link add name vx address 0a:6b:c0:00:02:01 type vxlan id 1 dstport 8472 local 192.0.2.1 nolearning noudpcsum",
        "link set dev vx mtu 1450",
        "address add 10.244.0.0/32 dev vx", "link set dev vx up",
    ], TunnelDevice.Commands(Options, Own, [Card]));

    [Fact]
    public void Changes_by_another_program_are_repaired()
    {
        Assert.Equal(["link set dev vx mtu 1450", "address del 10.244.7.0/32 dev vx", "address add 10.244.0.0/32 dev vx",
            "link set dev vx up"],
            TunnelDevice.Commands(Options, Own, [Card, Right with { Mtu = 1500, IsUp = false, Addresses = [("10.244.7.0", 32)] }]));
        Assert.Equal("link delete vx", TunnelDevice.Commands(Options, Own, [Card, Right with { Mac = "02:00:00:00:00:07" }])[0]);
    }

    [Fact]
    public void The_device_of_another_program_is_not_touched()
    {
        Link bridge = new("vx", "bridge", "02:00:00:00:00:07", 1500, true, false);
        Link foreign = Right with { Mac = "02:00:00:00:00:07", Vxlan = new VxlanSettings(7, 4789, "192.0.2.1", true) };
        Assert.All((Link[])[bridge, foreign], static link =>
            Assert.Contains("--device", Assert.Throws<RulesetException>(() => TunnelDevice.Commands(Options, Own, [Card, link])).Message,
                StringComparison.Ordinal));
    }

    [Fact]
    public void An_address_that_the_machine_lacks_is_an_error() =>
        Assert.Contains("--node-ip", Assert.Throws<RulesetException>(() => TunnelDevice.Commands(Options, Own, [])).Message,
            StringComparison.Ordinal);

    [Fact]
    public void Entries_that_are_right_are_left_alone() => Assert.Empty(Changes(Found(), Other));

    [Fact]
    public void A_node_gets_its_entries_and_loses_them()
    {
        Assert.Equal(
        [
            "fdb replace 0a:6b:c0:00:02:02 dev vx dst 192.0.2.2 self permanent",
            "neigh replace 10.244.1.0 lladdr 0a:6b:c0:00:02:02 dev vx nud permanent",
            "route add 10.244.1.0/24 dev vx onlink via 10.244.1.0 src 10.244.0.1",
        ], Changes([], Other));
        Assert.Equal(["route del 10.244.1.0/24 dev vx", "neigh del 10.244.1.0 dev vx",
            "fdb del 0a:6b:c0:00:02:02 dev vx dst 192.0.2.2 self"], Changes(Found()));
    }

    [Fact]
    public void A_node_with_a_new_address_stays_within_reach() => Assert.Equal(
    [
        "fdb replace 0a:6b:c0:00:02:05 dev vx dst 192.0.2.5 self permanent",
        "neigh replace 10.244.1.0 lladdr 0a:6b:c0:00:02:05 dev vx nud permanent",
        "fdb del 0a:6b:c0:00:02:02 dev vx dst 192.0.2.2 self",
    ], Changes(Found(), Other with { Address = IPAddress.Parse("192.0.2.5") }));

    [Fact]
    public void Each_failed_line_has_its_reason() => Assert.Equal([(2, "File exists"), (3, "Invalid prefsrc address")],
        IpProgram.Failures("RTNETLINK answers: File exists\nCommand failed -:3\nError: Invalid prefsrc address.\nCommand failed -:4\n"));

    [Fact]
    public void Packets_that_stay_in_the_cluster_keep_their_source_address()
    {
        RoutePlan plan = RoutePlanTests.Plan(RoutePlanTests.Node("a", "192.0.2.1", "10.244.0.0/24"),
            RoutePlanTests.Node("b", "192.0.2.2", "10.244.1.0/24"));
        string leaving = "ip saddr 10.244.0.0/24 ip daddr != { 10.244.0.0/16, 224.0.0.0/4 } masquerade";
        Assert.Contains(leaving, RouteRules.Write(Options, plan), StringComparison.Ordinal);
        string without = RouteRules.Write(Options with { Masquerade = false }, plan);
        Assert.DoesNotContain(leaving, without, StringComparison.Ordinal);
        // Traffic to nodes is masqueraded, or the reply would take another route.
        Assert.Contains("ip saddr 10.244.0.0/24 ip daddr @nodes masquerade", without, StringComparison.Ordinal);
    }

    private static TunnelEntry[] Found() => [.. TunnelEntries.Read(Json(Forwarding), Json(Neighbours), Json(Routes))];

    private static IEnumerable<string> Changes(TunnelEntry[] found, params PodNode[] nodes) =>
        TunnelEntries.Changes("vx",
            nodes.SelectMany(static n => TunnelEntries.Of(n, "10.244.0.1")).ToDictionary(static e => e, static _ => "b"), found)
            .Select(static c => c.Line);

    private static JsonElement Json(string text) => JsonElement.Parse(text);
}
