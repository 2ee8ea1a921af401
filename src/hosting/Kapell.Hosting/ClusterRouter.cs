using System.Net;
using System.Net.Sockets;
using Kapell.Client;
using Kapell.Core.Nodes;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Transport.Sockets;
using Kapell.Transport.Traffic;

namespace Kapell.Hosting;

/// <summary>The cluster that a connection is for.</summary>
/// <param name="Application">Null for its API server, <c>http</c> or <c>https</c> for its ingress, or the port of a Service.</param>
internal sealed record Destination(ObjectKey Cluster, string? Application)
{
    public const string Http = "http", Https = "https";
}

/// <summary>Relays connections to hosted clusters unread, after the cluster has woken.</summary>
internal sealed class ClusterRouter(IRouterDirectory cache, TrafficBudget budget, TimeProvider time)
{
    /// <summary>The memory of a socket with its tasks and timers.</summary>
    private const int SocketBytes = 8 << 10;

    private static readonly TimeSpan HelloMax = TimeSpan.FromSeconds(10), WakeMax = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan ConnectMax = TimeSpan.FromSeconds(2), HalfClosedMax = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan RetryAfter = TimeSpan.FromMilliseconds(50);

    /// <summary>Closes the listeners, and leaves the connections.</summary>
    public CancellationToken Closing { get; init; }

    /// <param name="destination">Null for the port of all clusters, where each connection's <see cref="Greeting"/> names one.</param>
    public async Task RunAsync(Socket listener, Destination? destination, CancellationToken stopping)
    {
        using CancellationTokenSource accepting = CancellationTokenSource.CreateLinkedTokenSource(Closing, stopping);
        try
        {
            while (true)
            {
                _ = ServeAsync(await Acceptor.NextAsync(listener, time, accepting.Token), destination, stopping); // handles its own errors
            }
        }
        catch (OperationCanceledException) when (Closing.IsCancellationRequested)
        {
            listener.Dispose();
            await Task.Delay(Timeout.InfiniteTimeSpan, time, stopping);
        }
    }

    public static IPAddress AllAddresses => Socket.OSSupportsIPv6 ? IPAddress.IPv6Any : IPAddress.Any;

    /// <exception cref="IOException">The port cannot be used.</exception>
    public static Socket Listen(IPAddress address, int port)
    {
        if (port is < 0 or > IPEndPoint.MaxPort)
        {
            throw new IOException($"port {port} cannot be used: a port is a number up to {IPEndPoint.MaxPort}");
        }

        return Listen(new IPEndPoint(address, port), BoundSocket.Create);
    }

    /// <inheritdoc cref="Listen(IPAddress, int)"/>
    public static Socket Listen(IPEndPoint address, Func<IPEndPoint, Socket> bind)
    {
        Socket? listener = null;
        try
        {
            listener = bind(address);
            listener.Listen(4096);
            return listener;
        }
        catch (SocketException e)
        {
            listener?.Dispose();
            throw new IOException($"port {address.Port} cannot be used: {e.Message}", e);
        }
    }

    /// <summary>A peer that has vanished must not keep its cluster awake.</summary>
    public static NetworkStream Open(Socket socket)
    {
        socket.NoDelay = true;
        return new NetworkStream(TcpKeepAlive.Enable(socket), ownsSocket: true);
    }

    private Destination? DestinationOf(Greeting greeting)
    {
        // A former domain may lie within the present one, where its names look like those of a cluster that does not exist.
        if (cache.Allotments.Find(greeting.Host) is not (ObjectKey cluster, bool isApi) || cache.Route(cluster) is null)
        {
            return greeting.IsHttp ? null : InFormerDomain(greeting.Host);
        }

        if (isApi)
        {
            return greeting.IsHttp ? null : new Destination(cluster, null);
        }

        return new Destination(cluster, greeting.IsHttp ? Destination.Http : Destination.Https);
    }

    private Destination? InFormerDomain(string host)
    {
        if (host.Split('.') is not [var name, var space, ..] || cache.Route(new ObjectKey(space, name)) is not { } cluster)
        {
            return null;
        }

        return cluster.DnsNames.Contains(host) ? new Destination(new ObjectKey(space, name), null) : null;
    }

    private Tenant? TenantOf(Destination destination) =>
        cache.Route(destination.Cluster) is { HasEnded: false } cluster && (destination.Application is null || cluster.IsExposed)
            ? cluster.Tenant : null;

    private async Task ServeAsync(Socket client, Destination? destination, CancellationToken stopping)
    {
        using CancellationTokenSource late = new(HelloMax, time);
        using CancellationTokenSource ending = CancellationTokenSource.CreateLinkedTokenSource(stopping, late.Token);
        try
        {
            await using NetworkStream front = Open(client);
            IPEndPoint visitor = (IPEndPoint)client.RemoteEndPoint!;
            using TrafficBudget.Lease? connection = budget.TryConnect(visitor.Address, SocketBytes + Greeting.BytesMax, client.Dispose);
            if (connection is null)
            {
                return;
            }

            Greeting? greeting = null;
            if (destination is null)
            {
                greeting = await Greeting.ReadAsync(front, ending.Token);
                destination = DestinationOf(greeting);
            }

            if (destination is null || TenantOf(destination) is not { } tenant)
            {
                await front.WriteAsync(greeting?.Refusal ?? [], ending.Token);
                return;
            }

            connection.Enter();
            bool isOfApplication = destination.Application is not null;
            string site = isOfApplication ? tenant.Uid + " applications" : tenant.Uid;
            ulong id = TrafficBudget.ClientOf(visitor.Address);
            using TrafficBudget.Lease? buffers = budget.TryBegin(visitor.Address, tenant.Uid, site, SocketBytes);
            if (buffers is null || tenant.Door.TryEnter(isOfApplication, id) is not { } asleep)
            {
                return;
            }

            try
            {
                late.CancelAfter(WakeMax);
                Relay relay = new(front, visitor, greeting?.Unsent ?? [], destination.Application, buffers);
                Task relaying = RelayAsync(relay, tenant, late, ending.Token);
                await Task.WhenAny(relaying, asleep);
                await ending.CancelAsync();
                await relaying;
            }
            finally
            {
                tenant.Door.Leave(id);
            }
        }
        catch (Exception e) when (e is SocketException or IOException or OperationCanceledException or ObjectDisposedException)
        {
            // TLS has no way to report this but the end of the connection. The Cluster's status says why it does not wake.
        }
        finally
        {
            client.Dispose();
        }
    }

    private async Task RelayAsync(Relay relay, Tenant tenant, CancellationTokenSource late, CancellationToken ending)
    {
        int port = relay.Application is null ? TenantState.ApiPort : TenantState.EgressPort;
        (Socket pod, Task replaced) = await ConnectAsync(tenant, port, ending);
        await using NetworkStream back = Open(pod);
        late.CancelAfter(Timeout.InfiniteTimeSpan);
        if (relay.Application is not null)
        {
            await back.WriteAsync(TunnelProtocol.Line(tenant.Pass.LineFor(relay.Application, relay.Visitor)), ending);
        }

        await back.WriteAsync(relay.Hello, ending);
        Task copying = MeteredRelay.RunAsync(relay.Front, back, relay.Buffers, HalfClosedMax, time, ending);
        await Task.WhenAny(replaced, copying);
        await late.CancelAsync();
        await copying;
    }

    private async Task<(Socket Pod, Task Replaced)> ConnectAsync(Tenant tenant, int port, CancellationToken ending)
    {
        Door door = tenant.Door;
        while (true)
        {
            IPAddress pod = await door.WaitForAddressAsync(ending);
            Socket socket = new(pod.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            using CancellationTokenSource silent = new(ConnectMax, time);
            try
            {
                await socket.ConnectAsync(cache.Reach(pod, port), silent.Token);
                return (socket, door.WhenReplaced(pod));
            }
            catch (Exception e) when (e is SocketException or OperationCanceledException)
            {
                socket.Dispose();
                cache.NoteRefusal(tenant);
                await time.DelayAsync(RetryAfter, ending);
            }
        }
    }

    /// <param name="Hello">The bytes that were read to find the cluster.</param>
    private sealed record Relay(NetworkStream Front, IPEndPoint Visitor, byte[] Hello, string? Application, TrafficBudget.Lease Buffers);
}
