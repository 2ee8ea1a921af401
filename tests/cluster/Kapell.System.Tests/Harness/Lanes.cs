// System tests often wait, so eight lanes run at once, however few processors there are.
[assembly: Xunit.v3.Parallelization(MaxThreads = 8)]

namespace Kapell.SystemTests.Harness;

/// <summary>The test collections. The tests of a lane run one at a time, beside the other lanes. Any other class is its own lane.</summary>
public static class Lanes
{
    /// <summary>The quick suite, which shares the processors with the unit tests.</summary>
    public const string Quick = "quick";

    /// <summary>The quick tests of volumes, whose labs mostly wait.</summary>
    public const string QuickVolumes = "quick: volumes";

    /// <summary>Tests with whole clusters in a lab or as a process.</summary>
    public const string Clusters = "clusters";

    /// <summary>A second lane of that kind, so that neither takes much longer than the others.</summary>
    public const string MoreClusters = "more clusters";

    // The lanes of first light, which are about equally long. With one for each class, other tests would wait for a thread.
    public const string FirstLightUsers = "first light: users";
    public const string FirstLightFaults = "first light: faults";
    public const string FirstLightNetwork = "first light: network";
    public const string FirstLightOwnClusters = "first light: own clusters";

    /// <summary>Tests that measure how long clients wait. This lane runs after all others.</summary>
    public const string Alone = "alone";

    [CollectionDefinition(Alone, DisableParallelization = true)]
    public sealed class AloneDefinition;
}
