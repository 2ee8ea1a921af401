using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Consul;

/// <summary>The target of an agent's HTTP checks, which counts their requests. Check N asks for /N.</summary>
internal sealed class CheckLoad(int checks) : IDisposable
{
    private const int HangingShare = 10;
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(10);

    // Both agents compare all their registrations with the catalog about once a minute, which belongs to the cost.
    private static readonly TimeSpan Window = TimeSpan.FromMinutes(1);
    private static readonly byte[] Response = [.. "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok"u8];
    private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
    private readonly long[] _lastSeen = new long[checks];
    private readonly TimeSpan[] _longestPause = new TimeSpan[checks];
    private volatile bool _hangs;
    private int _requests;

    /// <summary>Starts to serve, and returns the agent's configuration.</summary>
    public string Start(CancellationToken stopping)
    {
        _listener.Start();
        _ = AcceptAsync(stopping);
        JsonNode Service(int i) => new JsonObject
        {
            ["name"] = $"s{i}",
            ["check"] = new JsonObject { ["http"] = $"http://{_listener.LocalEndpoint}/{i}", ["interval"] = $"{Interval.Seconds}s" },
        };
        return new JsonObject { ["services"] = new JsonArray([.. Enumerable.Range(0, checks).Select(Service)]) }.ToJsonString();
    }

    public async Task<List<(string, double)>> MeasureAsync(int agent, HttpClient http, CancellationToken stopping)
    {
        using CancellationTokenSource patience = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        patience.CancelAfter(TimeSpan.FromMinutes(15));
        while (JsonNode.Parse(await http.GetStringAsync("health/state/passing", patience.Token))!.AsArray().Count <= checks)
        {
            await Task.Delay(Interval / 2, patience.Token);
        }

        await Task.Delay(Interval, stopping);
        (TimeSpan before, int requests) = (ServerProcess.Sample(agent)!.Value.Cpu, _requests);
        await Task.Delay(Window, stopping);
        ServerUsage after = ServerProcess.Sample(agent)!.Value;
        double each = (after.Cpu - before).TotalMicroseconds / (_requests - requests);

        _hangs = true;
        await Task.Delay(3 * Interval, stopping);
        double pause = Enumerable.Range(0, checks).Where(static i => i % HangingShare != 0)
            .Max(i => Math.Max(_longestPause[i].TotalMilliseconds, Stopwatch.GetElapsedTime(_lastSeen[i]).TotalMilliseconds));
        return
        [
            ($"CPU of one run among {checks:N0} HTTP checks, µs", each),
            ("memory with them, MiB", after.ResidentBytes >> 20),
            ("longest time between two runs while a tenth of the checks hang, ms", pause),
        ];
    }

    public void Dispose() => _listener.Dispose();

    private async Task AcceptAsync(CancellationToken stopping)
    {
        while (true)
        {
            _ = AnswerAsync(await _listener.AcceptSocketAsync(stopping), stopping);
        }
    }

    private async Task AnswerAsync(Socket accepted, CancellationToken stopping)
    {
        using Socket socket = accepted;
        byte[] request = new byte[512];
        int length = await socket.ReceiveAsync(request, stopping);
        int check = int.Parse(Encoding.ASCII.GetString(request, 0, length).Split(' ')[1].AsSpan(1), provider: null);
        TimeSpan pause = Stopwatch.GetElapsedTime(Interlocked.Exchange(ref _lastSeen[check], Stopwatch.GetTimestamp()));
        if (_hangs && pause > _longestPause[check])
        {
            _longestPause[check] = pause;
        }

        Interlocked.Increment(ref _requests);
        await (_hangs && check % HangingShare == 0 ? socket.ReceiveAsync(request, stopping) : socket.SendAsync(Response, stopping));
    }
}
