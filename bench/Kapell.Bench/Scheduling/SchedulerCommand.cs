using Kapell.Base;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Scheduling;

/// <summary>Runs upstream's scheduler_perf workloads against any program that accepts kube-scheduler's flags.</summary>
internal static class SchedulerCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TextWriter output, CancellationToken cancellation)
    {
        FlagSet flags = new("Kapell.Bench scheduler", $"""
            Starts a store, Kapell's API server and a scheduler, creates nodes and pods, and prints what each pod cost. Every run begins with empty data.
            With --versus a second scheduler gets the same, in turn: A, B, A, B; the table has the medians, A / B.

            Workloads: {string.Join(", ", Workloads.All.Select(static w => w.Name))}.
            """);
        FlagValue<IReadOnlyList<string>> names = flags.List("workload", ["SchedulingBasic"], "names of workloads, or all");
        FlagValue<int> nodes = flags.Int("nodes", 500, "nodes that exist only as objects");
        FlagValue<int> pods = flags.Int("pods", 1000, "measured pods; fewer where a workload has no room for them");
        FlagValue<int> rate = flags.Int("rate", 0, "pods created each second; 0: as fast as the API server takes them");
        FlagValue<string> scheduler = flags.String("scheduler", "kapell kube-scheduler", "command of the scheduler");
        FlagValue<string> versus = flags.String("versus", "", "command of a second scheduler to compare with");
        FlagValue<int> rounds = flags.Int("rounds", 1, "runs of each scheduler");
        FlagValue<string> kapell = flags.String("kapell", "kapell", "the program that has the store and the API server");
        FlagValue<string> write = ResultsPage.AddFlag(flags);
        flags.Examples.Add("Kapell.Bench scheduler --workload SchedulingBasic,TopologySpreading --nodes 5000 --versus kube-scheduler");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.WriteLine(flags.Help());
            return 0;
        }

        if (nodes.Value < 1 || pods.Value < 1 || rounds.Value < 1 || rate.Value < 0)
        {
            throw new FlagException("--nodes, --pods and --rounds must be above zero");
        }

        Workload[] chosen = names.Value is ["all"] ? [.. Workloads.All] : [.. names.Value.Select(Named)];
        string[] commands = versus.Value.Length > 0 ? [scheduler.Value, versus.Value] : [scheduler.Value];
        List<string> table = [SchedulingFigures.Head(commands.Length > 1)];
        output.WriteLine(table[0]);
        foreach (Workload workload in chosen)
        {
            int count = Math.Max(1, Math.Min(pods.Value, (int)(workload.RoomPerNode * nodes.Value)));
            List<SchedulingFigures>[] runs = [.. commands.Select(static _ => new List<SchedulingFigures>())];
            for (int i = 0; i < rounds.Value * commands.Length; i++)
            {
                int who = i % commands.Length;
                string directory = Directory.CreateTempSubdirectory("kapell-scheduler-").FullName;
                await using SchedulingCluster cluster = await SchedulingCluster.StartAsync(kapell.Value, directory, cancellation);
                runs[who].Add(await new SchedulingRun(cluster, workload, nodes.Value, count, rate.Value, cancellation).RunAsync(
                    commands[who]));
            }

            SchedulingFigures? other = commands.Length > 1 ? SchedulingFigures.MedianOf(runs[1]) : null;
            Spread? ratio = other is null ? null : Spread.Of(runs[0].Zip(runs[1], static (a, b) => a.SchedulerCpu / b.SchedulerCpu));
            table.Add(SchedulingFigures.MedianOf(runs[0]).Line(workload.Name, nodes.Value, count, other, ratio));
            output.WriteLine(table[^1]);
        }

        new ResultsPage(write.Value, TextWriter.Null).Write("scheduler", string.Join('\n', table));
        return 0;
    }

    private static Workload Named(string name) =>
        Workloads.All.FirstOrDefault(w => w.Name == name) ?? throw new FlagException($"--workload: there is no \"{name}\"");
}
