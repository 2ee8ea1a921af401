using Kapell.SystemTests.Year.Cluster;

namespace Kapell.SystemTests.Year.Faults;

/// <summary>A worker dies for good. The application must serve without it; only then does the owner replace the machine.</summary>
internal sealed class LostWorker(string worker) : Step($"lose {worker}", worker)
{
    public override bool StopsMachine => true;

    public static IEnumerable<Step> Choices(Shape shape) =>
        shape.Workers.Except([Shape.DatabaseWorker]).Select(static name => new LostWorker(name));

    public override async Task RunAsync(YearCluster cluster, Func<Task> meanwhile)
    {
        await cluster.Lab.LabAsync("kill", worker);
        cluster[worker].IsLost = true;
        await meanwhile();
        cluster.Chores.Add(() => CheckAndReplaceAsync(cluster));
    }

    private async Task CheckAndReplaceAsync(YearCluster cluster)
    {
        (Machine server, Owner owner) = (cluster.Servers[0], cluster.Owner);
        string isGone = $"[ -z \"$(kubectl get node {worker} --ignore-not-found 2>&1)\" ]";
        await owner.DemandAsync($"the application serves without {worker}", () => Application.ProbeAsync(cluster));
        await owner.DemandAsync($"kapell status fails while {worker} is dead", () => server.RunAsync($"{isGone} || ! kapell status"));
        await owner.DemandAsync($"{worker} can be removed", () =>
            server.RunAsync($"{isGone} || kapell remove {worker} --abandon-volumes", Owner.CommandSeconds));
        cluster[worker].IsLost = false;
        await cluster.ReplaceAsync(cluster[worker]);
        await owner.DemandAsync("pods can move to the new worker", () => server.RunAsync(Application.Restart));
    }
}
