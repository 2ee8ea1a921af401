using System.Globalization;
using System.Text;
using Kapell.Base;
using Kapell.Bench.Charts;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Suite;

/// <summary>
/// Starts Kapell's store and etcd with the same flags, runs each scenario on both in turn, and writes a table and charts.
/// </summary>
internal static class SuiteCommand
{
    public static async Task<int> RunAsync(IReadOnlyList<string> args, TextWriter output, CancellationToken cancellation)
    {
        FlagSet flags = new("Kapell.Bench suite", """
            Starts Kapell's store and etcd with the same flags, with one member and with three, and drives both in turn with each operation and
            number of clients. Prints a table of the median of the rounds; --out writes it and charts to a folder. With --benchmark the load
            comes from etcd's own tools/benchmark, with a connection for each client, but a hundred at most.
            """);
        FlagValue<string> ours = flags.String("kapell", "kapell etcd", "command that starts Kapell's store");
        FlagValue<string> theirs = flags.String("etcd", "etcd", "command that starts etcd");
        FlagValue<IReadOnlyList<string>> members = flags.List("members", ["1", "3"], "sizes of the cluster");
        FlagValue<IReadOnlyList<string>> clients = flags.List("clients", ["1", "100", "1000"], "numbers of concurrent operations");
        FlagValue<IReadOnlyList<string>> scenarios = flags.List("scenarios", ["put", "range", "range-serial", "txn", "lease", "watch"],
            "names of scenarios");
        FlagValue<int> rounds = flags.Int("rounds", 5, "runs of each store, in turn");
        FlagValue<TimeSpan> duration = flags.Duration("duration", TimeSpan.FromSeconds(3), "length of a run");
        FlagValue<string> folder = flags.String("out", "", "folder for the table and the charts");
        FlagValue<string> benchmark = flags.String("benchmark", "", "path of etcd's benchmark tool; empty: use the built-in load");
        FlagValue<string> write = ResultsPage.AddFlag(flags);
        flags.Examples.Add("Kapell.Bench suite --benchmark ./benchmark --clients 100,1000 --scenarios put,range");
        flags.Examples.Add("Kapell.Bench suite --kapell \"./kapell etcd\" --etcd etcd --out /tmp/suite");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.WriteLine(flags.Help());
            return 0;
        }

        if (rounds.Value < 1)
        {
            throw new FlagException("--rounds must be above zero");
        }

        if (benchmark.Value.Length > 0 && !File.Exists(benchmark.Value))
        {
            throw new FlagException(
                $"--benchmark: there is no file {benchmark.Value}; build tools/benchmark of etcd's sources, or leave the flag out");
        }

        List<SuiteRow> rows = [];
        StringBuilder table = new(SuiteRow.Head);
        output.Write(SuiteRow.Head);
        foreach (int size in members.Value.Select(static m => int.Parse(m, CultureInfo.InvariantCulture)))
        {
            await using SuiteCluster a = await SuiteCluster.StartAsync("Kapell", ours.Value, [], size, NewFolder(), cancellation);
            await using SuiteCluster b = await SuiteCluster.StartAsync("etcd", theirs.Value, ["--log-level", "error"], size, NewFolder(),
                cancellation);
            foreach (string scenario in scenarios.Value)
            {
                foreach (string count in clients.Value)
                {
                    Load run = benchmark.Value.Length > 0
                        ? Theirs(new EtcdBenchmark(benchmark.Value), scenario, count, duration.Value, cancellation)
                        : Ours(scenario, count, duration.Value, cancellation);
                    (SuiteFigures kapell, SuiteFigures etcd, Spread cpuRatio) = await MeasureAsync(a, b, rounds.Value, run);
                    SuiteRow row = new(size, scenario, int.Parse(count, CultureInfo.InvariantCulture), kapell, etcd, cpuRatio);
                    rows.Add(row);
                    table.Append(row.Line);
                    output.Write(row.Line);
                }
            }
        }

        if (folder.Value.Length > 0)
        {
            Directory.CreateDirectory(folder.Value);
            await File.WriteAllTextAsync(Path.Combine(folder.Value, "store.md"), table.ToString(), cancellation);
            WriteCharts(folder.Value, rows);
        }

        new ResultsPage(write.Value, TextWriter.Null).Write("etcd", CpuTable(rows));
        return 0;
    }

    /// <param name="last">The figures of the previous run; null for the first.</param>
    private delegate Task<SuiteFigures> Load(SuiteCluster cluster, SuiteFigures? last);

    private static string NewFolder() => Directory.CreateTempSubdirectory("kapell-suite-").FullName;

    /// <summary>Runs the load alternately on both clusters, after one warm-up run on each, and returns the medians.</summary>
    private static async Task<(SuiteFigures A, SuiteFigures B, Spread CpuRatio)> MeasureAsync(
        SuiteCluster a, SuiteCluster b, int rounds, Load run)
    {
        (SuiteFigures ours, SuiteFigures theirs) = (await run(a, null), await run(b, null));
        (List<SuiteFigures> allOurs, List<SuiteFigures> allTheirs) = ([], []);
        for (int round = 0; round < rounds; round++)
        {
            allOurs.Add(ours = await run(a, ours));
            allTheirs.Add(theirs = await run(b, theirs));
        }

        Spread cpuRatio = Spread.Of(allOurs.Zip(allTheirs, static (x, y) => x.CpuMicroseconds / y.CpuMicroseconds));
        return (SuiteFigures.Median(allOurs), SuiteFigures.Median(allTheirs), cpuRatio);
    }

    private static Load Ours(string scenario, string clients, TimeSpan duration, CancellationToken cancellation) => async (cluster, _) =>
    {
        BenchOptions options = new();
        options.Parse([scenario, "--target", cluster.Url, "--clients", clients, "--duration", GoDuration.Format(duration), "--keys",
            "10000", "--warm-up", "500ms"]);
        await using IScenario work = BenchCommand.Open(cluster.Url, options);
        await work.PrepareAsync(cancellation);
        Runner runner = new(options, work, cluster.Pids);
        await runner.WarmUpAsync(cancellation); // Keep the burst of a thousand clients starting at once out of the measurement.
        return SuiteFigures.Of(await runner.RunAsync(cancellation));
    };

    private static Load Theirs(EtcdBenchmark benchmark, string scenario, string clients, TimeSpan duration,
        CancellationToken cancellation) =>
        (cluster, last) =>
        {
            int count = int.Parse(clients, CultureInfo.InvariantCulture);
            return benchmark.RunAsync(cluster, scenario, count, EtcdBenchmark.TotalFor(scenario, count, last, duration), cancellation);
        };

    /// <summary>One line for each scenario, and one column for each size of cluster and number of clients.</summary>
    private static string CpuTable(List<SuiteRow> rows)
    {
        string[] loads = [.. rows.Select(static r => r.Load).Distinct()];
        string head = Comparison.Line(["CPU µs, Kapell / etcd: ratio", .. loads]);
        IEnumerable<string> lines = rows.GroupBy(static r => r.Scenario)
            .Select(static scenario => Comparison.Line([scenario.Key, .. scenario.Select(static r => r.CpuCell)]));
        return string.Join('\n', [head, Comparison.Line(["---", .. loads.Select(static _ => "---:")]), .. lines]);
    }

    private static void WriteCharts(string folder, List<SuiteRow> rows)
    {
        foreach (IGrouping<int, SuiteRow> size in rows.GroupBy(static r => r.Members))
        {
            string who = size.Key == 1 ? "one member" : $"{size.Key} members";
            Save("cpu", $"CPU of {who} per operation", "µs", static f => f.CpuMicroseconds);
            Save("throughput", $"Operations a second, {who}", "1/s", static f => f.PerSecond);
            Save("p99", $"99th percentile of latency, {who}", "ms", static f => f.P99Milliseconds);

            void Save(string file, string title, string unit, Func<SuiteFigures, double> value) => new BarChart(title, unit)
            {
                Contenders = ["Kapell", "etcd"],
                Groups = [.. size.Where(static r => r.Clients > 1)
                    .Select(r => ($"{r.Scenario}\n{r.Clients} clients", (IReadOnlyList<double>)[value(r.Ours), value(r.Theirs)]))],
            }.Save(Path.Combine(folder, $"{file}-{size.Key}.svg"));
        }
    }
}

/// <summary>
/// CPU, throughput and latency of one run, or their medians over several runs. Watch scenarios count CPU per delivered event, because a
/// store can still owe events when the run ends.
/// </summary>
internal sealed record SuiteFigures(double CpuMicroseconds, double PerSecond, double P99Milliseconds)
{
    public static SuiteFigures Of(RunResult run) => new(
        run.CpuMicrosecondsPerEvent ?? run.CpuMicrosecondsPerOperation ?? double.NaN, run.PerSecond,
        run.Latency.Quantile(0.99).TotalMilliseconds);

    public static SuiteFigures Median(List<SuiteFigures> runs) =>
        new(Median(runs, static r => r.CpuMicroseconds), Median(runs, static r => r.PerSecond),
            Median(runs, static r => r.P99Milliseconds));

    private static double Median(List<SuiteFigures> runs, Func<SuiteFigures, double> value) => Spread.Of(runs.Select(value)).Median;
}

/// <summary>One row of the suite's table: both stores' figures and their ratios for one scenario and load.</summary>
internal sealed record SuiteRow(int Members, string Scenario, int Clients, SuiteFigures Ours, SuiteFigures Theirs, Spread CpuRatio)
{
    public const string Head =
        "| members | operation | clients | CPU µs, Kapell / etcd | ratio | ops/s, Kapell / etcd | ratio | p99 ms, Kapell / etcd | ratio "
            + "|\n| --- | --- | --- | --- | --- | --- | --- | --- | --- |\n";

    public string Line => string.Create(
        CultureInfo.InvariantCulture,
        $"| {Members} | {Scenario} | {Clients} | {Ours.CpuMicroseconds:F1} / {Theirs.CpuMicroseconds:F1} | "
            + $"{CpuRatio} | {Ours.PerSecond:F0} / {Theirs.PerSecond:F0} | "
            + $"{Ours.PerSecond / Theirs.PerSecond:F2} | {Latencies} |\n");

    public string Load => string.Create(
        CultureInfo.InvariantCulture, $"{Members} member{(Members == 1 ? "" : "s")}, {Clients:N0} client{(Clients == 1 ? "" : "s")}");

    public string CpuCell =>
        string.Create(CultureInfo.InvariantCulture, $"{Ours.CpuMicroseconds:F1} / {Theirs.CpuMicroseconds:F1}: {CpuRatio}");

    private string Latencies => double.IsNaN(Ours.P99Milliseconds) ? "- | -" : string.Create(
        CultureInfo.InvariantCulture,
        $"{Ours.P99Milliseconds:F1} / {Theirs.P99Milliseconds:F1} | {Ours.P99Milliseconds / Theirs.P99Milliseconds:F2}");
}
