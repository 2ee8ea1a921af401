using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;

namespace Kapell.Transport.Probing;

/// <summary>Connects as Go's net.Dial does. Every failure is an <see cref="IOException"/> in Go's words.</summary>
internal static class ProbeDialer
{
    private const int LookupsMax = 500; // as in Go
    private static readonly SemaphoreSlim LookupThreads = new(LookupsMax);
    private static readonly Dictionary<string, Task<IPAddress[]>> Lookups = []; // those under way; its own lock

    public static string Join(string host, int port) =>
        host.Contains(':', StringComparison.Ordinal) ? $"[{host}]:{port}" : $"{host}:{port}";

    /// <param name="tls">Null for plain text.</param>
    public static async ValueTask<Stream> OpenAsync(
        string host, int port, SslClientAuthenticationOptions? tls, CancellationToken cancellation)
    {
        NetworkStream plain = new(await ConnectAsync(host, port, SocketType.Stream, cancellation), ownsSocket: true);
        if (tls is null)
        {
            return plain;
        }

        SslStream secure = new(plain);
        try
        {
            plain.Socket.NoDelay = true;
            await secure.AuthenticateAsClientAsync(tls, cancellation);
            return secure;
        }
        catch (Exception e)
        {
            await secure.DisposeAsync();
            if (e is AuthenticationException or SocketException)
            {
                throw new IOException("tls: " + e.GetBaseException().Message, e);
            }

            throw;
        }
    }

    /// <summary>Tries the host's addresses in turn. An empty host, 0.0.0.0 and :: mean this machine.</summary>
    public static async ValueTask<Socket> ConnectAsync(string host, int port, SocketType type, CancellationToken cancellation)
    {
        string network = type == SocketType.Stream ? "tcp" : "udp";
        if (port is < 0 or > ushort.MaxValue)
        {
            throw new IOException($"dial {network}: address {port}: invalid port");
        }

        string? firstFault = null;
        foreach (IPAddress address in Literal(host) ?? await ResolveAsync(host).WaitAsync(cancellation))
        {
            try
            {
                return await ConnectAsync(new IPEndPoint(address, port), type, cancellation);
            }
            catch (SocketException e)
            {
                firstFault ??= $"dial {network} {new IPEndPoint(address, port)}: {Describe(e)}";
            }
        }

        throw new IOException(firstFault ?? $"dial {network}: lookup {host}: no such host");
    }

    private static async ValueTask<Socket> ConnectAsync(IPEndPoint address, SocketType type, CancellationToken cancellation)
    {
        Socket socket = new(address.AddressFamily, type, type == SocketType.Stream ? ProtocolType.Tcp : ProtocolType.Udp);
        try
        {
            await socket.ConnectAsync(address, cancellation);
            return socket;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    /// <returns>Null for a name that must be looked up.</returns>
    private static IPAddress[]? Literal(string host) => host switch
    {
        "" or "0.0.0.0" => [IPAddress.Loopback],
        "localhost" => [IPAddress.Loopback, IPAddress.IPv6Loopback],
        "::" => [IPAddress.IPv6Loopback, IPAddress.Loopback],
        _ when IPAddress.TryParse(host, out IPAddress? ip) => [ip.IsIPv4MappedToIPv6 ? ip.MapToIPv4() : ip],
        _ => null,
    };

    private static Task<IPAddress[]> ResolveAsync(string host)
    {
        lock (Lookups)
        {
            if (!Lookups.TryGetValue(host, out Task<IPAddress[]>? shared))
            {
                Lookups[host] = shared = Task.Run(() => LookUpAsync(host));
            }

            return shared;
        }
    }

    // .NET's asynchronous lookup blocks a pool thread, so a silent name server would delay all other probes.
    private static async Task<IPAddress[]> LookUpAsync(string host)
    {
        await LookupThreads.WaitAsync();
        try
        {
            const TaskCreationOptions OwnThread = TaskCreationOptions.LongRunning | TaskCreationOptions.RunContinuationsAsynchronously;
            return await Task.Factory.StartNew(() => Dns.GetHostAddresses(host), CancellationToken.None, OwnThread, TaskScheduler.Default);
        }
        catch (Exception e) when (e is SocketException or ArgumentException)
        {
            throw new IOException($"lookup {host}: {Describe(e)}", e);
        }
        finally
        {
            LookupThreads.Release();
            lock (Lookups)
            {
                Lookups.Remove(host);
            }
        }
    }

    private static string Describe(Exception e) => (e as SocketException)?.SocketErrorCode switch
    {
        SocketError.ConnectionRefused => "connect: connection refused",
        SocketError.HostUnreachable => "connect: no route to host",
        SocketError.NetworkUnreachable => "connect: network is unreachable",
        SocketError.TimedOut => "i/o timeout",
        SocketError.HostNotFound => "no such host",
        _ => e.Message,
    };
}
