using Kapell.Sim.World;
using Xunit;

namespace Kapell.Sim.Scenarios;

public sealed class RandomTests(ITestOutputHelper output)
{
    private static readonly TimeSpan FreshSeedsBudget = TimeSpan.FromSeconds(20);

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    [InlineData(4)]
    [InlineData(12)]
    public void A_seed_gives_the_same_run_every_time(ulong seed)
    {
        RunReport first = RandomRun.Of(seed);
        output.WriteLine(first.ToString());
        Assert.Equal(first, RandomRun.Of(seed));
    }

    /// <summary>
    /// Seeds that once found bugs. A seed's run changes with the simulator, so each bug also has its own scenario or test.
    /// </summary>
    [Theory]
    [InlineData(4)]
    [InlineData(20)]
    [InlineData(25)]
    [InlineData(73)]
    [InlineData(109)]
    [InlineData(171)]
    [InlineData(219)]
    [InlineData(337)]
    [InlineData(3322)]
    [InlineData(50255)]
    [InlineData(1795862453474033)]
    [InlineData(1795913052470233)]
    [InlineData(1798224026344417)]
    public void A_seed_that_once_failed_passes(ulong seed) => output.WriteLine(RandomRun.Of(seed).ToString());

    [Fact]
    public void Seeds_find_a_disk_that_hides_a_failed_write_back()
    {
        SimulationFailedException failure = Assert.Throws<SimulationFailedException>(static () =>
        {
            for (ulong seed = 7; seed < 2000; seed += 13)
            {
                RandomRun.Of(seed, new Breakage { FlushesAfterFailedWriteBack = true });
            }
        });
        output.WriteLine(failure.Message);
        Assert.Matches("lost a value|checkpoint is damaged", failure.What);
    }

    [Fact]
    public void Flipped_bits_are_repaired_without_the_loss_of_a_write_or_a_vote()
    {
        (int Values, int Files, int Replaced)[] runs = [.. Enumerable.Range(1, 12).Select(static seed => BitFlipRun.Of((ulong)seed))];
        Assert.Contains(runs, static run => run.Values > 0 && run.Files > run.Replaced);
        Assert.Contains(runs, static run => run.Replaced > 0);
    }

    [Fact]
    public void Fresh_seeds_pass()
    {
        long begun = TimeProvider.System.GetTimestamp();
        ulong seed = (ulong)TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds() * 1000;
        int runs = 0;
        for (; TimeProvider.System.GetElapsedTime(begun) < FreshSeedsBudget; runs++, seed++)
        {
            RandomRun.Of(seed);
        }

        output.WriteLine($"{runs} runs, the last of seed {seed - 1}");
        Assert.True(runs > 0);
    }
}
