using System.Collections.Concurrent;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Text;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Traffic.Addresses;
using Kapell.Traffic.Gateways;
using Kapell.Transport.Polling;

namespace Kapell.Traffic.Ingress;

/// <summary>The HTTP clients of the ingress. They pass headers byte for byte, and add none.</summary>
internal sealed class BackendClients : IDisposable
{
    private const int HeaderKibibytesMax = 128, VerifyingMax = 4096;
    private readonly ConcurrentDictionary<BackendTls, HttpMessageInvoker> _verifying = [];
    private readonly Func<ObjectKey, KubeObject?> _services;

    public BackendClients(Func<ObjectKey, KubeObject?> services, TimeProvider time)
    {
        (_services, Sockets) = (services, new PolledSockets(time));
        Pods = Create(ConnectToPodAsync, verifies: false);
        ExternalNames = Create((context, cancellation) => ConnectAsync(context, ClusterRanges, cancellation), verifies: false);
        Authentication = Create((context, cancellation) => ConnectAsync(context, [], cancellation), verifies: true);
    }

    public PolledSockets Sockets { get; }

    public IngressTunnel? Tunnel { get; init; }

    /// <summary>For a Service's endpoints. As in ingress-nginx, a backend's certificate is not verified.</summary>
    public HttpMessageInvoker Pods { get; }

    public HttpMessageInvoker ExternalNames { get; }

    /// <summary>For the servers that <c>auth-url</c> names. Their certificates are verified.</summary>
    public HttpMessageInvoker Authentication { get; }

    /// <summary>The addresses of pods and Services. An ExternalName for one would lead around the guards of its owner.</summary>
    public IPNetwork[] ClusterRanges { get; set; } = [];

    public HttpMessageInvoker For(IngressBackend backend, EndPoint endpoint)
    {
        if (backend.Tls is not { } tls)
        {
            return endpoint is DnsEndPoint ? ExternalNames : Pods;
        }

        if (!_verifying.ContainsKey(tls) && _verifying.Count >= VerifyingMax)
        {
            _verifying.Clear(); // Requests may still use these clients, so the garbage collector releases them.
        }

        return _verifying.GetOrAdd(tls, t => Create((context, cancellation) => ShakeHandsAsync(t, context, cancellation), true));
    }

    public void Dispose() =>
        Array.ForEach<IDisposable>([Pods, ExternalNames, Authentication, .. _verifying.Values, Sockets], static c => c.Dispose());

    private static HttpMessageInvoker Create(
        Func<SocketsHttpConnectionContext, CancellationToken, ValueTask<Stream>>? connect, bool verifies) => new(new SocketsHttpHandler
        {
            UseProxy = false,
            AllowAutoRedirect = false,
            UseCookies = false,
            ActivityHeadersPropagator = null,
            ConnectCallback = connect,
            EnableMultipleHttp2Connections = true,
            MaxResponseHeadersLength = HeaderKibibytesMax,
            RequestHeaderEncodingSelector = static (_, _) => Encoding.Latin1,
            ResponseHeaderEncodingSelector = static (_, _) => Encoding.Latin1,
            ConnectTimeout = TimeSpan.FromSeconds(5),
            PooledConnectionIdleTimeout = TimeSpan.FromSeconds(30),
            SslOptions = { RemoteCertificateValidationCallback = verifies ? null : static (_, shown, _, _) => shown is not null },
        });

    // HttpClient's own handshake would take the server name from the Host header.
    private async ValueTask<Stream> ShakeHandsAsync(BackendTls tls, SocketsHttpConnectionContext context, CancellationToken cancel)
    {
        SslStream stream = new(await OpenAsync([IPAddress.Parse(context.DnsEndPoint.Host)], context.DnsEndPoint.Port, cancel));
        try
        {
            await stream.AuthenticateAsClientAsync(tls.Handshake(context.InitialRequestMessage.Version.Major == 2), cancel);
            return stream;
        }
        catch
        {
            await stream.DisposeAsync();
            throw;
        }
    }

    // The ingress runs in the machine's network, so a tenant's name must not lead to its loopback ports or to a cloud's metadata.
    private static bool IsClosed(IPAddress address, IPNetwork[] closed)
    {
        address = address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address;
        return IPAddress.IsLoopback(address) || address.IsIPv6LinkLocal || address.Equals(IPAddress.IPv6Any)
            || address.GetAddressBytes() is [0, _, _, _] or [169, 254, _, _] || closed.Any(range => range.Contains(address));
    }

    // A TLS client builds the server's certificate chain, which may block, so it stays off the polling threads.
    private ValueTask<Stream> ConnectToPodAsync(SocketsHttpConnectionContext context, CancellationToken cancellation)
    {
        IPEndPoint pod = new(IPAddress.Parse(context.DnsEndPoint.Host), context.DnsEndPoint.Port);
        return Platform.IsLinux && Tunnel is null && context.InitialRequestMessage.RequestUri?.Scheme == "http"
            ? Sockets.ConnectAsync(pod, cancellation)
            : OpenAsync([pod.Address], pod.Port, cancellation);
    }

    private async ValueTask<Stream> ConnectAsync(SocketsHttpConnectionContext context, IPNetwork[] closed, CancellationToken cancellation)
    {
        string host = context.DnsEndPoint.Host.Trim('[', ']');
        if (Tunnel is not null && ServiceName.Parse(host) is null)
        {
            throw new HttpRequestException($"{host} is no Service, and a hosted cluster's ingress reaches nothing else");
        }

        IPAddress[] addresses = ServiceName.Parse(host) is { } key
            ? IPAddress.TryParse(_services(key)?.Spec.Text("clusterIP"), out IPAddress? ofService) ? [ofService] : []
            : [.. (IPAddress.TryParse(host, out IPAddress? given) ? [given]
                : await System.Net.Dns.GetHostAddressesAsync(host, cancellation)).Where(a => !IsClosed(a, closed))];
        if (addresses.Length == 0)
        {
            throw new HttpRequestException($"{host} has no address that the ingress may use");
        }

        return await OpenAsync(addresses, context.DnsEndPoint.Port, cancellation);
    }

    private async ValueTask<Stream> OpenAsync(IPAddress[] addresses, int port, CancellationToken cancellation)
    {
        if (Tunnel is not null)
        {
            return await Tunnel.Dial(new IPEndPoint(addresses[0], port), cancellation);
        }

        Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(addresses, port, cancellation);
            return new NetworkStream(socket, ownsSocket: true);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }
}
