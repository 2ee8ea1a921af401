using System.Net;
using Kapell.Network.Firewalls;
using Xunit;

namespace Kapell.Kube.Tests.Network;

/// <summary>
/// Tests the rules for pod traffic in other firewalls' chains. The listings come from Docker 20.10, ufw 0.36 and firewalld 1.3.
/// </summary>
public sealed class FirewallTests
{
    private const string Docker =
        "-P INPUT ACCEPT\n-P FORWARD DROP\n-N DOCKER-USER\n-A FORWARD -j DOCKER-USER\n-A FORWARD -i docker0 -o docker0 -j ACCEPT\n-A "
            + "DOCKER-USER -j RETURN\n";
    private static readonly PodDevices Pods = new("kap1", "vxk1", 8472, IPNetwork.Parse("10.244.0.0/16"));

    [Fact]
    public void Docker_gets_rules_for_forwarded_packets_in_its_users_chain()
    {
        Assert.Equal(
        [
            "-i kap1 -m comment --comment kapell-kap1 -j ACCEPT",
            "-o kap1 -m conntrack --ctstate RELATED,ESTABLISHED,DNAT -m comment --comment kapell-kap1 -j ACCEPT",
            "-i vxk1 -m comment --comment kapell-kap1 -j ACCEPT",
            "-o vxk1 -m conntrack --ctstate RELATED,ESTABLISHED,DNAT -m comment --comment kapell-kap1 -j ACCEPT",
        ], FirewallRule.Wanted(Docker, Pods).Select(static r => r.Rule));
        Assert.All(FirewallRule.Wanted(Docker, Pods), static r => Assert.Equal("DOCKER-USER", r.Chain));
    }

    [Fact]
    public void Ufw_gets_rules_for_DNS_and_the_API_server_too() =>
        Assert.Contains(FirewallRule.Wanted("-N ufw-before-forward\n-N ufw-before-input\n", Pods),
            static r => r is { Chain: "ufw-before-input" } && r.Rule.StartsWith("-i kap1 ", StringComparison.Ordinal));

    [Fact]
    public void Existing_rules_are_recognized_in_any_order_and_those_of_other_clusters_are_ignored()
    {
        string listed = Docker + "-A DOCKER-USER -m comment --comment kapell-kap1 -i kap1 -j ACCEPT\n-A DOCKER-USER -i kap12 -m comment "
            + "--comment kapell-kap12 -j ACCEPT\n";
        FirewallRule ours = Assert.Single(FirewallRule.Ours(listed, Pods));
        Assert.Single(FirewallRule.Wanted(listed, Pods), ours.IsSame);
    }

    [Theory]
    [InlineData("", 0)]
    [InlineData("chain filter_FORWARD_ZONES {\ngoto filter_FWD_public\n}\n", 3)]
    [InlineData("iifname \"kap1\" goto filter_FWD_trusted\n", 2)]
    [InlineData("iifname \"kap1\" goto filter_FWD_trusted\niifname \"vxk1\" goto filter_FWD_trusted\n", 1)]
    [InlineData("iifname \"kap1\" goto filter_FWD_trusted\niifname \"vxk1\" goto filter_FWD_trusted\nudp dport 8472 accept\n", 0)]
    [InlineData("iifname \"kap1\" goto filter_FWD_public\niifname \"vxk1\" goto filter_FWD_trusted\n", 2)]
    public void Firewalld_must_trust_both_devices_and_let_the_tunnel_in(string table, int missing) =>
        Assert.Equal(missing, Firewalld.Missing(table, Pods).Count);

    [Theory]
    [InlineData("forward", "drop", "ip", "",
        "nft insert rule ip mine x iifname { kap1, vxk1 } accept; nft insert rule ip mine x oifname { kap1, vxk1 } ct state")]
    [InlineData("forward", "accept", "ip", "tcp dport 22 accept\nreject with icmpx admin-prohibited", "neither each other nor services")]
    [InlineData("input", "drop", "inet", "", "neither names nor the API server")]
    [InlineData("input", "drop", "inet", "", "; nft insert rule inet mine x udp dport 8472 accept")]
    [InlineData("forward", "accept", "ip", "tcp dport 22 drop", null)]
    [InlineData("forward", "drop", "ip", "ip saddr 10.244.0.0/16 accept", null)]
    [InlineData("forward", "drop", "ip6", "", null)]
    [InlineData("output", "drop", "ip", "", null)]
    public void A_chain_of_an_unknown_firewall_is_reported_with_the_next_step(
        string hook, string policy, string family, string rules, string? said)
    {
        string json = $$"""{"nftables": [{"chain": {"family": "{{family}}", "table": "mine", "name": "x", "hook": "{{hook}}", "prio": 0, "policy": "{{policy}}"} }]}""";
        string? fault = ForeignChain.Read(json, Pods.Family)
            .Select(c => c.FaultFor(rules.Split('\n', StringSplitOptions.RemoveEmptyEntries), Pods)).SingleOrDefault()?.Message;
        Assert.Contains(said ?? "", fault ?? "", StringComparison.Ordinal);
        Assert.Equal(said is null, fault is null);
    }

    [Fact]
    public void The_tables_of_iptables_are_judged_by_what_iptables_prints()
    {
        ForeignChain forward = ForeignChain.ReadFilter(Docker, Pods.Family).Single(static c => c.Drops);
        Assert.Contains("next: iptables -I FORWARD -i kap1 -j ACCEPT", forward.FaultFor([], Pods)!.Message, StringComparison.Ordinal);
    }
}
