using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Acts;

/// <summary>Evicts a node's pods, and later lets it take pods again.</summary>
internal sealed class Drain(string node, bool isInterrupted) : Act($"drain {node}", isInterrupted)
{
    protected override string[] LaterCommands => [$"kubectl uncordon {node}"];

    public static IEnumerable<Step> Choices(Shape shape) =>
        shape.Machines.SelectMany(static name => BothWays(isInterrupted => new Drain(name, isInterrupted)));

    protected override string[] Commands(YearCluster cluster) => [$"kubectl drain {node} --ignore-daemonsets --grace-period=2"];
}
