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

    /// <summary>Has a network of its own, because Chromium aborts its requests when another test's pod adds an address.</summary>
    [Fact(Explicit = true)]
    public Task The_console_shows_faults_in_a_browser() => Script.Named("console").RunIsolatedAsync();

    [Fact(Explicit = true)]
    public Task Consul_survives_faults_and_serves_a_cluster() =>
        Script.Named("consul", "faults", "kubernetes").RunIsolatedAsync();
}
