using System.Diagnostics;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Api;

/// <summary>One round of each table about API server and store. It starts new servers, and measures the sides in turn.</summary>
internal sealed class ApiRound(Contenders programs, int round, int clients, bool sharesConnection, CancellationToken cancellation)
{
    public const string SharedOnce = "the same with shared pages counted once, MB";

    /// <summary>The wait before memory is read, in which both runtimes may return what they no longer need.</summary>
    public static readonly TimeSpan Rest = TimeSpan.FromSeconds(35);

    private IEnumerable<int> Turns => Comparison.Turns(programs.Sides, round);

    public Task OperationsAsync((int Clients, Comparison Table)[] tables, IEnumerable<string> groups, int count) => OnNewAsync(async all =>
    {
        foreach (ApiSubject api in all)
        {
            await WarmUpAsync(api, groups, count / 4, tables.Max(static t => t.Clients));
        }

        foreach ((int concurrent, Comparison table) in tables)
        {
            ApiRows[] rows = await Task.WhenAll(all.Select(api => new ApiRows(api, $"by-{concurrent}", count, concurrent).PrepareAsync()));
            await Task.WhenAll(rows.Select(static side => side.ConnectAsync()));
            foreach ((int row, (string group, string name, _)) in rows[0].All.Index())
            {
                bool isRepetition = concurrent != clients && (group == "lists" || name == ApiRows.Events); // these always have one client
                if (!groups.Contains(group) || isRepetition)
                {
                    continue;
                }

                foreach (int side in Turns)
                {
                    TimeSpan before = all[side].Usage.Cpu;
                    int operations = await rows[side].All[row].Run();
                    table.Add(name + ", µs", side, (all[side].Usage.Cpu - before).TotalMicroseconds / operations);
                }
            }
        }
    });

    public async Task MixAsync(Comparison table)
    {
        foreach (int side in Turns)
        {
            await using ApiSubject api = NewSubject(side, Topology.Plain);
            await api.StartAsync();
            await api.GrantAsync();
            TimeSpan before = api.Usage.Cpu;
            await new ChartMix(api, programs).RunAsync();
            table.Add("CPU time, s", side, (api.Usage.Cpu - before).TotalSeconds);
            table.Add("memory at the end, MB", side, api.Usage.ResidentBytes / 1e6);
            table.Add(SharedOnce, side, api.ProportionalBytes / 1e6);
        }
    }

    /// <summary>Measures what each process pays for a lease renewal. On machines of their own, the busiest limits the rate.</summary>
    public async Task SpreadAsync(Comparison table, int count)
    {
        (Topology Topology, string Name)[] cases =
            [(Topology.Plain, "one of each"), (Topology.SecondServer, "a second API server"), (Topology.SecondStore, "a second store")];
        foreach ((Topology topology, string name) in cases)
        {
            await OnNewAsync(async all =>
            {
                foreach (int side in Turns)
                {
                    ApiRows rows = await new ApiRows(all[side], "spread", count, clients).PrepareAsync();
                    await rows.CreateLeasesAsync();
                    ServerUsage[] before = all[side].Usages;
                    int renewals = await rows.RenewLeasesAsync() + await rows.RenewLeasesAsync();
                    double[] costs = [.. all[side].Usages.Zip(before, (now, then) => (now.Cpu - then.Cpu).TotalMicroseconds / renewals)];
                    table.Add($"{name}: the first store, µs", side, costs[0]);
                    table.Add($"{name}: the busiest process, µs", side, costs.Max());
                    table.Add($"{name}: all processes, µs", side, costs.Sum());
                }
            }, topology);
        }
    }

    public Task IdleAsync(Comparison table) => OnNewAsync(async all =>
    {
        (long Resident, long Proportional)[] sizes = await Task.WhenAll(all.Select(async (api, side) =>
        {
            await using Child controllers = await api.StartClientAsync(programs.CommandOf(side, "kube-controller-manager"), "/healthz");
            await using Child scheduler = await api.StartClientAsync(programs.CommandOf(side, "kube-scheduler"), "/readyz");
            await Task.Delay(Rest, cancellation);
            int[] both = [controllers.Id, scheduler.Id];
            return (api.Usage.ResidentBytes + ServerProcess.Sample(both)!.Value.ResidentBytes,
                api.ProportionalBytes + both.Sum(ServerProcess.ProportionalBytes));
        }));
        foreach (int side in Turns)
        {
            table.Add("idle, with controllers and scheduler as four processes, MB", side, sizes[side].Resident / 1e6);
            table.Add(SharedOnce, side, sizes[side].Proportional / 1e6);
        }
    });

    public Task MemoryAsync(Comparison table, int pods) => OnNewAsync(async all =>
    {
        (ServerUsage[] Each, long Proportional)[] sizes = await Task.WhenAll(all.Select(async api =>
        {
            await (await new ApiRows(api, "many", pods, clients).PrepareAsync()).CreatePodsAsync();
            await Task.Delay(Rest, cancellation);
            return (api.Usages, api.ProportionalBytes);
        }));
        foreach (int side in Turns)
        {
            table.Add($"memory with {pods:N0} pods, MB", side, sizes[side].Each.Sum(static usage => usage.ResidentBytes) / 1e6);
            table.Add(SharedOnce, side, sizes[side].Proportional / 1e6);
            table.Add("the store alone, MB", side, sizes[side].Each[0].ResidentBytes / 1e6);
            await all[side].StopAsync();
        }

        foreach (int side in Turns)
        {
            long began = Stopwatch.GetTimestamp();
            await all[side].StartAsync();
            table.Add("start with them, s", side, Stopwatch.GetElapsedTime(began).TotalSeconds);
            table.Add("memory at that moment, MB", side, all[side].Usage.ResidentBytes / 1e6);
            if (programs.Sides > 1)
            {
                await using Child scheduler = await all[side].StartClientAsync(programs.CommandOf(1, "kube-scheduler"), "/readyz");
                TimeSpan loading = ServerProcess.Sample(scheduler.Id)!.Value.Cpu;
                table.Add("a Go client (kube-scheduler) loads a pod: its own µs", side, loading.TotalMicroseconds / pods);
            }

            await all[side].StopAsync();
        }
    });

    public Task StormAsync(Comparison table) => OnNewAsync(async all =>
    {
        foreach (int side in Turns)
        {
            LeaseStorm storm = new(all[side], clients);
            table.Add("p99 of a node's lease renewal, ms", side, await storm.QuietAsync());
            table.Add("the same in a storm, ms", side, await storm.StormAsync());
            await all[side].StopAsync();
        }
    });

    private static async Task WarmUpAsync(ApiSubject api, IEnumerable<string> groups, int count, int clients)
    {
        await api.CallAsync("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", ApiObjects.Definition);
        await (await new ApiRows(api, "listed", ApiRows.Listed, clients).PrepareAsync()).CreateMapsAsync();
        await api.WaitForAsync("/apis/bench.example/v1/sites");
        foreach ((string group, _, Func<Task<int>> run) in (await new ApiRows(api, "warm", count, clients).PrepareAsync()).All)
        {
            if (groups.Contains(group) && group != "lists")
            {
                await run();
            }
        }
    }

    private ApiSubject NewSubject(int side, Topology topology) =>
        new(name => programs.CommandOf(side, name), topology, cancellation) { SharesConnection = sharesConnection };

    private async Task OnNewAsync(Func<ApiSubject[], Task> measure, Topology topology = Topology.Plain)
    {
        ApiSubject[] all = [.. Enumerable.Range(0, programs.Sides).Select(side => NewSubject(side, topology))];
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
}
