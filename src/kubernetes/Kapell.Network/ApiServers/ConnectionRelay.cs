using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Kapell.Transport.Relays;
using Kapell.Transport.Sockets;

namespace Kapell.Network.ApiServers;

/// <summary>
/// Relays TCP connections to the API server that <see cref="ApiServerSelector"/> selects. TLS is passed through, so clients authenticate
/// to the server directly.
/// </summary>
internal sealed class ConnectionRelay
{
    private static readonly TimeSpan ConnectMax = TimeSpan.FromSeconds(1);
    private readonly ConcurrentDictionary<CancellationTokenSource, IPEndPoint> _open = new();
    private readonly ApiServerSelector _choice;
    private readonly TimeProvider _time;

    public ConnectionRelay(ApiServerSelector choice, TimeProvider time)
    {
        (_choice, _time) = (choice, time);
        choice.Left += (former, _) => End(former);
    }

    /// <summary>A line that precedes each connection, for the router of hosted clusters: clients of an address send no SNI.</summary>
    public string ServerName { get; init; } = "";

    /// <exception cref="SocketException">The port is in use.</exception>
    public static Socket Listen(IPEndPoint address)
    {
        const int Ip = 0, FreeBind = 15; // IPPROTO_IP and IP_FREEBIND in linux/in.h; IPv6 sockets take it too
        Socket listener = new(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        if (OperatingSystem.IsLinux())
        {
            listener.SetRawSocketOption(Ip, FreeBind, BitConverter.GetBytes(1)); // the pod bridge may not have its address yet
        }

        listener.Bind(address);
        listener.Listen(512);
        return listener;
    }

    public async Task RunAsync(Socket listener, CancellationToken stopping)
    {
        while (true)
        {
            Socket client = await Acceptor.NextAsync(listener, _time, stopping);
            _ = ServeAsync(client, stopping); // ServeAsync handles its own connection errors
        }
    }

    private void End(IPEndPoint server)
    {
        foreach ((CancellationTokenSource connection, _) in _open.Where(o => o.Value.Equals(server)))
        {
            connection.Cancel();
        }
    }

    private async Task ServeAsync(Socket client, CancellationToken stopping)
    {
        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        using (client)
        {
            try
            {
                using Socket? server = await ConnectAsync(ending);
                if (server is null || !await RelayAsync(client, server, ending.Token))
                {
                    client.LingerState = new LingerOption(true, 0); // close with RST, like a server that is down
                }
            }
            catch (Exception e) when (e is SocketException or IOException or OperationCanceledException or ObjectDisposedException)
            {
                // One side disconnected, or the balancer failed over. Send RST: the client reconnects and reaches another server.
                client.LingerState = new LingerOption(true, 0);
            }
            finally
            {
                await ending.CancelAsync();
                _open.TryRemove(ending, out _);
            }
        }
    }

    private async Task<Socket?> ConnectAsync(CancellationTokenSource ending)
    {
        foreach (IPEndPoint target in _choice.InOrder())
        {
            Socket server = new(target.AddressFamily, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
            using CancellationTokenSource patience = new(ConnectMax, _time);
            using CancellationTokenSource both = CancellationTokenSource.CreateLinkedTokenSource(ending.Token, patience.Token);
            try
            {
                _open[ending] = target;
                await server.ConnectAsync(target, both.Token);
                if (ServerName.Length > 0)
                {
                    await server.SendAsync(Encoding.ASCII.GetBytes(ServerName + "\n"), both.Token);
                }

                return server;
            }
            catch (Exception e) when (e is SocketException || (e is OperationCanceledException && !ending.IsCancellationRequested))
            {
                server.Dispose();
            }
        }

        return null;
    }

    private async Task<bool> RelayAsync(Socket client, Socket server, CancellationToken ending)
    {
        await using NetworkStream front = new(client), back = new(TcpKeepAlive.Enable(server));
        return await ByteRelay.RunAsync(front, back, Timeout.InfiniteTimeSpan, _time, ending);
    }
}
