using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using Kapell.Client.Certificates;
using Kapell.Traffic.Gateways;
using Kapell.Transport.Relays;
using Kapell.Transport.Sockets;
using Kapell.Transport.Tls;
using Kapell.Transport.Traffic;
using Microsoft.AspNetCore.Connections;

namespace Kapell.Traffic.Ingress;

/// <summary>Decides by a connection's server name whether it goes to a TLSRoute's backend unread, or which certificate it gets.</summary>
internal sealed class TlsRouter(Func<IngressTable> table, IngressCertificates certificates, TrafficBudget budget, TimeProvider time)
{
    private const int RelayBytes = 8 << 10;
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(5), HalfClosedTimeout = TimeSpan.FromSeconds(30);

    public IngressTunnel? Tunnel { get; init; }

    public SecretCertificate CertificateFor(int port, string host)
    {
        GatewayPlan? plan = table().Routes?.Plan;
        SecretCertificate[] offered = [.. (plan?.ListenersFor(port, Hostnames.Covering(host)) ?? [])
            .Where(static l => l.Broken is null).SelectMany(static l => l.Certificates)];
        bool isName = offered.Length > 0 && Uri.CheckHostName(host) == UriHostNameType.Dns;
        return offered.FirstOrDefault(c => isName && c.TargetCertificate.MatchesHostname(host))
            ?? certificates.For(host, offered.FirstOrDefault(), plan);
    }

    /// <summary>Relays the connection, or passes it to <paramref name="terminate"/> with all its bytes.</summary>
    public async Task RouteAsync(ConnectionContext connection, int port, ConnectionDelegate terminate)
    {
        // Behind a tunnel nothing is passed through, because the relay opens a socket.
        if (Tunnel is not null || !table().PassesThrough(port))
        {
            await terminate(connection);
        }
        else if (await ServerNameAsync(connection.Transport.Input) is { } host)
        {
            await (table().FindPassthrough(port, host) is { } backend ? RelayAsync(connection, backend) : terminate(connection));
        }
    }

    /// <returns>Null if the client stops before the end of its first message.</returns>
    private async Task<string?> ServerNameAsync(PipeReader input)
    {
        using CancellationTokenSource silent = new(ServerTlsRules.HandshakeMax, time);
        using CancellationTokenRegistration _ = silent.Token.Register(input.CancelPendingRead);
        while (true)
        {
            ReadResult read = await input.ReadAsync(CancellationToken.None);
            string? host = ClientHello.ServerName(read.Buffer);
            input.AdvanceTo(read.Buffer.Start, host is null ? read.Buffer.End : read.Buffer.Start);
            if (host is not null || read.IsCompleted || read.IsCanceled)
            {
                return host;
            }
        }
    }

    private async Task RelayAsync(ConnectionContext connection, IngressBackend backend)
    {
        IPAddress? client = (connection.RemoteEndPoint as IPEndPoint)?.Address;
        using TrafficBudget.Lease? lease = budget.TryBegin(client, backend.Tenant, backend.Site, RelayBytes);
        if (lease is null)
        {
            return;
        }

        connection.Features.Get<TrafficBudget.Lease>()?.Enter();
        IReadOnlyList<EndPoint> endpoints = backend.Endpoints;
        int first = endpoints.Count == 0 ? 0 : backend.NextEndpoint(table().Edition, endpoints.Count);
        for (int i = 0; i < Math.Min(endpoints.Count, IngressForwarder.TriesMax); i++)
        {
            using Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
            using CancellationTokenSource late = new(ConnectTimeout, time);
            bool isConnected = false;
            try
            {
                await socket.ConnectAsync(endpoints[(first + i) % endpoints.Count], late.Token);
                isConnected = true;
                await CopyAsync(connection, socket, lease);
                return;
            }
            catch (Exception e) when (e is SocketException or IOException or OperationCanceledException)
            {
                // TLS has no way to report this to the client but the end of the connection.
                i = isConnected ? endpoints.Count : i;
            }
        }
    }

    private async Task CopyAsync(ConnectionContext connection, Socket socket, TrafficBudget.Lease lease)
    {
        // The relay has no idle timeout, so keep-alive probes find a peer that has vanished.
        await using NetworkStream backend = new(TcpKeepAlive.Enable(socket));
        RelayEnd client = new(connection.Transport.Input.AsStream(leaveOpen: true), connection.Transport.Output.AsStream(leaveOpen: true));
        await MeteredRelay.RunAsync(client, backend, lease, HalfClosedTimeout, time, CancellationToken.None);
    }
}
