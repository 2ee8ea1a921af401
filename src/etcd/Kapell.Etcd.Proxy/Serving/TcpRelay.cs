using System.Net;
using System.Net.Sockets;
using Kapell.Base;
using Kapell.Etcd.Proxy.Forwarding;
using Kapell.Transport.Relays;
using Kapell.Transport.Sockets;
using Microsoft.Extensions.Logging;

namespace Kapell.Etcd.Proxy.Serving;

/// <summary>
/// A TCP proxy that relays each connection to one backend, failing over to the next. Unreachable backends are probed periodically.
/// </summary>
/// <remarks>etcd: server/proxy/tcpproxy/userspace.go</remarks>
internal sealed class TcpRelay(RemoteSet remotes, TimeSpan retryDelay, TimeProvider time, ILogger logger)
{
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(5);

    /// <summary>Relays connections until cancelled, then aborts the open ones.</summary>
    public async Task RunAsync(IReadOnlyList<Socket> listeners, CancellationToken stopping)
    {
        IEnumerable<Func<CancellationToken, Task>> accepting =
            listeners.Select(listener => new Func<CancellationToken, Task>(running => AcceptAsync(listener, running)));
        await Supervisor.RunAsync([.. accepting, ReviveAsync], stopping);
    }

    /// <exception cref="IOException">The address cannot be listened on.</exception>
    public static Socket Listen(IPEndPoint address)
    {
        Socket socket = new(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
        try
        {
            socket.Bind(address);
            socket.Listen();
            return socket;
        }
        catch (SocketException e)
        {
            socket.Dispose();
            throw new IOException($"listen tcp {address}: bind: {e.Message}", e);
        }
    }

    private async Task AcceptAsync(Socket listener, CancellationToken stopping)
    {
        using (listener)
        {
            while (true)
            {
                Socket client;
                try
                {
                    client = await Acceptor.NextAsync(listener, time, stopping);
                }
                catch (OperationCanceledException)
                {
                    return;
                }

                _ = ServeAsync(client, stopping);
            }
        }
    }

    private async Task ServeAsync(Socket client, CancellationToken stopping)
    {
        using (client)
        {
            using Socket? server = await ConnectAsync(stopping);
            if (server is null)
            {
                return;
            }

            await using NetworkStream front = new(client), back = new(TcpKeepAlive.Enable(server));
            await ByteRelay.RunAsync(front, back, Timeout.InfiniteTimeSpan, time, stopping);
        }
    }

    private async Task<Socket?> ConnectAsync(CancellationToken stopping)
    {
        while (remotes.Pick() is { } remote)
        {
            try
            {
                return await DialAsync(remote, stopping);
            }
            catch (Exception e) when (e is SocketException or TimeoutException)
            {
                remote.Active = false;
                ProxyLog.EndpointDeactivated(logger, remote.ToString(), retryDelay, e.Message);
            }
            catch (OperationCanceledException)
            {
                return null;
            }
        }

        return null;
    }

    private async Task<Socket> DialAsync(Remote remote, CancellationToken stopping)
    {
        Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(remote.Host, remote.Port, stopping).AsTask().WaitAsync(ConnectTimeout, time, stopping);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    private async Task ReviveAsync(CancellationToken stopping)
    {
        try
        {
            while (true)
            {
                await Task.Delay(retryDelay, time, stopping);
                await Task.WhenAll(remotes.All.Where(static r => !r.Active).Select(r => TryAsync(r, stopping)));
            }
        }
        catch (OperationCanceledException)
        {
            // The gateway is shutting down.
        }
    }

    private async Task TryAsync(Remote remote, CancellationToken stopping)
    {
        try
        {
            (await DialAsync(remote, stopping)).Dispose();
            remote.Active = true;
            ProxyLog.EndpointActivated(logger, remote.ToString());
        }
        catch (Exception e) when (e is SocketException or TimeoutException)
        {
            ProxyLog.EndpointStaysInactive(logger, remote.ToString(), retryDelay, e.Message);
        }
    }
}
