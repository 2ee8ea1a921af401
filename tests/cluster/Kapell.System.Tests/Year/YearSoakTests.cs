using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Year;

/// <summary>
/// A generated year of faults and owner's commands. <c>KAPELL_SEED</c> chooses the year, and <c>KAPELL_COUNT</c> its number of episodes.
/// <c>KAPELL_REPLAY</c> takes the list that a failure prints instead.
/// </summary>
[Trait(Suite.Name, Suite.Soak)]
[Collection(Lanes.Alone)]
public sealed class YearSoakTests
{
    [Fact(Explicit = true)]
    public async Task An_application_survives_a_year()
    {
        Plan plan = Environment.GetEnvironmentVariable("KAPELL_REPLAY") is { Length: > 0 } list
            ? Plan.Parse(list)
            : Plan.Draw(Setting("KAPELL_SEED", 1), Setting("KAPELL_COUNT", 30));
        await YearTests.AssertNoFindingAsync(plan);
    }

    [Theory(Explicit = true)]
    [InlineData("servers=1 workers=2 copies; pass 72h; rotate-keys")]
    [InlineData("servers=1 workers=2; clock all +9h + rotate-keys")]
    [InlineData("servers=1 workers=1 consul small; freeze node1 + fill server + crash server")]
    [InlineData("servers=1 workers=1; roll-out + drain node1")]
    [InlineData("servers=3 workers=1; flip-bit wal server2; flip-bit wal server1; replace server3")]
    [InlineData("servers=3 workers=1; replace server3 + flip-bit wal server2")]
    [InlineData("servers=3 workers=1; replace server3; clock all -2400h")]
    [InlineData("servers=1 workers=2; cut node2 + lose node2")]
    public Task An_episode_that_few_seeds_draw(string replay) => YearTests.AssertNoFindingAsync(Plan.Parse(replay));

    private static int Setting(string name, int usual) => int.Parse(Environment.GetEnvironmentVariable(name) ?? $"{usual}");
}
