using System.Net.Http.Headers;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Subresources;
using Kapell.Base;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.ApiServer.Http;

/// <summary>A call to a remote server failed or returned an invalid response.</summary>
/// <param name="message">The URL and the cause.</param>
/// <param name="mayPass">True if the failure is transient, so that a retry may succeed.</param>
internal sealed class RemoteFailedException(string message, bool mayPass) : Exception(message)
{
    public bool MayPass => mayPass;
}

/// <summary>The HTTP client for one remote server: an OIDC issuer, or a webhook that a kubeconfig describes.</summary>
internal sealed class RemoteServer
{
    private const int AnswerBytesMax = 16 << 20;
    private const int TriesMax = 5;
    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(500);
    private readonly RestConfig _config;
    private readonly TimeProvider _time;
    private readonly HttpMessageInvoker _client;

    private delegate T Read<T>(ReadOnlySpan<byte> answer);

    public RemoteServer(RestConfig config, IBackendNetwork network, TimeProvider time,
        Func<SocketsHttpConnectionContext, CancellationToken, ValueTask<Stream>>? connect = null)
    {
        _config = config;
        _time = time;
        _client = new HttpMessageInvoker(new SecondTryHandler(new SocketsHttpHandler
        {
            UseProxy = false, AllowAutoRedirect = false, UseCookies = false, PooledConnectionIdleTimeout = TimeSpan.FromSeconds(30),
            SslOptions = Tls(config), RequestHeaderEncodingSelector = ImpersonationConfig.SelectHeaderEncoding,
            ConnectCallback = connect ?? ((context, cancellation) =>
            {
                bool isVerified = context.InitialRequestMessage.RequestUri?.Scheme == Uri.UriSchemeHttps && !config.InsecureSkipTlsVerify;
                BackendKind kind = isVerified ? BackendKind.VerifiedServer : BackendKind.UnverifiedServer;
                return ITunnelledNetwork.DialAsync(network, context.DnsEndPoint.Host, context.DnsEndPoint.Port, kind, cancellation);
            }),
        }));
    }

    /// <summary>Creates a client for the server of a kubeconfig's current context.</summary>
    /// <param name="source">The flag or field that names the file, for error messages.</param>
    /// <param name="path">The kubeconfig file.</param>
    /// <param name="network">Opens the connections.</param>
    /// <param name="time">The clock for timeouts and back-off.</param>
    /// <exception cref="FormatException">The kubeconfig is unreadable or invalid.</exception>
    public static RemoteServer FromKubeconfig(string source, string path, IBackendNetwork network, TimeProvider time)
    {
        try
        {
            RestConfig config = Kubeconfig.LoadRestConfig(path);
            if (config.Exec is not null || config.Proxy is not null)
            {
                throw new KubeconfigException("a webhook's kubeconfig supports neither exec nor proxy-url: use a certificate or a token");
            }

            return new RemoteServer(config, network, time);
        }
        catch (KubeconfigException e)
        {
            throw new FormatException($"{source}: {path}: {e.Message}");
        }
    }

    /// <exception cref="RemoteFailedException">The request failed, or the response is not a JSON object.</exception>
    public Task<JsonObject> GetAsync(Uri url, TimeSpan patience, CancellationToken cancellation) =>
        SendAsync(HttpMethod.Get, url, null, RequestBodies.ParseForeign, "", patience, cancellation);

    /// <summary>Gets a URL as text. A non-empty bearer <paramref name="token"/> replaces the configured credentials.</summary>
    /// <exception cref="RemoteFailedException">The request failed or timed out.</exception>
    public Task<string> GetTextAsync(Uri url, string token, TimeSpan patience, CancellationToken cancellation) =>
        SendAsync(HttpMethod.Get, url, null, static b => Encoding.UTF8.GetString(b), token, patience, cancellation);

    /// <summary>Posts JSON to the server's URL, and retries transient failures with exponential back-off.</summary>
    /// <param name="question">The request body.</param>
    /// <param name="patience">The timeout of each attempt.</param>
    /// <param name="cancellation">Cancels the request and the back-off.</param>
    /// <param name="firstPause">The initial back-off for background calls. If set, all failures are retried.</param>
    /// <exception cref="RemoteFailedException">The last attempt failed.</exception>
    public async Task<JsonObject> AskAsync(JsonObject question, TimeSpan patience, CancellationToken cancellation,
        TimeSpan? firstPause = null)
    {
        byte[] body = JsonBytes.Of(question);
        TimeSpan pause = firstPause ?? FirstPause;
        for (int tries = 1; ; tries++)
        {
            try
            {
                return await SendAsync(HttpMethod.Post, _config.Server, body, RequestBodies.ParseForeign, "", patience, cancellation);
            }
            catch (RemoteFailedException e) when ((e.MayPass || firstPause is not null) && tries < TriesMax)
            {
                await _time.DelayAsync(pause, cancellation);
                pause *= 1.5;
            }
        }
    }

    private static SslClientAuthenticationOptions Tls(RestConfig config)
    {
        SslClientAuthenticationOptions tls = new();
        if (config.ClientCertificate is { } own)
        {
            tls.ClientCertificateContext = SslStreamCertificateContext.Create(own, null, offline: true);
        }

        if (config.InsecureSkipTlsVerify)
        {
#pragma warning disable CA5359 // The operator asked for exactly this with insecure-skip-tls-verify.
            tls.RemoteCertificateValidationCallback = static (_, _, _, _) => true;
#pragma warning restore CA5359
        }
        else if (config.Authorities is { } authorities)
        {
            new TrustAnchors(authorities).Configure(tls, config.TlsServerName);
        }
        else if (config.TlsServerName.Length > 0)
        {
            tls.RemoteCertificateValidationCallback = (_, certificate, _,
                errors) => (errors & ~SslPolicyErrors.RemoteCertificateNameMismatch) == SslPolicyErrors.None
                && certificate is X509Certificate2 shown && shown.MatchesHostname(config.TlsServerName);
        }

        return tls;
    }

    private async Task<T> SendAsync<T>(HttpMethod method, Uri url, byte[]? body, Read<T> read, string token, TimeSpan patience,
        CancellationToken cancellation)
    {
        string shown = $"{(method == HttpMethod.Get ? "Get" : "Post")} \"{url}\"";
        using CancellationTokenSource timeout = new(patience, _time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, timeout.Token);
        try
        {
            using HttpRequestMessage request = new(method, url);
            request.Headers.TryAddWithoutValidation("Accept", "application/json, */*");
            request.Headers.TryAddWithoutValidation("User-Agent", "kube-apiserver");
            request.Headers.Authorization = token.Length > 0 ? new AuthenticationHeaderValue("Bearer", token)
                : await CredentialsAsync(either.Token);
            _config.Impersonate?.ApplyTo(request);
            if (body is not null)
            {
                request.Content = new ByteArrayContent(body) { Headers = { ContentType = new MediaTypeHeaderValue("application/json") } };
            }

            using HttpResponseMessage response = await _client.SendAsync(request, either.Token);
            byte[] answer = await ReadAsync(shown, await response.Content.ReadAsStreamAsync(either.Token), either.Token);
            int code = (int)response.StatusCode;
            return response.IsSuccessStatusCode ? read(answer)
                : throw new RemoteFailedException($"{shown}: the server answered {code}", code is 429 or 500 or 503 or 504);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new RemoteFailedException($"{shown}: context deadline exceeded", mayPass: false);
        }
        catch (Exception e) when (e is HttpRequestException or IOException or SocketException or AuthenticationException
            or UnauthorizedAccessException)
        {
            SocketError? error = (e.GetBaseException() as SocketException)?.SocketErrorCode;
            throw new RemoteFailedException(
                $"{shown}: {(error == SocketError.ConnectionRefused ? "connect: connection refused" : e.GetBaseException().Message)}",
                error == SocketError.ConnectionReset);
        }
        catch (JsonException e)
        {
            throw new RemoteFailedException($"{shown}: the answer is not a JSON object: {e.Message}", mayPass: false);
        }
    }

    /// <summary>The Authorization header. A token file is read for each request, because tokens are rotated.</summary>
    private async ValueTask<AuthenticationHeaderValue?> CredentialsAsync(CancellationToken cancellation)
    {
        string token = _config.BearerTokenFile.Length > 0 ? (await File.ReadAllTextAsync(_config.BearerTokenFile, cancellation)).Trim()
            : _config.BearerToken;
        return token.Length > 0 ? new AuthenticationHeaderValue("Bearer", token)
            : _config.Username.Length > 0
            ? new AuthenticationHeaderValue("Basic",
                Convert.ToBase64String(Encoding.UTF8.GetBytes($"{_config.Username}:{_config.Password}"))) : null;
    }

    private static async Task<byte[]> ReadAsync(string shown, Stream stream, CancellationToken cancellation)
    {
        using MemoryStream body = new();
        byte[] buffer = new byte[16 << 10];
        while (await stream.ReadAsync(buffer, cancellation) is int count and > 0)
        {
            body.Write(buffer, 0, count);
            if (body.Length > AnswerBytesMax)
            {
                throw new RemoteFailedException($"{shown}: the answer is larger than {AnswerBytesMax >> 20} MiB", mayPass: false);
            }
        }

        return body.ToArray();
    }
}
