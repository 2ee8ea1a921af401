using Kapell.SystemTests.Harness;
using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year;

[Trait(Suite.Name, Suite.Quick)]
public sealed class PlanTests
{
    private static IEnumerable<Plan> Years => Enumerable.Range(1, 40).Select(static seed => Plan.Draw(seed, episodes: 30));

    [Fact]
    public void A_seed_always_draws_the_same_year_and_a_longer_one_continues_it()
    {
        Assert.StartsWith($"{Plan.Draw(7, episodes: 10)}; ", Plan.Draw(7, episodes: 11).ToString(), StringComparison.Ordinal);
        Assert.Distinct(Years.Select(static year => year.ToString()));
    }

    /// <summary>No other test in CI has these faults. A new kind of step changes every year, so it needs other seeds.</summary>
    [Theory]
    [InlineData(1, "freeze containerd")]
    [InlineData(1, "freeze traffic")]
    [InlineData(1, "dead-webhook")]
    [InlineData(1, "flip-bit values")]
    [InlineData(1, "clock server")]
    [InlineData(3, "crash server")]
    [InlineData(3, "readdress server")]
    [InlineData(3, "cut server")]
    public void The_years_of_CI_have_the_fault(int servers, string step) =>
        Assert.Contains(step, $"{(servers == 1 ? YearTests.OfOneServer : YearTests.OfThreeServers)}", StringComparison.Ordinal);

    [Fact]
    public void A_replay_list_gives_the_same_year() =>
        Assert.All(Years, static year => Assert.Equal(year.ToString(), Plan.Parse(year.ToString()).ToString()));

    [Fact]
    public void A_misspelled_step_is_refused_with_the_known_ones() => Assert.Contains(
        "kill containerd node1",
        Assert.Throws<FormatException>(static () => Plan.Parse("servers=1 workers=1; kill containerd node2")).Message,
        StringComparison.Ordinal);

    [Fact]
    public void Every_kind_of_step_is_drawn() => Assert.Empty(typeof(Step).Assembly.GetTypes()
        .Where(static type => type.IsSubclassOf(typeof(Step)) && !type.IsAbstract)
        .Except(Years.SelectMany(static year => year.Episodes).SelectMany(static steps => steps).Select(static step => step.GetType())));

    [Fact]
    public void No_step_needs_a_machine_that_an_earlier_one_has_stopped() =>
        Assert.All(Years.SelectMany(static year => year.Episodes), static steps => Assert.All(steps, (step, index) =>
            Assert.Empty(steps[..index].Where(static s => s.StopsMachine).SelectMany(static s => s.Harmed).Intersect(step.Harmed))));
}
