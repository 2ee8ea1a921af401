using System.Net;
using System.Net.Http.Headers;
using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;

namespace Kapell.Client;

/// <summary>Builds the HTTP handler for one API server: TLS, client certificate and HTTP/2.</summary>
internal static class Transport
{
    // The HTTP/2 stream window is large so that flow control does not stall a watch: large clusters send 1000 events a second.
    private const int WatchWindow = 1 << 20;

    /// <summary>Creates the handler of a configuration. As in client-go, its own credentials come before an exec plugin.</summary>
    public static HttpMessageHandler Open(RestConfig config, TimeProvider time)
    {
        ArgumentNullException.ThrowIfNull(config);
        return config is { Exec: { } plugin, ClientCertificate: null,
            BearerToken: "", BearerTokenFile: "", BearerTokenSource: null, Username: "" }
            ? new ExecHandler(plugin, certificate => Connect(config with { ClientCertificate = certificate }), time)
            : Connect(config);
    }

    private static SslClientAuthenticationOptions Handshake(RestConfig config)
    {
        SslClientAuthenticationOptions tls = new() { ApplicationProtocols = [SslApplicationProtocol.Http2, SslApplicationProtocol.Http11] };
        if (config.InsecureSkipTlsVerify)
        {
#pragma warning disable CA5359 // The operator asked for exactly this with insecure-skip-tls-verify.
            tls.RemoteCertificateValidationCallback = (_, _, _, _) => true;
#pragma warning restore CA5359
        }
        else if (config.Authorities is { } authorities)
        {
            new TrustAnchors(authorities).Configure(tls, config.TlsServerName);
        }
        else if (config.TlsServerName.Length > 0)
        {
            tls.RemoteCertificateValidationCallback = (_, certificate, _, errors) =>
                (errors & ~SslPolicyErrors.RemoteCertificateNameMismatch) == SslPolicyErrors.None
                && certificate is X509Certificate2 full && full.MatchesHostname(config.TlsServerName);
        }

        if (config.ClientCertificate is { } own)
        {
            tls.ClientCertificates = [own];
            tls.LocalCertificateSelectionCallback = (_, _, _, _, _) => own;
        }

        return tls;
    }

    /// <summary>Sends the configured server name as SNI. The handler's own handshake would send the URL's host.</summary>
    private static async ValueTask<Stream> OpenNamedAsync(RestConfig config, SocketsHttpConnectionContext context, CancellationToken cancel)
    {
        SslClientAuthenticationOptions tls = Handshake(config);
        tls.TargetHost = config.TlsServerName;
        tls.ApplicationProtocols = context.InitialRequestMessage.Version.Major < 2 ? null : tls.ApplicationProtocols;
        SslStream stream = new(await ServerConnection.OpenAsync(context, cancel).OffContext());
        try
        {
            await stream.AuthenticateAsClientAsync(tls, cancel).OffContext();
            return stream;
        }
        catch
        {
            await stream.DisposeAsync().OffContext();
            throw;
        }
    }

    /// <summary>The silence after which a connection is pinged. As in client-go, a variable sets it, and 0 turns pings off.</summary>
    private static TimeSpan PingDelay() =>
        !ushort.TryParse(Environment.GetEnvironmentVariable("HTTP2_READ_IDLE_TIMEOUT_SECONDS"), out ushort seconds)
            ? TimeSpan.FromSeconds(30) : seconds == 0 ? Timeout.InfiniteTimeSpan : TimeSpan.FromSeconds(seconds);

    /// <summary>
    /// Creates a handler that uses HTTP/2 if ALPN offers it, opens more connections at the stream limit, and pings the server.
    /// </summary>
    private static SocketsHttpHandler Connect(RestConfig config)
    {
        bool isNamed = config is { TlsServerName.Length: > 0, Proxy: null, Server.Scheme: "https" };
        return new SocketsHttpHandler
        {
            SslOptions = Handshake(config), EnableMultipleHttp2Connections = true, AllowAutoRedirect = false, UseCookies = false,
            UseProxy = config.Proxy is not null, Proxy = config.Proxy is null ? null : ProxyAt(config.Proxy),
            AutomaticDecompression = DecompressionMethods.None, KeepAlivePingDelay = PingDelay(),
            KeepAlivePingTimeout = TimeSpan.FromSeconds(15), KeepAlivePingPolicy = HttpKeepAlivePingPolicy.WithActiveRequests,
            ConnectTimeout = TimeSpan.FromSeconds(30),
            ConnectCallback = isNamed ? (context, cancel) => OpenNamedAsync(config, context, cancel) : ServerConnection.OpenAsync,
            InitialHttp2StreamWindowSize = WatchWindow, PooledConnectionIdleTimeout = TimeSpan.FromSeconds(90),
            RequestHeaderEncodingSelector = ImpersonationConfig.SelectHeaderEncoding,
        };
    }

    // Error messages name the proxy's address, so the password is taken out of it.
    private static WebProxy ProxyAt(Uri url)
    {
        string[] login = [.. url.UserInfo.Split(':', 2).Select(Uri.UnescapeDataString), ""];
        return new WebProxy(url.GetComponents(UriComponents.SchemeAndServer, UriFormat.UriEscaped))
        {
            Credentials = url.UserInfo.Length == 0 ? null : new NetworkCredential(login[0], login[1]),
        };
    }
}

/// <summary>The Authorization header of a configuration; a token file is read again every minute, as client-go does.</summary>
internal sealed class Credentials(RestConfig config, TimeProvider time)
{
    private static readonly TimeSpan TokenFilePeriod = TimeSpan.FromMinutes(1);
    private readonly Lock _gate = new();
    private string _token = config.BearerToken;
    private long _readAt;
    private bool _read;

    public AuthenticationHeaderValue? Header()
    {
        if (config.BearerTokenSource is { } source)
        {
            return new AuthenticationHeaderValue("Bearer", source());
        }

        if (config.BearerTokenFile.Length > 0)
        {
            ReadTokenFile();
        }

        if (_token.Length > 0)
        {
            return new AuthenticationHeaderValue("Bearer", _token);
        }

        return config.Username.Length == 0 ? null : new AuthenticationHeaderValue(
            "Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes(config.Username + ":" + config.Password)));
    }

    private void ReadTokenFile()
    {
        lock (_gate)
        {
            if (_read && time.GetElapsedTime(_readAt) < TokenFilePeriod)
            {
                return;
            }

            try
            {
                _token = File.ReadAllText(config.BearerTokenFile).Trim();
            }
            catch (Exception e) when (_read && e is IOException or UnauthorizedAccessException)
            {
                // The last token may still be valid: keep it, and try the file again at the next period.
            }

            _read = true;
            _readAt = time.GetTimestamp();
        }
    }
}

/// <summary>A token bucket rate limiter for requests. Callers proceed in arrival order.</summary>
/// <remarks>Kubernetes: client-go/util/flowcontrol/throttle.go NewTokenBucketRateLimiter</remarks>
internal sealed class RequestLimiter(double qps, int burst, TimeProvider time)
{
    private readonly Lock _gate = new();
    private readonly TokenBucket _bucket = new(qps, burst);
    private readonly long _began = time.GetTimestamp();

    public Task WaitAsync(CancellationToken cancellation)
    {
        TimeSpan wait;
        lock (_gate)
        {
            wait = _bucket.Reserve(time.GetElapsedTime(_began));
        }

        return wait == TimeSpan.Zero ? Task.CompletedTask : time.DelayAsync(wait, cancellation);
    }
}
