using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

[Trait(Suite.Name, Suite.Slow)]
public sealed class FirewallTests
{
    [Fact(Explicit = true)]
    public Task Pods_are_reached_through_a_firewall_and_after_its_reload() => Script.Named("firewalls", "nftables", "own").RunAsync();

    [Fact(Explicit = true)]
    public Task Pods_are_reached_beside_Docker_ufw_and_firewalld() => Script.Named("firewalls", "docker", "ufw", "firewalld").RunAsync();
}
