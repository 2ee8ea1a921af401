using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using Kapell.Bench.Api;
using Kapell.Bench.Measuring;

namespace Kapell.Bench.Node;

/// <summary>Changes one endpoint among many Services. A change is done when a connection to the Service reaches the new endpoint.</summary>
internal sealed class ProxyRows(ApiSubject api, Action<string, double> report, CancellationToken cancellation)
{
    private const int Services = 5000, Changes = 5, Port = 8080;
    private const string Slices = "/apis/discovery.k8s.io/v1/namespaces/bench/endpointslices";
    private static readonly TimeSpan ChangeMax = TimeSpan.FromMinutes(5);

    /// <summary>Longer than the second that a proxy leaves between two updates.</summary>
    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1.2);

    public async Task RunAsync(Func<Child> startProxy)
    {
        // This machine answers for the endpoints, and refuses a connection to a Service that has no rule yet.
        foreach (string range in (string[])["10.96.0.0/16", "10.200.0.0/16"])
        {
            await using Child ip = Child.Start("ip", ["route", "add", "local", range, "dev", "lo", "src", "192.0.2.1"], "ip.log");
            await ip.WaitAsync(cancellation);
        }

        await Parallel.ForAsync(0, Services, new ParallelOptions { MaxDegreeOfParallelism = 10 }, async (i, _) =>
        {
            await api.CallAsync("POST", "/api/v1/namespaces/bench/services", Service(i));
            await api.CallAsync("POST", Slices, Slice(i, endpoint: i));
        });

        using TcpListener endpoints = new(IPAddress.Any, Port);
        endpoints.Start();
        long began = Stopwatch.GetTimestamp();
        await using Child proxy = startProxy();
        await ReachAsync(endpoints, endpoint: 0, proxy);
        report($"start with {Services:N0} Services, s", Stopwatch.GetElapsedTime(began).TotalSeconds);
        await Task.Delay(2 * Pause, cancellation);

        TimeSpan before = ServerProcess.Sample(proxy.Id)!.Value.Cpu, waited = TimeSpan.Zero;
        for (int endpoint = Services; endpoint < Services + Changes; endpoint++)
        {
            began = Stopwatch.GetTimestamp();
            await api.CallAsync("PUT", $"{Slices}/s0", Slice(0, endpoint));
            await ReachAsync(endpoints, endpoint, proxy);
            waited += Stopwatch.GetElapsedTime(began);
            await Task.Delay(Pause, cancellation);
        }

        ServerUsage after = ServerProcess.Sample(proxy.Id)!.Value;
        report("one endpoint's change, until it gets connections, ms", waited.TotalMilliseconds / Changes);
        report("its CPU time in the proxy and nft, ms", (after.Cpu - before).TotalMilliseconds / Changes);
        report("memory of the proxy, MB", after.ResidentBytes / 1e6);
    }

    private static string Address(int network, int number) => $"10.{network}.{1 + (number / 250)}.{1 + (number % 250)}";

    private static string Service(int i) =>
        $$$"""{"metadata":{"name":"s{{{i}}}"},"spec":{"clusterIP":"{{{Address(96, i)}}}","ports":[{"port":80}]}}""";

    private static string Slice(int i, int endpoint) => $$$"""
        {"metadata":{"name":"s{{{i}}}","labels":{"kubernetes.io/service-name":"s{{{i}}}"}},"addressType":"IPv4",
        "ports":[{"port":{{{Port}}} }],"endpoints":[{"addresses":["{{{Address(200, endpoint)}}}"]}]}
        """;

    private async Task ReachAsync(TcpListener endpoints, int endpoint, Child proxy)
    {
        IPEndPoint wanted = new(IPAddress.Parse(Address(200, endpoint)), Port);
        for (long began = Stopwatch.GetTimestamp(); Stopwatch.GetElapsedTime(began) < ChangeMax; await Task.Delay(10, cancellation))
        {
            proxy.ThrowIfEnded();
            using TcpClient client = new(AddressFamily.InterNetwork);
            try
            {
                await client.ConnectAsync(IPAddress.Parse(Address(96, 0)), 80, cancellation);
            }
            catch (SocketException e) when (e.SocketErrorCode == SocketError.ConnectionRefused)
            {
                continue;
            }

            using Socket accepted = await endpoints.AcceptSocketAsync(cancellation);
            if (wanted.Equals(accepted.LocalEndPoint))
            {
                return;
            }
        }

        throw new IOException($"the proxy sent no connection to {wanted} within {ChangeMax.TotalMinutes} minutes");
    }
}
