using System.Buffers;
using System.Net;
using System.Net.Sockets;
using Kapell.Client;
using Kapell.Component.Ports;
using Kapell.Transport.Relays;
using Kapell.Transport.Sockets;
using Kapell.Transport.Tls;

namespace Kapell.Hosting;

/// <summary>
/// The one port of all hosted clusters. A connection names its cluster by SNI, or by a line before its TLS; it is relayed unread, after
/// the cluster has woken.
/// </summary>
/// <param name="find">Finds a cluster by its server name.</param>
internal sealed class ClusterRouter(Func<string, Door?> find, HostingSettings settings, TimeProvider time)
{
    private const int HelloBytesMax = 32 << 10, NameBytesMax = 253;
    private const byte Handshake = 22;

    /// <summary>The fatal TLS alert unrecognized_name, so that a client's error says more than "EOF".</summary>
    private static readonly byte[] UnknownName = [21, 3, 3, 0, 2, 2, 112];
    private static readonly TimeSpan HelloMax = TimeSpan.FromSeconds(10), WakeMax = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan ConnectMax = TimeSpan.FromSeconds(2), HalfClosedMax = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan RetryAfter = TimeSpan.FromMilliseconds(50);

    public async Task RunAsync(Socket listener, CancellationToken stopping)
    {
        while (true)
        {
            _ = ServeAsync(await Acceptor.NextAsync(listener, time, stopping), stopping); // handles its own errors
        }
    }

    private static async Task<(string Name, byte[] Hello)> GreetAsync(Socket client, NetworkStream stream, CancellationToken cancellation)
    {
        byte[] first = new byte[1];
        if (await client.ReceiveAsync(first, SocketFlags.Peek, cancellation) == 0 || first[0] != Handshake)
        {
            return (await StreamLines.ReadAsync(stream, NameBytesMax, cancellation), []);
        }

        byte[] hello = new byte[HelloBytesMax];
        for (int length = 0; length < hello.Length;)
        {
            length += await stream.ReadAtLeastAsync(hello.AsMemory(length), 1, throwOnEndOfStream: true, cancellation);
            if (ClientHello.ServerName(new ReadOnlySequence<byte>(hello, 0, length)) is { } name)
            {
                return (name, hello[..length]);
            }
        }

        return ("", []);
    }

    /// <summary>A peer that has vanished must not keep its cluster awake.</summary>
    public static NetworkStream Open(Socket socket)
    {
        socket.NoDelay = true;
        return new NetworkStream(TcpKeepAlive.Enable(socket), ownsSocket: true);
    }

    private async Task ServeAsync(Socket client, CancellationToken stopping)
    {
        using CancellationTokenSource late = new(HelloMax, time);
        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(stopping, late.Token);
        Door? entered = null;
        try
        {
            await using NetworkStream front = Open(client);
            (string name, byte[] hello) = await GreetAsync(client, front, ending.Token);
            if (find(name) is not { } door)
            {
                await front.WriteAsync(UnknownName, ending.Token);
            }
            else if (door.TryEnter() is { } asleep)
            {
                entered = door;
                late.CancelAfter(WakeMax);
                Task relay = RelayAsync(front, hello, door, late, ending.Token);
                await Task.WhenAny(relay, asleep);
                await ending.CancelAsync();
                await relay;
            }
        }
        catch (Exception e) when (e is SocketException or IOException or OperationCanceledException)
        {
            // TLS has no way to report this but the end of the connection. The Cluster's status says why it does not wake.
        }
        finally
        {
            entered?.Leave();
            client.Dispose();
        }
    }

    private async Task RelayAsync(NetworkStream front, byte[] hello, Door door, CancellationTokenSource late, CancellationToken ending)
    {
        (Socket pod, Task replaced) = await ConnectAsync(door, ending);
        await using NetworkStream back = Open(pod);
        late.CancelAfter(Timeout.InfiniteTimeSpan);
        await back.WriteAsync(hello, ending);
        Task relay = ByteRelay.RunAsync(front, back, HalfClosedMax, time, ending);
        await Task.WhenAny(replaced, relay);
        await late.CancelAsync();
        await relay;
    }

    private async Task<(Socket Pod, Task Replaced)> ConnectAsync(Door door, CancellationToken ending)
    {
        while (true)
        {
            IPAddress pod = await door.Address.WaitAsync(ending);
            Socket socket = new(pod.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            using CancellationTokenSource silent = new(ConnectMax, time);
            try
            {
                await socket.ConnectAsync(settings.Reach(pod, TenantState.ApiPort), silent.Token);
                return (socket, door.WhenReplaced(pod));
            }
            catch (Exception e) when (e is SocketException or OperationCanceledException)
            {
                socket.Dispose();
                door.Refused();
                await time.DelayAsync(RetryAfter, ending);
            }
        }
    }
}
