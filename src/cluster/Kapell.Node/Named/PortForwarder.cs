using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Transport.Relays;

namespace Kapell.Node.Named;

/// <summary>Opens a socket in a network namespace.</summary>
/// <exception cref="SocketException">The namespace has ended.</exception>
internal delegate Socket SocketOpener(AddressFamily family, SocketType type);

/// <summary>Relays a TCP or UDP port of this machine to a node, or the other way.</summary>
internal sealed class PortForwarder : IAsyncDisposable
{
    private const int DatagramBytesMax = 65535, FlowsMax = 1024;
    private static readonly TimeSpan ConnectMax = TimeSpan.FromSeconds(10), FlowIdleMax = TimeSpan.FromMinutes(2);
    private readonly ConcurrentDictionary<EndPoint, Socket> _flows = new(); // by UDP client
    private readonly CancellationTokenSource _stopping = new();
    private readonly IReadOnlyList<IPEndPoint> _targets;
    private readonly TimeProvider _time;
    private readonly SocketOpener _open;
    private readonly Socket _listener;
    private readonly Task _serving;

    /// <param name="targets">A connection goes to the first that accepts it, and a datagram to the first.</param>
    /// <param name="flag">The flag that chooses the port; null if none does.</param>
    /// <exception cref="UpException">The port cannot be opened.</exception>
    public PortForwarder(IPEndPoint listen, bool isUdp, IReadOnlyList<IPEndPoint> targets, TimeProvider time, string? flag = "--port",
        SocketOpener? ofListener = null, SocketOpener? ofTargets = null)
    {
        (_targets, _time, _open) = (targets, time, ofTargets ?? OpenHere);
        _listener = (ofListener ?? OpenHere)(listen.AddressFamily, isUdp ? SocketType.Dgram : SocketType.Stream);
        try
        {
            _listener.Bind(listen);
            if (!isUdp)
            {
                _listener.Listen();
            }
        }
        catch (SocketException e)
        {
            _listener.Dispose();
            string other = flag is null ? "" : $", or choose another with {flag}";
            other += flag == "--port" ? " PORT:NODEPORT[@WORKER], which also replaces this mapping of kind's file" : "";
            if (e.SocketErrorCode == SocketError.AccessDenied && listen.Port < 1024)
            {
                throw new UpException($"only root may open port {listen.Port}",
                    $"allow it with sudo sysctl net.ipv4.ip_unprivileged_port_start={listen.Port}{other}");
            }

            string holder = isUdp ? "" : HostFacts.HolderOf(listen.Port);
            if (holder.StartsWith($"process {Environment.ProcessId} ", StringComparison.Ordinal))
            {
                holder += ", which is this start: its settings name the port twice, as a mapping or as the API server's";
            }

            throw new UpException(holder.Length > 0 ? $"port {listen.Port} is taken by {holder}" : $"cannot open {listen}: {e.Message}",
                "free the port" + other);
        }

        _serving = ServeAsync(isUdp, _stopping.Token);
    }

    public IPEndPoint Address => (IPEndPoint)_listener.LocalEndPoint!; // a bound socket has one

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _serving.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing); // it ends by cancellation
        _listener.Dispose();
        _stopping.Dispose();
    }

    /// <summary>Opens a socket in the calling thread's network namespace. .NET sets SO_REUSEADDR only if the protocol is named.</summary>
    public static Socket OpenHere(AddressFamily family, SocketType type) =>
        new(family, type, type == SocketType.Dgram ? ProtocolType.Udp : ProtocolType.Tcp);

    private static bool IsEnd(Exception e) => e is IOException or SocketException or OperationCanceledException or ObjectDisposedException;

    private async Task ServeAsync(bool isUdp, CancellationToken stopping)
    {
        byte[] buffer = new byte[isUdp ? DatagramBytesMax : 0];
        while (true)
        {
            try
            {
                if (isUdp)
                {
                    await PassDatagramAsync(buffer, stopping);
                }
                else
                {
                    _ = RelayAsync(await _listener.AcceptAsync(stopping), stopping);
                }
            }
            catch (Exception e) when (e is SocketException or ObjectDisposedException)
            {
                // One client is lost. The pause is for a process that has run out of descriptors.
                await _time.DelayAsync(TimeSpan.FromMilliseconds(10), stopping);
            }
        }
    }

    private async Task RelayAsync(Socket accepted, CancellationToken stopping)
    {
        using Socket client = accepted;
        foreach (IPEndPoint target in _targets)
        {
            using Socket? node = await ConnectAsync(target);
            if (node is null)
            {
                continue;
            }

            (client.NoDelay, node.NoDelay) = (true, true);
            await using NetworkStream front = new(client), back = new(node);
            await ByteRelay.RunAsync(front, back, halfClosedMax: Timeout.InfiniteTimeSpan, _time, stopping);
            return;
        }
    }

    /// <returns>Null if the target does not accept.</returns>
    private async Task<Socket?> ConnectAsync(IPEndPoint target)
    {
        Socket? node = null;
        try
        {
            node = _open(target.AddressFamily, SocketType.Stream);
            using CancellationTokenSource late = new(ConnectMax, _time);
            await node.ConnectAsync(target, late.Token);
            return node;
        }
        catch (Exception e) when (IsEnd(e))
        {
            node?.Dispose();
            return null;
        }
    }

    private async Task PassDatagramAsync(byte[] buffer, CancellationToken stopping)
    {
        SocketReceiveFromResult received = await _listener.ReceiveFromAsync(buffer, Address, stopping);
        if (!_flows.TryGetValue(received.RemoteEndPoint, out Socket? node))
        {
            if (_flows.Count >= FlowsMax)
            {
                _flows.Values.FirstOrDefault()?.Dispose();
            }

            node = _open(_targets[0].AddressFamily, SocketType.Dgram);
            await node.ConnectAsync(_targets[0], stopping);
            _flows[received.RemoteEndPoint] = node;
            _ = PassRepliesAsync(node, received.RemoteEndPoint, stopping);
        }

        await node.SendAsync(buffer.AsMemory(0, received.ReceivedBytes), stopping);
    }

    private async Task PassRepliesAsync(Socket node, EndPoint client, CancellationToken stopping)
    {
        byte[] buffer = new byte[DatagramBytesMax];
        try
        {
            while (true)
            {
                int bytes = await node.ReceiveAsync(buffer, stopping).AsTask().WaitAsync(FlowIdleMax, _time, stopping);
                await _listener.SendToAsync(buffer.AsMemory(0, bytes), client, stopping);
            }
        }
        catch (Exception e) when (IsEnd(e) || e is TimeoutException)
        {
            _flows.TryRemove(client, out _);
            node.Dispose();
        }
    }
}
