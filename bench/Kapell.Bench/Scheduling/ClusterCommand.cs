using System.Globalization;
using Kapell.Base;
using Kapell.Bench.Charts;

namespace Kapell.Bench.Scheduling;

/// <summary>Measures the control plane's CPU time per pod in clusters of several sizes.</summary>
internal static class ClusterCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TextWriter output, CancellationToken cancellation)
    {
        FlagSet flags = new("Kapell.Bench cluster", """
            Starts a store, an API server, controllers, a scheduler and simulated nodes, each as a process, and creates deployments
            until their pods run. Prints the CPU time of each process per pod, minus the idle cost of the nodes, its final memory, and
            the age of the oldest node lease.
            """);
        FlagValue<IReadOnlyList<string>> sizes = flags.List("nodes", ["200", "1000", "5000"], "sizes of the cluster");
        FlagValue<int> pods = flags.Int("pods", 3000, "pods of all deployments");
        FlagValue<string> kapell = flags.String("kapell", "kapell", "the program that has all components");
        FlagValue<string> chart = flags.String("chart", "", "SVG file for the cost of a pod over the size of the cluster");
        flags.Examples.Add("Kapell.Bench cluster --kapell ./artifacts/kapell --chart docs/cost-per-pod.svg");
        flags.Examples.Add("Kapell.Bench cluster --kapell ./artifacts/kapell --nodes 5000 --pods 100000");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.WriteLine(flags.Help());
            return 0;
        }

        int[] nodes = [.. sizes.Value.Select(
            static s => int.TryParse(s, NumberStyles.None, CultureInfo.InvariantCulture, out int n) && n > 0 ? n
                : throw new FlagException($"--nodes: \"{s}\" is not a positive number"))];
        if (pods.Value < 1)
        {
            throw new FlagException("--pods must be above zero");
        }

        List<(int Nodes, IReadOnlyList<ComponentCost> Costs)> results = [];
        foreach (int size in nodes)
        {
            string directory = Directory.CreateTempSubdirectory("kapell-cluster-").FullName;
            await using SchedulingCluster cluster = await SchedulingCluster.StartAsync(kapell.Value, directory, cancellation);
            ClusterRun run = new(cluster, kapell.Value, size, pods.Value, cancellation);
            IReadOnlyList<ComponentCost> costs = await run.RunAsync(output);
            results.Add((size, costs));
            output.WriteLine(
                $"\n{size:N0} nodes, {pods.Value:N0} pods\n\n| Component | CPU µs a pod | MB |\n| --- | --- | --- |");
            foreach (ComponentCost cost in costs.Append(
                new ComponentCost("together", costs.Sum(static c => c.CpuMicroseconds), costs.Sum(static c => c.Megabytes))))
            {
                output.WriteLine(
                    string.Create(CultureInfo.InvariantCulture, $"| {cost.Name} | {cost.CpuMicroseconds:N0} | {cost.Megabytes:N0} |"));
            }
        }

        if (chart.Value.Length > 0)
        {
            Draw(results, chart.Value);
        }

        return 0;
    }

    private static void Draw(List<(int Nodes, IReadOnlyList<ComponentCost> Costs)> results, string file)
    {
        Series Of(string name, Func<IReadOnlyList<ComponentCost>, double> cost) =>
            new(name, [.. results.Select(r => ((double)r.Nodes, cost(r.Costs)))]);
        new LineChart("CPU time for one pod", "nodes of the cluster", "µs")
        {
            Series = [Of("all components", static c => c.Sum(static x => x.CpuMicroseconds)),
                Of("scheduler", static c => c.First(static x => x.Name == "scheduler").CpuMicroseconds)],
        }.Save(file);
    }
}
