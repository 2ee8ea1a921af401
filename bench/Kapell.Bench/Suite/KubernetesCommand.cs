using System.Globalization;
using Kapell.Base;
using Kapell.Bench.Api;
using Kapell.Bench.Charts;
using Kapell.Bench.Measuring;
using Kapell.Bench.Node;

namespace Kapell.Bench.Suite;

/// <summary>Measures Kapell's Kubernetes beside upstream's in alternating rounds, and writes the tables.</summary>
internal static class KubernetesCommand
{
    private static readonly string[] Operations = ["maps", "lists", "pods", "leases", "custom"];
    private static readonly string[] Tables = ["mix", "memory", "store", "idle", "storm", "spread", "node", "proxy"];

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TextWriter output, CancellationToken cancellation)
    {
        string[] known = [.. Operations, .. Tables];
        FlagSet flags = new("Kapell.Bench kubernetes", "Prints the CPU time and memory of API server and store, and of a node.");
        FlagValue<string> kapell = flags.String("kapell", "artifacts/kapell", "the path of the program that has all components");
        FlagValue<string> upstream = flags.String("upstream", "", "a folder with etcd and Kubernetes' programs; empty: only Kapell runs");
        FlagValue<IReadOnlyList<string>> rows = flags.List("rows", known[..^2], "the groups of rows; as root also node and proxy");
        FlagValue<int> rounds = flags.Int("rounds", 5, "rounds, each on new servers");
        FlagValue<int> count = flags.Int("count", 1500, "objects for each row of CPU time");
        FlagValue<int> pods = flags.Int("pods", 20_000, "pods for the rows of memory and start");
        FlagValue<IReadOnlyList<string>> clients = flags.List("clients", ["10", "1", "100"], "clients at once; the first is for all rows");
        FlagValue<bool> shared = flags.Bool("one-connection", false, "let all clients share a connection");
        FlagValue<string> images = flags.String("images", "/var/lib/kapell/images", "the folder of kapell images build, for the node");
        FlagValue<string> runtime = flags.String("runtime", "runc", "the OCI runtime of Kapell's node, such as crun; upstream's has runc");
        FlagValue<string> write = ResultsPage.AddFlag(flags);
        FlagValue<string> chart = flags.String("chart", "", "an SVG file for the chart of the operations");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.WriteLine(flags.Help());
            return 0;
        }

        int[] clientCounts = [.. clients.Value.Select(static text => int.TryParse(text, CultureInfo.InvariantCulture, out int n) ? n : 0)];
        if (rows.Value.Except(known).Any())
        {
            throw new FlagException($"--rows takes {string.Join(", ", known)}");
        }

        if (count.Value < 4 || pods.Value < 1 || rounds.Value < 1 || clientCounts.DefaultIfEmpty().Min() < 1)
        {
            throw new FlagException("--count takes at least 4; --pods, --rounds and --clients at least 1");
        }

        Contenders programs = new(kapell.Value, upstream.Value);
        ResultsPage page = new(write.Value, output);
        ApiRound RoundOf(int round) => new(programs, round, clientCounts[0], shared.Value, cancellation);
        if (rows.Value.Intersect(Operations).Any())
        {
            (int Clients, Comparison Table)[] tables = [.. clientCounts.Distinct().Select(static n => (n, new Comparison()))];
            for (int round = 0; round < rounds.Value; round++)
            {
                await RoundOf(round).OperationsAsync(tables, rows.Value, count.Value);
            }

            Comparison main = tables[0].Table;
            page.Write("operations", main.ToMarkdown("Upstream", [.. tables[1..].Select(static t => ($"With {t.Clients}", t.Table))]));
            if (chart.Value.Length > 0)
            {
                RatioChart.Save(chart.Value, "CPU time of API server and store, as a share of upstream's: median and range", main);
            }
        }

        foreach (string name in rows.Value.Intersect(Tables))
        {
            Comparison table = new();
            for (int round = 0; round < rounds.Value; round++)
            {
                await (name switch
                {
                    "mix" => RoundOf(round).MixAsync(table),
                    "memory" => RoundOf(round).MemoryAsync(table, pods.Value),
                    "store" => new LargeStore(programs, cancellation).RunAsync(table, round),
                    "idle" => RoundOf(round).IdleAsync(table),
                    "storm" => RoundOf(round).StormAsync(table),
                    "spread" => RoundOf(round).SpreadAsync(table, count.Value),
                    _ => new NodeRound(programs, images.Value, runtime.Value, cancellation).RunAsync(table, name, round),
                });
            }

            page.Write(name, table.ToMarkdown("Upstream"));
        }

        return 0;
    }
}
