using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

[Trait(Suite.Name, Suite.Slow)]
public sealed class FaultTests
{
    [Fact(Explicit = true)]
    public Task The_store_survives_real_faults() => Script.RealFaults("--rounds", "2", "--seed", "1").RunAsync();

    [Fact(Explicit = true)]
    public Task The_control_plane_converges_after_kills() =>
        Script.Chaos("--seconds", "20", "--seed", "2", "--namespaces", "3").RunAsync();

    [Fact(Explicit = true)]
    public Task The_console_shows_faults_in_a_browser() => Script.Named("console").RunAsync();

    [Fact(Explicit = true)]
    public Task Consul_serves_its_own_program_and_survives_faults() =>
        Script.Named("consul", "program", "faults", "kubernetes").RunIsolatedAsync();

    [Fact(Explicit = true)]
    public Task Pods_are_reached_through_a_firewall_and_after_its_reload() => Script.Named("firewalls", "nftables", "own").RunAsync();
}
