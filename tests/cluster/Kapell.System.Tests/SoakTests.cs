using Kapell.SystemTests.Harness;
using Kapell.TestKit;

namespace Kapell.SystemTests;

/// <summary>Long runs for a release.</summary>
[Trait(Suite.Name, Suite.Soak)]
[Collection(Lanes.Alone)]
public sealed class SoakTests
{
    private static readonly TimeSpan Limit = TimeSpan.FromHours(4);

    [Fact(Explicit = true)]
    public Task Idle_after_a_flood_of_pods() => RunAsync(Script.Named("idle-again", "pods"));

    [Fact(Explicit = true)]
    public Task Idle_after_a_flood_of_definitions() => RunAsync(Script.Named("idle-again", "definitions"));

    [Fact(Explicit = true)]
    public Task The_documented_benchmarks() => RunAsync(Script.Named("documented", "--slow"));

    [Fact(Explicit = true)]
    public Task All_exercises() => TourRun.PassesAsync(Limit, "en", "--exercises");

    [Fact(Explicit = true)]
    public Task The_tour_in_Korean() => TourRun.PassesAsync(Limit, "ko");

    [Fact(Explicit = true)]
    public Task All_packages_and_the_quickstart() => RunAsync(Script.Named("packages", "--all"));

    [Fact(Explicit = true)]
    public Task The_node_image() => RunAsync(Script.Named("node-image"));

    [Fact(Explicit = true)]
    public Task Every_IP_family() => RunAsync(Script.Named("ipv6"));

    [Fact(Explicit = true)]
    public Task Arm64_under_qemu() => RunAsync(Script.Named("arm64"));

    [Fact(Explicit = true)]
    public Task Ten_partitions() => Partitions.HealAsync(20, 45, 60, 30, 90, 50, 150, 25, 300, 75);

    [Fact(Explicit = true)]
    public Task Three_servers_vote_within_a_minute_and_share_an_IPv6_address() =>
        ThreeServers.GrowAsync(isIPv6: true, growthMax: TimeSpan.FromMinutes(1));

    [Fact(Explicit = true)]
    public Task A_hundred_rounds_of_real_faults() => RunAsync(Script.RealFaults("--rounds", "100"));

    [Fact(Explicit = true)]
    public async Task Ten_minutes_of_rewriting_a_large_object()
    {
        await using TestProcess test = TestProcess.Start(
            Programs.Built("tests/cluster/Kapell.Cluster.Tests", "Kapell.Cluster.Tests"),
            ["-class", "*.FullStoreTests"],
            new Dictionary<string, string?> { ["KAPELL_REWRITE_SECONDS"] = "600" });
        Assert.True(await test.ExitCodeAsync(TimeSpan.FromMinutes(30)) == 0, test.Tail);
    }

    [Fact(Explicit = true)]
    public Task Ten_minutes_of_chaos() => RunAsync(Script.Chaos("--seconds", "600"));

    [Fact(Explicit = true)]
    public Task A_minute_of_fuzzing_for_each_input() => RunAsync(Script.Fuzz("--seconds", "60"));

    private static Task RunAsync(Script script) => (script with { Limit = Limit }).RunAsync();
}
