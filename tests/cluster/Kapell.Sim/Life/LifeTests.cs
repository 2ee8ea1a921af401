using Kapell.Sim.World;
using Xunit;

namespace Kapell.Sim.Life;

public sealed class LifeTests
{
    private const int Seeds = 60;

    [Fact]
    public void No_command_at_any_time_loses_what_nobody_gave_up() =>
        Assert.True(Enumerable.Range(1, Seeds).Sum(static seed => LifeRun.Of((ulong)seed)) >= Seeds);

    [Fact]
    public void Seeds_that_once_failed_pass() =>
        Assert.All((ulong[])[1305, 1759, 1911, 2013, 2254, 2517, 2647, 3982, 1798317485692510, 1798317485696138, 1798317485698454,
            1798317485713682], static seed => Assert.True(LifeRun.Of(seed, hasBadDays: false) > 0));

    [Fact]
    public void No_wrong_clock_shortens_a_restore_or_expires_a_backup() =>
        Assert.True(Enumerable.Range(1, Seeds).Sum(static seed => ClockRun.Of((ulong)seed)) >= Seeds);

    [Fact]
    public void Only_current_data_fills_a_store_and_a_full_one_stays_usable() =>
        Assert.True(Enumerable.Range(1, Seeds).Sum(static seed => QuotaRun.Of((ulong)seed)) >= Seeds);

    [Theory]
    [InlineData(LifeBreakage.RestoresBesideLivingCluster, "a second cluster is restored")]
    [InlineData(LifeBreakage.FollowsAnyEpoch, "without a person's word")]
    [InlineData(LifeBreakage.RecoversUnconfirmed, "without a confirmation")]
    [InlineData(LifeBreakage.ForgetsLostServers, "still accepts its keys")]
    internal void Random_runs_find_a_fault_that_is_put_back(LifeBreakage breakage, string sign)
    {
        SimulationFailedException failure = Assert.Throws<SimulationFailedException>(() =>
        {
            for (ulong seed = 1; seed <= 20 * Seeds; seed++)
            {
                LifeRun.Of(seed, breakage);
            }
        });
        Assert.Contains(sign, failure.What, StringComparison.Ordinal);
    }
}
