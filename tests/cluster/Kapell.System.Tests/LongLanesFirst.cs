using Kapell.SystemTests.Drills;
using Kapell.SystemTests.Harness;
using Kapell.SystemTests.Hosting;
using Kapell.SystemTests.Moving;
using Xunit.Sdk;
using Xunit.v3;

[assembly: TestCollectionOrderer(typeof(Kapell.SystemTests.LongLanesFirst))]

namespace Kapell.SystemTests;

/// <summary>Starts the longest lanes first. One that first waited for a thread would end alone, on an idle machine.</summary>
public sealed class LongLanesFirst : ITestCollectionOrderer
{
    private static readonly string[] Longest =
    [
        Lanes.Clusters, Lanes.MoreClusters, nameof(ShortDrillTests), nameof(HostingTests), nameof(ApplicationTests), nameof(NewcomerTests),
        nameof(DevelopmentTests), nameof(FaultTests), nameof(ManualTests), nameof(StuckWorkloadTests),
    ];

    public IReadOnlyCollection<TTestCollection> OrderTestCollections<TTestCollection>(IReadOnlyCollection<TTestCollection> testCollections)
        where TTestCollection : ITestCollection =>
        [.. testCollections.OrderByDescending(static lane => IsLong(lane.TestCollectionDisplayName))];

    // xUnit names the lane of a single class "Test collection for NAMESPACE.CLASS".
    private static bool IsLong(string lane) =>
        Longest.Contains(lane) || Longest.Any(name => lane.Contains('.' + name, StringComparison.Ordinal));
}
