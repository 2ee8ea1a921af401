using System.Collections.Concurrent;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Transport.Tls;

namespace Kapell.ApiServer.Subresources;

/// <summary>The address of a kubelet or another backend.</summary>
/// <param name="SkipVerify">True to skip verifying the kubelet's certificate (kubectl logs --insecure-skip-tls-verify-backend).</param>
internal record ProxyTarget(string Scheme, string Host, int Port, bool IsKubelet, bool SkipVerify = false)
{
    public string Authority => (Host.Contains(':', StringComparison.Ordinal) ? $"[{Host}]" : Host) + ":" + Port;
}

/// <summary>
/// An aggregated API server behind a Service. Its certificate must be valid for <c>ServerName</c>; this server authenticates with its front
/// proxy client certificate.
/// </summary>
/// <param name="Bundle">The CA bundle for its certificate, as base64-encoded PEM. Empty: the system's trust store.</param>
internal sealed record ServiceTarget(string Address, int ServicePort, string ServerName, string Bundle, bool SkipsVerify)
    : ProxyTarget("https", Address, ServicePort, IsKubelet: false, SkipsVerify);

/// <summary>
/// Opens connections to kubelets, pods, services and node ports. Kubelets get mutual TLS with --kubelet-client-certificate; their
/// certificate is verified only if --kubelet-certificate-authority is set, as upstream.
/// </summary>
internal sealed class KubeletTransport : IDisposable
{
    private const int KubeletPortDefault = 10250;
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(10);

    private readonly ServerOptions _options;
    private readonly IBackendNetwork _network;
    private readonly CertificateFile? _client;
    private readonly CertificateFile? _frontProxy;
    private readonly Lazy<X509Certificate2Collection?> _authorities;

    // One connection pool per TLS mode.
    private readonly ConcurrentDictionary<TlsMode, HttpMessageInvoker> _invokers = new();

    public KubeletTransport(ServerOptions options, IBackendNetwork network)
    {
        _options = options;
        _network = network;
        _client = options.KubeletClientCertificate.Length == 0 ? null : new(options.KubeletClientCertificate, options.KubeletClientKey);
        _frontProxy = options.ProxyClientCertFile.Length == 0 ? null : new(options.ProxyClientCertFile, options.ProxyClientKeyFile);
        _authorities = new Lazy<X509Certificate2Collection?>(LoadAuthorities);
    }

    /// <summary>The clock by which the cluster has dated the kubelets' certificates.</summary>
    public Func<DateTimeOffset>? Clock { get; init; }

    /// <summary>
    /// Sends a request and streams its response. TLS is set up in the connect callback, because a kubelet's certificate is verified and a
    /// pod's is not.
    /// </summary>
    public Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, ProxyTarget target, CancellationToken cancellation)
    {
        ServiceTarget? service = target as ServiceTarget;
        TlsMode mode = new(target.Scheme, target.IsKubelet, target.SkipVerify, service?.ServerName, service?.Bundle);
        return _invokers.GetOrAdd(mode, _ => Invoker(target)).SendAsync(request, cancellation);
    }

    /// <summary>The address of the node's kubelet, chosen from the node's status by --kubelet-preferred-address-types.</summary>
    public ProxyTarget TargetOf(KubeObject node)
    {
        int port = (int)node.Status.Get("daemonEndpoints", "kubeletEndpoint").Long("Port", KubeletPortDefault);
        foreach (string type in _options.KubeletPreferredAddressTypes)
        {
            foreach (System.Text.Json.JsonElement address in node.Status.Items("addresses"))
            {
                if (address.Text("type") == type && address.Text("address").Length > 0)
                {
                    return new ProxyTarget("https", address.Text("address"), port == 0 ? KubeletPortDefault : port, IsKubelet: true);
                }
            }
        }

        throw new StatusException(Status.InternalError(
            $"no preferred addresses found; known addresses: "
                + $"[{string.Join(' ', node.Status.Items("addresses").Select(a => $"{{{a.Text("type")} {a.Text("address")}}}"))}]"));
    }

    /// <summary>
    /// Resolves a backend address that a node or user supplied, and refuses loopback, link-local and multicast addresses (SSRF). Returns
    /// the checked IP address, so that it is not resolved again.
    /// </summary>
    /// <remarks>Kubernetes: pkg/proxy/util IsProxyableHostname</remarks>
    /// <exception cref="StatusException">400: the address is not allowed.</exception>
    public async Task<ProxyTarget> GuardAsync(ProxyTarget target, CancellationToken cancellation)
    {
        IPAddress[] addresses = target.Host.Length == 0 ? [] : await _network.ResolveAsync(target.Host, cancellation);
        return addresses.Length > 0 && addresses.All(ReachableAddresses.IsGlobalUnicast)
            ? target with { Host = addresses[0].ToString() }
            : throw new StatusException(Status.BadRequest("address not allowed"));
    }

    private async Task<Stream> ConnectAsync(ProxyTarget target, CancellationToken cancellation)
    {
        Stream plain = await DialAsync(target, cancellation);
        if (target.Scheme != "https")
        {
            return plain;
        }

        SslStream tls = new(plain, leaveInnerStreamOpen: false);
        try
        {
            await tls.AuthenticateAsClientAsync(TlsOptions(target), cancellation);
            return tls;
        }
        catch
        {
            await tls.DisposeAsync();
            throw;
        }
    }

    public void Dispose()
    {
        foreach (HttpMessageInvoker invoker in _invokers.Values)
        {
            invoker.Dispose();
        }
    }

    /// <summary>Connects to the first address that answers.</summary>
    private async Task<Stream> DialAsync(ProxyTarget target, CancellationToken cancellation)
    {
        IPAddress[] addresses = await _network.ResolveAsync(target.Host, cancellation);
        for (int i = 0; i < addresses.Length; i++)
        {
            try
            {
                return await _network.ConnectAsync(addresses[i], target.Port, cancellation);
            }
            catch (SocketException) when (i + 1 < addresses.Length)
            {
                // Try the host's next address.
            }
        }

        throw new SocketException((int)SocketError.HostNotFound);
    }

    private HttpMessageInvoker Invoker(ProxyTarget kind) => new(new SocketsHttpHandler
    {
        AllowAutoRedirect = false,
        AutomaticDecompression = DecompressionMethods.None,
        UseProxy = false,
        UseCookies = false,
        ResponseDrainTimeout = TimeSpan.Zero, // the backend learns at once that the caller has left
        RequestHeaderEncodingSelector = static (name, _) => new HeaderLines(name),
        ResponseHeaderEncodingSelector = static (_, _) => Encoding.UTF8,
        ConnectTimeout = kind.IsKubelet ? _options.KubeletTimeout : ConnectTimeout,
        PooledConnectionIdleTimeout = TimeSpan.FromSeconds(60),
        ConnectCallback = async (context, cancellation) =>
            await ConnectAsync(kind with { Host = context.DnsEndPoint.Host, Port = context.DnsEndPoint.Port }, cancellation),
    });

    private SslClientAuthenticationOptions TlsOptions(ProxyTarget target)
    {
        SslClientAuthenticationOptions options = new() { TargetHost = target.Host, ApplicationProtocols = [SslApplicationProtocol.Http11] };
        if (target is ServiceTarget service)
        {
            return ServiceOptions(service, options);
        }

        if (target.IsKubelet && _client?.Current is { } certificate)
        {
            options.ClientCertificates = [certificate];
            options.LocalCertificateSelectionCallback = (_, _, _, _, _) => certificate;
        }

        if (target is { IsKubelet: true, SkipVerify: false } && _authorities.Value is { } authorities)
        {
            new TrustAnchors(authorities) { Clock = Clock }.Configure(options);
        }
        else
        {
            // As upstream, certificates of pods and services are not verified, nor those of kubelets without a configured CA.
#pragma warning disable CA5359 // Verification is off here by design, as in upstream.
            options.RemoteCertificateValidationCallback = static (_, _, _, _) => true;
#pragma warning restore CA5359
        }

        return options;
    }

    private SslClientAuthenticationOptions ServiceOptions(ServiceTarget target, SslClientAuthenticationOptions options)
    {
        options.TargetHost = target.ServerName;
        if (_frontProxy?.Current is { } certificate)
        {
            options.ClientCertificates = [certificate];
            options.LocalCertificateSelectionCallback = (_, _, _, _, _) => certificate;
        }

        if (target.SkipVerify)
        {
#pragma warning disable CA5359 // The APIService sets insecureSkipTLSVerify.
            options.RemoteCertificateValidationCallback = static (_, _, _, _) => true;
#pragma warning restore CA5359
        }
        else if (target.Bundle.Length > 0)
        {
            TrustAnchors.FromPem(Encoding.ASCII.GetString(GoBase64.Decode(target.Bundle))).Configure(options);
        }

        return options;
    }

    private X509Certificate2Collection? LoadAuthorities()
    {
        if (_options.KubeletCertificateAuthority.Length == 0)
        {
            return null;
        }

        X509Certificate2Collection all = [];
        all.ImportFromPemFile(_options.KubeletCertificateAuthority);
        return all;
    }

    /// <summary>All that a handshake depends on. A pod must never get a connection that has the front proxy's certificate.</summary>
    private sealed record TlsMode(string Scheme, bool IsKubelet, bool SkipVerify, string? ServerName, string? Bundle);
}
