using Kapell.Sim.World;
using Xunit;

namespace Kapell.Sim.Recoveries;

public sealed class RecoveryTests
{
    private const int Seeds = 30;

    [Fact]
    public void Servers_converge_on_one_epoch_or_report_the_split() =>
        Assert.True(Enumerable.Range(1, Seeds).Sum(static seed => RecoveryRun.Of((ulong)seed)) >= Seeds);

    [Fact]
    public void A_server_that_joins_through_the_old_majority_is_detected() =>
        Notices(new Breakage { JoinsAnyEpoch = true }, "its store in");

    [Fact]
    public void A_recovery_on_an_outdated_survivor_is_detected() =>
        Notices(new Breakage { RecoversOnAnySurvivor = true }, "loses writes");

    private static void Notices(Breakage breakage, string sign)
    {
        SimulationFailedException failure = Assert.Throws<SimulationFailedException>(() =>
        {
            for (ulong seed = 1; seed <= 10 * Seeds; seed++)
            {
                RecoveryRun.Of(seed, breakage);
            }
        });
        Assert.Contains(sign, failure.What, StringComparison.Ordinal);
    }
}
