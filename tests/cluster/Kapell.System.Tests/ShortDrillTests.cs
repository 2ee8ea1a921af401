using Kapell.SystemTests.Harness;

namespace Kapell.SystemTests;

/// <summary>Drills that <see cref="DrillTests"/> leaves out. They mostly wait, so their one lab starts beside the builds.</summary>
[Trait(Suite.Name, Suite.Slow)]
[Trait(Suite.Stage, Suite.Background)]
public sealed class ShortDrillTests
{
    [Fact(Explicit = true)]
    public Task A_cluster_survives_thirteen_disasters_in_a_row() => Script.Named("bad-days", "--short").RunAsync();
}
