using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Acts;

/// <summary>Replaces the application's pods.</summary>
internal sealed class RollOut() : Act("roll-out", isInterrupted: false)
{
    protected override string[] LaterCommands => [Application.RolledOut];

    public static IEnumerable<Step> Choices(Shape _) => [new RollOut()];

    protected override string[] Commands(YearCluster cluster) => [Application.Restart];
}
