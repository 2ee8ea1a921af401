using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using Kapell.Transport;

namespace Kapell.Etcd.Server.Peers;

/// <summary>Builds HTTP requests and connections for peer URLs. A Unix domain socket gets a synthetic host name.</summary>
internal static class PeerAddress
{
    public const string SocketHost = "unix-socket-";

    // The TCP connect timeout is short, because a reachable machine's kernel accepts at once.
    private static readonly TimeSpan ReachTimeout = TimeSpan.FromSeconds(2);
    private static readonly HttpRequestOptionsKey<string> Socket = new("kapell-socket");

    /// <param name="method">The HTTP method.</param>
    /// <param name="url">The member's peer URL: http, https, unix or unixs.</param>
    /// <param name="path">The request path, with a leading slash.</param>
    public static HttpRequestMessage Request(HttpMethod method, string url, string path)
    {
        if (ListenAddress.SocketPath(url) is not { } socket)
        {
            return new HttpRequestMessage(method, url.TrimEnd('/') + path);
        }

        // HttpClient pools connections by host name, so each socket needs its own name.
        string host = SocketHost + Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(socket)).AsSpan(0, 16));
        HttpRequestMessage request = new(method,
            $"{(url.StartsWith("unixs:", StringComparison.Ordinal) ? "https" : "http")}://{host}{path}");
        request.Options.Set(Socket, socket);
        return request;
    }

    /// <summary>Picks a source address: the first IP address in the URLs that is neither loopback nor wildcard, or null.</summary>
    public static IPAddress? CallingAddress(IEnumerable<string> urls) => urls
        .Select(static url => Uri.TryCreate(url, UriKind.Absolute, out Uri? uri)
            && IPAddress.TryParse(uri.Host.Trim('[', ']'), out IPAddress? address) ? address : null)
        .FirstOrDefault(static a => a is not null && !IPAddress.IsLoopback(a) && !a.Equals(IPAddress.Any) && !a.Equals(IPAddress.IPv6Any));

    public static async ValueTask<Stream> ConnectAsync(
        SocketsHttpConnectionContext context, TimeSpan silenceMax, IPAddress? from, CancellationToken cancellation)
    {
        bool isUnix = context.InitialRequestMessage.Options.TryGetValue(Socket, out string? path);
        System.Net.Sockets.Socket socket =
            isUnix ? new(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified) : from is null
                ? new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true }
            : new(from.AddressFamily, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            if (!isUnix)
            {
                if (from is not null)
                {
                    socket.Bind(new IPEndPoint(from, 0));
                }

                PeerTcpUserTimeout.Set(socket, silenceMax);
            }

            using CancellationTokenSource reaching = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
            reaching.CancelAfter(ReachTimeout);
            try
            {
                await (isUnix ? socket.ConnectAsync(new UnixDomainSocketEndPoint(path!), reaching.Token)
                    : socket.ConnectAsync(context.DnsEndPoint, reaching.Token));
            }
            catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
            {
                throw new IOException($"{context.DnsEndPoint.Host} did not accept the connection within {ReachTimeout.TotalSeconds} s");
            }

            return new NetworkStream(socket, ownsSocket: true);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }
}
