using System.Diagnostics;
using Kapell.Base;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Api;

/// <summary>Measures Kapell's API server and store beside upstream's, row by row in turn.</summary>
internal sealed class ApiCommand(Func<string, string>[] programs, int clients, TextWriter output, CancellationToken cancellation)
{
    private const string SharedOnce = "the same with shared pages counted once, MB";

    /// <summary>The wait before memory is read, in which both runtimes may return what they no longer need.</summary>
    private static readonly TimeSpan Rest = TimeSpan.FromSeconds(35);

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TextWriter output, CancellationToken cancellation)
    {
        string[] known = ["maps", "lists", "pods", "leases", "custom", "idle", "memory", "storm", "spread"];
        FlagSet flags = new("Kapell.Bench apiserver", "Prints the CPU time of API server and store for each operation, and their memory.");
        FlagValue<string> kapell = flags.String("kapell", "kapell", "the program that has all components");
        FlagValue<string> upstream = flags.String("upstream", "", "a folder with etcd and Kubernetes' programs; empty: only Kapell runs");
        FlagValue<IReadOnlyList<string>> groups = flags.List("rows", known, "the groups of rows");
        FlagValue<int> count = flags.Int("count", 4000, "objects for each row of CPU time");
        FlagValue<int> pods = flags.Int("pods", 20_000, "pods for the rows of memory and start");
        FlagValue<int> clients = flags.Int("clients", 16, "concurrent requests");
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            await output.WriteLineAsync(flags.Help());
            return 0;
        }

        if (groups.Value.Except(known).Any() || count.Value < 4 || pods.Value < 1 || clients.Value < 1)
        {
            throw new FlagException($"--rows takes {string.Join(", ", known)}; --count at least 4; --pods and --clients at least 1");
        }

        Func<string, string>[] both = [name => $"{kapell.Value} {name}", name => Path.Combine(upstream.Value, name)];
        ApiCommand run = new(both[..(upstream.Value.Length > 0 ? 2 : 1)], clients.Value, output, cancellation);
        await output.WriteLineAsync("| | Kapell | Upstream | Ratio |\n| --- | ---: | ---: | ---: |");
        (IEnumerable<string> Groups, Func<ApiSubject[], Task> Measure)[] parts =
        [
            (known[..5], all => run.OperationsAsync(all, groups.Value, count.Value)), (["idle"], run.IdleAsync),
            (["memory"], all => run.MemoryAsync(all, pods.Value)), (["storm"], run.StormAsync),
        ];
        foreach ((_, Func<ApiSubject[], Task> measure) in parts.Where(p => p.Groups.Intersect(groups.Value).Any()))
        {
            await run.OnEmptyServersAsync(measure);
        }

        foreach (Topology topology in groups.Value.Contains("spread") ? Enum.GetValues<Topology>() : [])
        {
            await run.OnEmptyServersAsync(all => run.SpreadAsync(all, topology, count.Value), topology);
        }

        return 0;
    }

    private async Task OnEmptyServersAsync(Func<ApiSubject[], Task> measure, Topology topology = Topology.Plain)
    {
        ApiSubject[] all = [.. programs.Select(p => new ApiSubject(p, topology, cancellation))];
        try
        {
            foreach (ApiSubject api in all)
            {
                await api.StartAsync();
                await api.GrantAsync();
            }

            await measure(all);
        }
        finally
        {
            await Task.WhenAll(all.Select(static api => api.DisposeAsync().AsTask()));
        }
    }

    private async Task RowAsync(string name, Func<int, Task<double>> measure)
    {
        static string Text(double value) => value.ToString(value < 20 ? "N1" : "N0", null);
        double ours = await measure(0);
        string peer = programs.Length > 1 && await measure(1) is var other ? $"{Text(other)} | {ours / other:F2}" : "|";
        await output.WriteLineAsync($"| {name} | {Text(ours)} | {peer} |");
    }

    private async Task OperationsAsync(ApiSubject[] all, IReadOnlyList<string> groups, int count)
    {
        List<ApiRows> rows = [];
        foreach (ApiSubject api in all)
        {
            await api.CallAsync("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", ApiObjects.Definition);
            await (await new ApiRows(api, "listed", ApiRows.Listed, clients).PrepareAsync()).CreateMapsAsync();
            await api.WaitForAsync("/apis/bench.example/v1/sites");
            foreach ((string group, _, Func<Task<int>> warm) in (await new ApiRows(api, "warm", count / 4, clients).PrepareAsync()).All)
            {
                await (groups.Contains(group) && group != "lists" ? warm() : Task.CompletedTask);
            }

            rows.Add(await new ApiRows(api, "measured", count, clients).PrepareAsync());
        }

        foreach ((int row, (_, string name, _)) in rows[0].All.Index().Where(r => groups.Contains(r.Item.Group)))
        {
            await RowAsync(name + ", µs", async i =>
            {
                TimeSpan before = all[i].Usage.Cpu;
                int operations = await rows[i].All[row].Run();
                return (all[i].Usage.Cpu - before).TotalMicroseconds / operations;
            });
        }
    }

    /// <summary>Measures what each process pays for a lease renewal. On machines of their own, the busiest limits the rate.</summary>
    private async Task SpreadAsync(ApiSubject[] all, Topology topology, int count)
    {
        List<double[]> costs = [];
        foreach (ApiSubject api in all)
        {
            ApiRows rows = await new ApiRows(api, "spread", count, clients).PrepareAsync();
            await rows.CreateLeasesAsync();
            TimeSpan[] before = api.CpuTimes;
            int renewals = await rows.RenewLeasesAsync() + await rows.RenewLeasesAsync();
            costs.Add([.. api.CpuTimes.Zip(before, (now, then) => (now - then).TotalMicroseconds / renewals)]);
        }

        await RowAsync($"{topology}: a lease renewal in the first store, µs", i => Task.FromResult(costs[i][0]));
        await RowAsync("in the busiest process, µs", i => Task.FromResult(costs[i].Max()));
        await RowAsync("in all processes, µs", i => Task.FromResult(costs[i].Sum()));
    }

    private async Task IdleAsync(ApiSubject[] all)
    {
        (long Resident, long Proportional)[] sizes = await Task.WhenAll(all.Select(async api =>
        {
            await using Child controllers = await api.StartClientAsync(api.ProgramOf("kube-controller-manager"), "/healthz");
            await using Child scheduler = await api.StartClientAsync(api.ProgramOf("kube-scheduler"), "/readyz");
            await Task.Delay(Rest, cancellation);
            int[] both = [controllers.Id, scheduler.Id];
            return (api.Usage.ResidentBytes + ServerProcess.Sample(both)!.Value.ResidentBytes,
                api.ProportionalBytes + both.Sum(ServerProcess.ProportionalBytes));
        }));
        await RowAsync("idle, with controllers and scheduler as four processes, MB", i => Task.FromResult(sizes[i].Resident / 1e6));
        await RowAsync(SharedOnce, i => Task.FromResult(sizes[i].Proportional / 1e6));
    }

    private async Task MemoryAsync(ApiSubject[] all, int pods)
    {
        async Task ResidentAsync(string name)
        {
            await Task.Delay(Rest, cancellation);
            await RowAsync(name, i => Task.FromResult(all[i].Usage.ResidentBytes / 1e6));
            await RowAsync(SharedOnce, i => Task.FromResult(all[i].ProportionalBytes / 1e6));
        }

        foreach (ApiSubject api in all)
        {
            await (await new ApiRows(api, "many", pods, clients).PrepareAsync()).CreatePodsAsync();
        }

        await ResidentAsync($"memory with {pods:N0} pods, MB");
        await Task.WhenAll(all.Select(static api => api.StopAsync()));
        double[] started = new double[all.Length];
        await RowAsync("start with them, s", async i =>
        {
            long began = Stopwatch.GetTimestamp();
            await all[i].StartAsync();
            started[i] = all[i].Usage.ResidentBytes / 1e6;
            return Stopwatch.GetElapsedTime(began).TotalSeconds;
        });
        await RowAsync("memory at that moment, MB", i => Task.FromResult(started[i]));
        if (all.Length > 1)
        {
            await RowAsync("a Go client (kube-scheduler) loads a pod: its own µs", async i =>
            {
                // The least of four, because each start searches for an RSA key, and the first also reads the program from the disk.
                double least = double.MaxValue;
                for (int run = 0; run < 4; run++)
                {
                    await using Child scheduler = await all[i].StartClientAsync(all[1].ProgramOf("kube-scheduler"), "/readyz");
                    least = Math.Min(least, ServerProcess.Sample(scheduler.Id)!.Value.Cpu.TotalMicroseconds / pods);
                }

                return least;
            });
        }
    }

    private async Task StormAsync(ApiSubject[] all)
    {
        LeaseStorm[] storms = [.. all.Select(api => new LeaseStorm(api, clients))];
        await RowAsync("p99 of a node's lease renewal, ms", i => storms[i].QuietAsync());
        await RowAsync("the same in a storm, ms", i => storms[i].StormAsync());
    }
}
