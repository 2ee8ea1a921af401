using System.Collections.Concurrent;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Consul.Mesh;
using Kapell.Consul.Remote;
using Kapell.Consul.Text;
using Kapell.Transport.Relays;

namespace Kapell.Consul.Proxy;

/// <summary>Serves a proxy's connections: it authorizes the inbound ones, and finds an instance for the outbound ones.</summary>
internal sealed class ProxyConnections(AgentClient agent, MeshTls tls, Prng random, TimeProvider time)
{
    private const int AttemptsMax = 3;

    private static readonly TimeSpan DiscoveryPatience = TimeSpan.FromSeconds(1);

    private readonly ConcurrentDictionary<string, JsonNode?> _lastDiscovered = [];

    public static bool IsConnectionFault(Exception e) =>
        e is IOException or SocketException or AuthenticationException or OperationCanceledException or ConsulException;

    public async Task ServeAsync(InboundPort port, NetworkStream client, CancellationToken stopping)
    {
        using CancellationTokenSource late = new(port.HandshakeTimeout, time);
        if (await client.Socket.ReceiveAsync(new byte[1], SocketFlags.Peek, late.Token) == 0)
        {
            return; // A TCP check connects, and sends nothing.
        }

        await using SslStream secured = new(client);
        SpiffeId source = await tls.AcceptAsync(secured, late.Token);
        JsonObject question = new() { ["Target"] = tls.Own.Service, ["ClientCertURI"] = source.ToString() };
        JsonNode? verdict = await agent.WriteAsync("POST", "agent/connect/authorize", question, late.Token);
        ConsulException.ThrowIf((bool?)verdict?["Authorized"] != true,
            $"{source.Service} is denied: {verdict.TextAt("Reason")}. Its earlier connections stay open until this proxy restarts");

        late.CancelAfter(port.ConnectTimeout);
        await using NetworkStream local = await Dialer.ConnectAsync(port.Target, late.Token);
        await RelayAsync(local, secured, stopping);
    }

    public async Task ServeAsync(OutboundPort port, NetworkStream client, CancellationToken stopping)
    {
        bool isQuery = port.Upstream.DestinationType == "prepared_query";
        JsonNode? found = await DiscoverAsync(port, isQuery);
        string service = isQuery ? found.TextAt("Service") : port.Upstream.DestinationName;
        JsonNode[] instances = isQuery ? (found?["Nodes"]).Elements() : Shuffled(found.Elements());
        ConsulException.ThrowIf(instances.Length == 0, $"{port.Upstream.DestinationName} has no healthy instance in the mesh");
        await using SslStream secured = await ConnectAsync(instances, service, port.Timeout);
        await RelayAsync(client, secured, stopping);
    }

    private Task<bool> RelayAsync(NetworkStream plain, SslStream secured, CancellationToken stopping)
    {
        RelayEnd peer = new(secured, secured) { HalfClose = secured.ShutdownAsync };
        return ByteRelay.RunAsync(plain, peer, Timeout.InfiniteTimeSpan, time, stopping);
    }

    // An instance may have died since its last check, so a few are tried.
    private async Task<SslStream> ConnectAsync(JsonNode[] instances, string service, TimeSpan timeout)
    {
        List<string> faults = [];
        foreach (JsonNode instance in instances.Take(AttemptsMax))
        {
            string host = instance["Service"].TextAt("Address") is { Length: > 0 } own ? own : instance["Node"].TextAt("Address");
            int port = (int)instance["Service"]!["Port"]!;
            using CancellationTokenSource late = new(timeout, time);
            SslStream? secured = null;
            try
            {
                secured = new SslStream(await Dialer.ConnectAsync(Dialer.EndPointOf(host, port), late.Token));
                await tls.ConnectAsync(secured, service, late.Token);
                return secured;
            }
            catch (Exception e) when (IsConnectionFault(e))
            {
                faults.Add($"{host}:{port}: {e.GetBaseException().Message}");
                await (secured ?? Stream.Null).DisposeAsync();
            }
        }

        throw new ConsulException(string.Join("; ", faults));
    }

    /// <summary>Reads the healthy instances. While the servers are away, the last ones count.</summary>
    private async Task<JsonNode?> DiscoverAsync(OutboundPort port, bool isQuery)
    {
        string name = Uri.EscapeDataString(port.Upstream.DestinationName);
        string target = isQuery ? $"query/{name}/execute?connect=true&stale" : $"health/connect/{name}?passing&stale";
        bool isKnown = _lastDiscovered.TryGetValue(target, out JsonNode? last);
        async Task<JsonNode?> ReadAsync()
        {
            using CancellationTokenSource late = new(port.Timeout, time);
            return _lastDiscovered[target] = await agent.GetAsync(target, late.Token);
        }

        try
        {
            return await ReadAsync().WaitAsync(isKnown ? DiscoveryPatience : Timeout.InfiniteTimeSpan, time);
        }
        catch (Exception e) when (isKnown && e is TimeoutException or OperationCanceledException or ConsulException { Status: >= 500 })
        {
            return last;
        }
    }

    private JsonNode[] Shuffled(JsonNode[] instances)
    {
        lock (random)
        {
            return [.. instances.OrderBy(_ => random.NextUInt64())];
        }
    }
}
