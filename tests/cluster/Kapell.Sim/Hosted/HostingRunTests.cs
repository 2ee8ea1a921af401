using Kapell.Sim.World;
using Xunit;

namespace Kapell.Sim.Hosted;

public sealed class HostingRunTests
{
    private const int Seeds = 15;

    [Fact]
    public void No_edit_at_any_time_makes_the_manager_lose_a_write_or_share_keys() =>
        Assert.True(Enumerable.Range(1, Seeds).Sum(static seed => HostingRun.Of((ulong)seed)) >= 10 * Seeds);

    [Fact]
    public void A_first_replica_that_loses_its_files_before_the_cluster_is_Ready_serves_no_second_store() =>
        Assert.True(HostingRun.Of(1798659881390782) > 0);

    // The search begins at a seed that has found the fault, because the earlier ones take minutes.
    [Theory]
    [InlineData(HostingBreakage.OverlooksDeletedClaims, 9, "destroys the last copy")]
    [InlineData(HostingBreakage.OverlooksNeighbours, 1, "has the keys of another cluster")]
    [InlineData(HostingBreakage.OverlooksQuotas, 33, "that the quota refuses")]
    [InlineData(HostingBreakage.OverlooksLearners, 44, "changing to 1 replica")]
    internal void Random_runs_find_a_fault_that_is_put_back(HostingBreakage breakage, int firstSeed, string sign)
    {
        bool Finds(int seed) => Record.Exception(() => HostingRun.Of((ulong)seed, breakage)) is SimulationFailedException failure
            && failure.What.Contains(sign, StringComparison.Ordinal);
        int found = Enumerable.Range(firstSeed, 10 * Seeds).FirstOrDefault(Finds);
        TestContext.Current.TestOutputHelper?.WriteLine($"seed {found} finds {breakage}");
        Assert.NotEqual(0, found);
    }
}
