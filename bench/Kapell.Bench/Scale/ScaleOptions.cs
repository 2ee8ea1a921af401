using Kapell.Base;

namespace Kapell.Bench.Scale;

/// <summary>The command-line options of the scale command: the store's sizes and the load at each size.</summary>
internal sealed class ScaleOptions
{
    private readonly FlagSet _flags = new("Kapell.Bench scale", """
        Fills a store step by step, measures what an operation costs at each size, then drives the full store at a steady rate with
        compactions and prints a latency histogram. For each stall it prints the time lost to the machine (a thread on each processor
        sleeps and makes random reads in 512 MB) and the server's WAL fsync and GC times (from /metrics, each second). With
        --disk-witness it also detects disk stalls, by syncing small writes to a separate file. Writes a chart of the cost by size when
        --chart is given.
        """);

    public ScaleOptions()
    {
        Target = _flags.String("target", "http://127.0.0.1:2379", "URL of an etcd endpoint whose store is empty");
        ServerPid = _flags.Int("server-pid", 0, "process ID of the target, to measure its CPU and memory");
        Sizes = _flags.List("sizes", ["10000", "100000", "1000000", "10000000"], "keys at each step, rising");
        Fill = _flags.Bool("fill", true, "Fill the store; false when an earlier run did, with the same sizes");
        KeySize = _flags.Int("key-size", 64, "bytes of a key");
        ValueSize = _flags.Int("val-size", 256, "bytes of a value");
        Connections = _flags.Int("conns", 8, "connections");
        Clients = _flags.Int("clients", 100, "concurrent operations while cost is measured");
        Step = _flags.Duration("step", TimeSpan.FromSeconds(5), "length of each measurement of cost");
        Duration = _flags.Duration("duration", TimeSpan.FromMinutes(10), "length of the steady load; 0: none");
        Rate = _flags.Int("rate", 1000,
            "puts a second of the steady load, over the existing keys; sent without waiting for responses");
        CompactEvery = _flags.Duration("compact-every", TimeSpan.FromSeconds(60), "time between compactions to the newest revision");
        DiskWitness = _flags.String(Scale.DiskWitness.Flag, "",
            "new file on the target's disk, written and synced 200 times a second during the load to detect disk stalls; "
                + "deleted at the end");
        Chart = _flags.String("chart", "", "file for the chart of CPU per operation by number of keys (SVG)");
        _flags.Examples.Add("Kapell.Bench scale --target http://127.0.0.1:2379 --server-pid 11 --sizes 10000,1000000 --duration 1m");
    }

    public FlagValue<string> Target { get; }

    public FlagValue<int> ServerPid { get; }

    public FlagValue<IReadOnlyList<string>> Sizes { get; }

    public FlagValue<bool> Fill { get; }

    public FlagValue<int> KeySize { get; }

    public FlagValue<int> ValueSize { get; }

    public FlagValue<int> Connections { get; }

    public FlagValue<int> Clients { get; }

    public FlagValue<TimeSpan> Step { get; }

    public FlagValue<TimeSpan> Duration { get; }

    public FlagValue<int> Rate { get; }

    public FlagValue<TimeSpan> CompactEvery { get; }

    public FlagValue<string> DiskWitness { get; }

    public FlagValue<string> Chart { get; }

    public IReadOnlyList<long> Steps { get; private set; } = [];

    public string Help => _flags.Help();

    /// <summary>Parses and validates the arguments. Returns false if the help should be printed instead.</summary>
    public bool Parse(IReadOnlyList<string> args)
    {
        _flags.Parse(args);
        if (_flags.HelpWanted)
        {
            return false;
        }

        List<long> steps = [];
        foreach (string size in Sizes.Value)
        {
            if (!long.TryParse(size, out long keys) || keys is <= 0 or > 1_000_000_000 || (steps.Count > 0 && keys <= steps[^1]))
            {
                throw new FlagException($"--sizes: \"{size}\" is not a number of keys above the one before it, at most 1000000000");
            }

            steps.Add(keys);
        }

        Steps = steps;
        if (KeySize.Value is < 24 or > 4096 || ValueSize.Value is < 1 or > 65536 || Rate.Value is < 1 or > 1_000_000)
        {
            throw new FlagException("--key-size must be 24 to 4096, --val-size 1 to 65536, --rate 1 to 1000000");
        }

        if (DiskWitness.Value.Length > 0)
        {
            // Check the path now, so that a mistake is reported before the store is filled.
            FlushedFile.Demand(DiskWitness.Value, Scale.DiskWitness.Flag);
        }

        return true;
    }
}
