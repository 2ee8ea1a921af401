using System.Diagnostics;
using Kapell.SystemTests.Year.Cluster;
using Kapell.TestKit;

namespace Kapell.SystemTests.Year.Faults;

/// <summary>The episode's faults last a minute of real time, after which a silent node is not Ready.</summary>
internal sealed class Linger() : Step("linger")
{
    public static IEnumerable<Step> Choices(Shape _) => [new Linger()];

    public override async Task RunAsync(YearCluster cluster, Func<Task> meanwhile)
    {
        Stopwatch lasted = Stopwatch.StartNew();
        await meanwhile();
        await Wait.UntilAsync(() => lasted.Elapsed.TotalSeconds >= 60, within: TimeSpan.FromMinutes(2));
    }
}
