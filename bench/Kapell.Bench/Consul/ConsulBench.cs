using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Kapell.Base;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Consul;

/// <summary><c>Kapell.Bench consul</c>: one server of ours and one of Consul's, with data folders, under the same load in turn.</summary>
internal static class ConsulBench
{
    private const int Clients = 64, Keys = 1000, Instances = 10, ConnectionsEach = 5000;
    private static readonly byte[] Question = [0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 3, .. "web"u8, 7, .. "service"u8, 6, .. "consul"u8, 0, 0,
        1, 0, 1];

    public static async Task<int> RunAsync(IReadOnlyList<string> args, TextWriter output, CancellationToken stopping)
    {
        FlagSet flags = new("Kapell.Bench consul", "Measures the CPU and memory of a Consul server, ours and Consul's in turn.");
        FlagValue<string> ours = flags.String("kapell", "artifacts/kapell", "Our program."),
            theirs = flags.String("consul", "consul", "Consul's program.");
        FlagValue<TimeSpan> duration = flags.Duration("duration", TimeSpan.FromSeconds(5),
            "How long each load runs, after a warm-up of half that; 0 runs none.");
        FlagValue<int> waiters = flags.Int("waiters", 15_000, "The number of blocking queries; it must be below the limit of open files.");
        FlagValue<int> keys = flags.Int("keys", 100_000,
            "The keys of the large state, beside a tenth as many instances. Ten times the keys are measured too; 0 leaves both out.");
        FlagValue<int> checks = flags.Int("checks", 0, "Measures only this many HTTP checks of one agent, each every 10 s.");
        FlagValue<int> rounds = flags.Int("rounds", 5, "The runs of each program.");
        FlagValue<string> write = ResultsPage.AddFlag(flags);
        flags.Parse(args);
        if (flags.HelpWanted)
        {
            output.Write(flags.Help());
            return 0;
        }

        if (rounds.Value < 1 || (duration.Value <= TimeSpan.Zero && keys.Value <= 0 && checks.Value <= 0))
        {
            throw new FlagException("nothing would be measured: --rounds, and one of --duration and --keys, must be above zero");
        }

        async Task<List<(string Name, double Value)>> FiguresAsync(string program, string settings) =>
        [
            .. duration.Value > TimeSpan.Zero ? await MeasureAsync(program, settings, duration.Value, waiters.Value, stopping) : [],
            .. keys.Value > 0 ? await MeasureLargeAsync(program, keys.Value, stopping) : [],
        ];
        (string Program, string Settings)[] sides =
            [(ours.Value + " consul", ""), (theirs.Value, "limits { http_max_conns_per_client = 100000 }")];
        Comparison table = new();
        foreach (int side in Enumerable.Range(0, rounds.Value).SelectMany(round => Comparison.Turns(sides.Length, round)))
        {
            (string program, string settings) = sides[side];
            List<(string, double)> figures =
                checks.Value > 0 ? await MeasureChecksAsync(program, checks.Value, stopping) : await FiguresAsync(program, settings);
            foreach ((string name, double value) in figures)
            {
                table.Add(name, side, value);
            }
        }

        new ResultsPage(write.Value, output).Write(checks.Value > 0 ? "consul-checks" : "consul", table.ToMarkdown("Consul"));
        return 0;
    }

    private static Child Start(string program, string settings, DirectoryInfo folder, List<int> ports) => Child.Start(program,
    [
        "agent", "-server", "-bootstrap", "-node=n", "-bind=127.0.0.1", "-log-level=err", $"-data-dir={folder}/data",
        $"-hcl=disable_update_check = true {settings}", $"-config-dir={folder}",
        $"-hcl=ports {{ http = {ports[0]}, dns = {ports[1]}, server = {ports[2]}, serf_lan = {ports[3]}, serf_wan = -1 }}",
    ], $"{folder}/log");

    private static HttpClient ClientOf(List<int> ports) =>
        new(new SocketsHttpHandler { UseProxy = false }) { BaseAddress = new Uri($"http://127.0.0.1:{ports[0]}/v1/") };

    private static async Task<List<(string, double)>> MeasureChecksAsync(string program, int checks, CancellationToken stopping)
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("kapell-bench-consul-");
        List<int> ports = SuiteCluster.FreePorts(4);
        try
        {
            using CheckLoad load = new(checks);
            await File.WriteAllTextAsync($"{folder}/checks.json", load.Start(stopping), stopping);
            await using Child agent = Start(program, "", folder, ports);
            using HttpClient http = ClientOf(ports);
            await LargeState.UntilWritesAsync(agent, http, stopping);
            return await load.MeasureAsync(agent.Id, http, stopping);
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }

    private static async Task<List<(string, double)>> MeasureLargeAsync(string program, int keys, CancellationToken stopping)
    {
        // With Consul's default timing, its restart would also wait five to ten seconds for an election.
        const string Settings = "performance { raft_multiplier = 1 }";
        DirectoryInfo folder = Directory.CreateTempSubdirectory("kapell-bench-consul-");
        List<int> ports = SuiteCluster.FreePorts(4);
        try
        {
            using HttpClient http = ClientOf(ports);
            LargeState state = new(() => Start(program, Settings, folder, ports), http, keys / 10, stopping);
            return [.. await state.MeasureAsync(keys), .. await state.MeasureAsync(10 * keys)];
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }

    private static async Task<List<(string, double)>> MeasureAsync(string program, string settings, TimeSpan duration, int waiters,
        CancellationToken stopping)
    {
        DirectoryInfo folder = Directory.CreateTempSubdirectory("kapell-bench-consul-");
        List<int> ports = SuiteCluster.FreePorts(4);
        List<Socket> waiting = [];
        try
        {
            await using Child server = Start(program, settings, folder, ports);
            using HttpClient http = ClientOf(ports);
            async Task PutAsync(string path, string body) =>
                (await http.PutAsync(path, new StringContent(body), stopping)).EnsureSuccessStatusCode().Dispose();
            await LargeState.UntilWritesAsync(server, http, stopping);
            for (int i = 0; i < Instances; i++)
            {
                await PutAsync("catalog/register",
                    $$$"""{"Node":"n{{{i}}}","Address":"192.0.2.{{{i + 1}}}","Service":{"Service":"web"},"Check":{"Name":"c","ServiceID":"web","Status":"passing"}}""");
            }

            // The reads need these keys, which a short load of puts may not reach.
            await Task.WhenAll(Enumerable.Range(0, Clients).Select(client => PutAsync($"kv/k/{client}", "".PadRight(256))));
            long turn = 0;
            UdpClient[] sockets = [.. Enumerable.Range(0, Clients).Select(_ => new UdpClient("127.0.0.1", ports[1]))];
            Task PutNextAsync(int client) => PutAsync($"kv/k/{Interlocked.Increment(ref turn) % Keys}", $"{turn}".PadRight(256));
            async Task AskAsync(int client)
            {
                await sockets[client].SendAsync(Question, stopping);
                _ = (await sockets[client].ReceiveAsync(stopping)).Buffer[7] > 0 ? 0 : throw new IOException("DNS gave no address");
            }

            Task<double> CpuAsync(Func<int, Task> call) => MicrosecondsAsync(server.Id, call, duration);
            List<(string, double)> figures =
            [
                ("put, µs", await CpuAsync(PutNextAsync)),
                ("get, µs", await CpuAsync(client => http.GetByteArrayAsync($"kv/k/{client}", stopping))),
                ($"health of {Instances} instances, µs",
                    await CpuAsync(_ => http.GetByteArrayAsync("health/service/web?passing", stopping))),
                ("DNS query, µs", await CpuAsync(AskAsync)),
            ];
            Array.ForEach(sockets, static socket => socket.Dispose());

            using HttpResponseMessage hot = await http.GetAsync("kv/hot", stopping);
            byte[] request = Encoding.ASCII.GetBytes(
                $"GET /v1/kv/hot?index={hot.Headers.GetValues("X-Consul-Index").Single()} HTTP/1.1\r\nHost: a\r\n\r\n");
            long before = await SettledAsync(server.Id, stopping);
            for (int i = 0; i < waiters; i++)
            {
                waiting.Add(new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp));
                waiting[i].Bind(new IPEndPoint(IPAddress.Parse($"127.0.1.{1 + (i / ConnectionsEach)}"), 0));
                await waiting[i].ConnectAsync(IPAddress.Loopback, ports[0], stopping);
                await waiting[i].SendAsync(request, stopping);
            }

            figures.Add(("memory of a waiting query, bytes", (double)(await SettledAsync(server.Id, stopping) - before) / waiters));
            figures.Add(($"put of another key beside {waiters:N0} waiting queries, µs", await CpuAsync(PutNextAsync)));
            Task<int>[] answers = [.. waiting.Select(socket => socket.ReceiveAsync(new byte[16], stopping).AsTask())];
            long began = answers.Any(static a => a.IsCompleted) ? throw new IOException("a blocking query returned early")
                : Stopwatch.GetTimestamp();
            await PutAsync("kv/hot", "1");
            _ = (await Task.WhenAll(answers)).Contains(0) ? throw new IOException("a blocking query was not answered") : 0;
            return [.. figures, ("until all of them are answered, ms", Stopwatch.GetElapsedTime(began).TotalMilliseconds)];
        }
        finally
        {
            waiting.ForEach(static socket => socket.Dispose());
            folder.Delete(recursive: true);
        }
    }

    private static async Task<double> MicrosecondsAsync(int server, Func<int, Task> call, TimeSpan duration)
    {
        async Task<int> RunAsync(TimeSpan time) => (await Task.WhenAll(Enumerable.Range(0, Clients).Select(async client =>
        {
            int calls = 0;
            for (long began = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(began) < time; calls++)
            {
                await call(client);
            }

            return calls;
        }))).Sum();
        await RunAsync(duration / 2);
        TimeSpan before = ServerProcess.Sample(server)!.Value.Cpu;
        int all = await RunAsync(duration);
        return (ServerProcess.Sample(server)!.Value.Cpu - before).TotalMicroseconds / all;
    }

    /// <summary>Waits until the server is idle, and returns its resident memory.</summary>
    public static async Task<long> SettledAsync(int server, CancellationToken stopping)
    {
        for (ServerUsage last = ServerProcess.Sample(server)!.Value, now; ; last = now)
        {
            await Task.Delay(500, stopping);
            if ((now = ServerProcess.Sample(server)!.Value).Cpu - last.Cpu < TimeSpan.FromMilliseconds(50))
            {
                return now.ResidentBytes;
            }
        }
    }
}
