using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests.Year;

/// <summary>The first episodes of two generated years. <see cref="PlanTests"/> names the faults that they must have.</summary>
[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Background)]
public sealed class YearTests
{
    internal static Plan OfOneServer => Plan.Draw(seed: 2752, episodes: 4);

    internal static Plan OfThreeServers => Plan.Draw(seed: 59, episodes: 4);

    [Fact(Explicit = true)]
    public Task One_server_heals_itself() => AssertNoFindingAsync(OfOneServer);

    [Fact(Explicit = true)]
    public Task Three_servers_heal_themselves() => AssertNoFindingAsync(OfThreeServers);

    internal static async Task AssertNoFindingAsync(Plan plan)
    {
        IReadOnlyList<string> findings = await Judge.RunAsync(plan);
        Assert.True(findings.Count == 0, string.Join("\n\n", findings));
    }
}
