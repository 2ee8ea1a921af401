using System.Collections.Concurrent;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.ApiServer.Http;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.ApiServer.Subresources;

/// <summary>Where a kubelet (or another back end) listens.</summary>
/// <param name="SkipVerify">The caller wants no check of the kubelet's certificate (kubectl logs
/// --insecure-skip-tls-verify-backend).</param>
internal record ProxyTarget(string Scheme, string Host, int Port, bool IsKubelet, bool SkipVerify = false)
{
    public string Authority => (Host.Contains(':', StringComparison.Ordinal) ? $"[{Host}]" : Host) + ":" + Port;
}

/// <summary>
/// A server that extends this one, behind a service. It proves itself with a certificate for its
/// name, and this server with that of a front proxy.
/// </summary>
/// <param name="Bundle">The authority of its certificate, base64 of PEM; empty for the machine's own.</param>
internal sealed record ServiceTarget(string Address, int ServicePort, string ServerName, string Bundle, bool SkipsVerify)
    : ProxyTarget("https", Address, ServicePort, IsKubelet: false, SkipsVerify);

/// <summary>
/// Connections to kubelets: mutual TLS with --kubelet-client-certificate, the server's certificate checked against
/// --kubelet-certificate-authority (not at all without one, as upstream). And plain ones to pods, services and other ports of nodes.
/// </summary>
internal sealed class KubeletTransport : IDisposable
{
    private const int KubeletPortDefault = 10250;
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(10);

    private readonly ServerOptions _options;
    private readonly IBackendNetwork _network;
    private readonly Lazy<X509Certificate2?> _client;
    private readonly Lazy<X509Certificate2?> _frontProxy;
    private readonly Lazy<X509Certificate2Collection?> _authorities;

    // One pool of connections for each way to treat the other side.
    private readonly ConcurrentDictionary<(bool Secure, bool Kubelet, bool SkipVerify), HttpMessageInvoker> _invokers = new();

    public KubeletTransport(ServerOptions options, IBackendNetwork network)
    {
        _options = options;
        _network = network;
        _client = new Lazy<X509Certificate2?>(() => options.KubeletClientCertificate.Length == 0
            ? null
            : TlsCertificate.FromPemFile(options.KubeletClientCertificate, options.KubeletClientKey));
        _frontProxy = new Lazy<X509Certificate2?>(() => options.ProxyClientCertFile.Length == 0
            ? null
            : TlsCertificate.FromPemFile(options.ProxyClientCertFile, options.ProxyClientKeyFile));
        _authorities = new Lazy<X509Certificate2Collection?>(LoadAuthorities);
    }

    /// <summary>
    /// Sends a request whose answer is streamed. TLS is done by the connection, since a pod's
    /// certificate is not checked while a kubelet's is.
    /// </summary>
    public Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, ProxyTarget target, CancellationToken cancellation) =>
        _invokers.GetOrAdd((target.Scheme == "https", target.IsKubelet, target.SkipVerify), _ => Invoker(target)).SendAsync(request,
            cancellation);

    /// <summary>Where the node's kubelet listens, by --kubelet-preferred-address-types and the node's status.</summary>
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
    /// Finds the address of a back end that a node or user has named, and refuses those that lead into a machine itself: loopback,
    /// link-local, multicast. What comes back is the address that was checked (upstream: proxy/util IsProxyableHostname).
    /// </summary>
    /// <exception cref="StatusException">400.</exception>
    public async Task<ProxyTarget> GuardAsync(ProxyTarget target, CancellationToken cancellation)
    {
        IPAddress[] addresses = target.Host.Length == 0 ? [] : await _network.ResolveAsync(target.Host, cancellation);
        return addresses.Length > 0 && addresses.All(ReachableAddresses.IsGlobalUnicast)
            ? target with { Host = addresses[0].ToString() }
            : throw new StatusException(Status.BadRequest("address not allowed"));
    }

    public async Task<Stream> ConnectAsync(ProxyTarget target, CancellationToken cancellation)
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

        if (_client.IsValueCreated)
        {
            _client.Value?.Dispose();
        }

        if (_frontProxy.IsValueCreated)
        {
            _frontProxy.Value?.Dispose();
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
                // The name has another address.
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
        RequestHeaderEncodingSelector = static (_, _) => Encoding.UTF8,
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

        if (target.IsKubelet && _client.Value is { } certificate)
        {
            options.ClientCertificates = [certificate];
            options.LocalCertificateSelectionCallback = (_, _, _, _, _) => certificate;
        }

        if (target is { IsKubelet: true, SkipVerify: false } && _authorities.Value is { } authorities)
        {
            options.CertificateChainPolicy = new X509ChainPolicy
            {
                TrustMode = X509ChainTrustMode.CustomRootTrust, RevocationMode = X509RevocationMode.NoCheck,
            };
            options.CertificateChainPolicy.CustomTrustStore.AddRange(authorities);
        }
        else
        {
            // Upstream: without an authority for kubelets, and for pods and services, the peer's certificate is not checked.
#pragma warning disable CA5359 // The operator chose so by leaving the flag out; upstream behaves the same.
            options.RemoteCertificateValidationCallback = static (_, _, _, _) => true;
#pragma warning restore CA5359
        }

        return options;
    }

    private SslClientAuthenticationOptions ServiceOptions(ServiceTarget target, SslClientAuthenticationOptions options)
    {
        options.TargetHost = target.ServerName;
        if (_frontProxy.Value is { } certificate)
        {
            options.ClientCertificates = [certificate];
            options.LocalCertificateSelectionCallback = (_, _, _, _, _) => certificate;
        }

        if (target.SkipVerify)
        {
#pragma warning disable CA5359 // insecureSkipTLSVerify of the APIService says so.
            options.RemoteCertificateValidationCallback = static (_, _, _, _) => true;
#pragma warning restore CA5359
        }
        else if (target.Bundle.Length > 0)
        {
            options.CertificateChainPolicy = new X509ChainPolicy { TrustMode = X509ChainTrustMode.CustomRootTrust,
                RevocationMode = X509RevocationMode.NoCheck };
            options.CertificateChainPolicy.CustomTrustStore.ImportFromPem(
                Encoding.ASCII.GetString(Convert.FromBase64String(target.Bundle)));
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
}
