using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Acts;

/// <summary>Removes a machine that has no volume, and lets it join with a new disk.</summary>
internal sealed class Replacement(string machine, bool isServer, bool isInterrupted) : Act($"replace {machine}", isInterrupted, machine)
{
    public override bool StopsMachine => true;

    protected override string[] LaterCommands => isServer ? KeyRotation.Finish : [];

    public static IEnumerable<Step> Choices(Shape shape) => shape.Machines.Except([shape.Servers[0], Shape.DatabaseWorker])
        .Where(name => name != "server2") // Two removals in one episode would leave one server.
        .SelectMany(name => BothWays(isInterrupted => new Replacement(name, shape.Servers.Contains(name), isInterrupted)));

    public override Task RunAsync(YearCluster cluster, Func<Task> meanwhile) => base.RunAsync(cluster, () =>
    {
        cluster[machine].IsGivenUp = true;
        cluster.Chores.Add(async () =>
        {
            await cluster.Lab.LabAsync("kill", machine);
            cluster[machine].IsGivenUp = false;
            await cluster.ReplaceAsync(cluster[machine]);
        });
        return meanwhile();
    });

    protected override string[] Commands(YearCluster cluster) => [$"kapell remove {machine} --abandon-volumes"];
}
