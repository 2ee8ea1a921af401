using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Faults;

/// <summary>A foreign file takes all free space of a machine's disk.</summary>
/// <remarks>The end of a <c>kapell lab fill</c> would also set the year's clocks back.</remarks>
internal sealed class FullDisk(string machine) : Step($"fill {machine}", machine)
{
    // The file's extent tree needs blocks too, so the sizes halve until nothing more fits.
    public const string Fill = """
        cd /run/lab/disk; touch ballast; size=$(df --output=avail -B1 . | tail -1)
        while [ $size -ge 4096 ]; do fallocate --offset $(stat -c %s ballast) --length $size ballast; size=$((size / 2)); done
        """;

    public static IEnumerable<Step> Choices(Shape shape) => shape.Machines.Select(static name => new FullDisk(name));

    public override async Task RunAsync(YearCluster cluster, Func<Task> meanwhile)
    {
        await cluster[machine].RunAsync(Fill);
        await meanwhile();
        if (!cluster[machine].IsLost)
        {
            await cluster[machine].RunAsync("rm /run/lab/disk/ballast");
        }
    }
}
