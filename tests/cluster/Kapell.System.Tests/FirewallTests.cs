using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

[Collection(Lanes.Clusters)]
public sealed class FirewallTests
{
    [Fact(Explicit = true)]
    [Trait(Suite.Name, Suite.Slow)]
    public Task Pods_are_reached_through_a_firewall_and_after_its_reload() => Script.Named("firewalls", "nftables", "own").RunAsync();

    [Fact(Explicit = true)]
    [Trait(Suite.Name, Suite.Soak)]
    public Task Pods_are_reached_beside_Docker_ufw_and_firewalld() => Script.Named("firewalls", "docker", "ufw", "firewalld").RunAsync();
}
