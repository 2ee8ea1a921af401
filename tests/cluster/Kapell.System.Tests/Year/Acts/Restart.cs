using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Acts;

/// <summary>Stops and starts Kapell on a machine, with or without its containers.</summary>
internal sealed class Restart(string machine, string flag, bool isInterrupted) : Act($"restart {machine} {flag}", isInterrupted, machine)
{
    public static IEnumerable<Step> Choices(Shape shape) => shape.Machines.SelectMany(static name =>
        ((string[])["--keep-containers", "--grace-max=2s"]).SelectMany(flag => BothWays(cut => new Restart(name, flag, cut))));

    protected override Machine Place(YearCluster cluster) => cluster[machine];

    protected override string[] Commands(YearCluster cluster) => [$"kapell down --force {flag} && {cluster[machine].Up}"];
}
