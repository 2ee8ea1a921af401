using System.Collections.Concurrent;
using System.Net.Http.Headers;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Subresources;
using Kapell.Base;
using Kapell.Machinery;

namespace Kapell.ApiServer.Http;

/// <summary>A webhook call failed or returned an invalid response.</summary>
internal sealed class WebhookFailedException(string message) : Exception(message);

/// <summary>
/// The HTTP client for admission and conversion webhooks. A service is called at its cluster IP, and must present a certificate for
/// <c>NAME.NAMESPACE.svc</c> signed by the configuration's caBundle.
/// </summary>
internal sealed class WebhookClient(Func<ObjectKey, CancellationToken, ValueTask<KubeObject?>> services, IBackendNetwork network,
    TimeProvider time) : IDisposable
{
    private const int AnswerBytesMax = 16 << 20;
    private const int ClientsMax = 500;
    private readonly ConcurrentDictionary<string, HttpMessageInvoker> _clients = new(StringComparer.Ordinal);

    /// <param name="config">A clientConfig: url or service, and caBundle.</param>
    /// <exception cref="WebhookFailedException">The call failed; the message has the URL and the cause.</exception>
    public async Task<JsonObject> PostAsync(JsonObject config, JsonObject question, TimeSpan patience, CancellationToken cancellation)
    {
        (Uri url, string host, int port) = await TargetAsync(config, cancellation);
        url = Cleaned(url);
        string shown = $"Post \"{url}?timeout={patience.TotalSeconds:0}s\"";
        using CancellationTokenSource timeout = new(patience, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, timeout.Token);
        try
        {
            using HttpRequestMessage request = new(HttpMethod.Post, $"{url}?timeout={patience.TotalSeconds:0}s")
            {
                Content = new ByteArrayContent(
                    JsonBytes.Of(question)) { Headers = { ContentType = new MediaTypeHeaderValue("application/json") } },
            };
            request.Headers.TryAddWithoutValidation("Accept", "application/json, */*");
            request.Headers.TryAddWithoutValidation("User-Agent", "kube-apiserver-admission");
            using HttpResponseMessage response = await ClientFor(config, host, port).SendAsync(request, either.Token);
            byte[] body = await ReadAsync(await response.Content.ReadAsStreamAsync(either.Token), either.Token);
            return !response.IsSuccessStatusCode
                ? throw new WebhookFailedException(
                    $"the server responded with the status code {(int)response.StatusCode} but did not return more information")
                : RequestBodies.ParseForeign(body);
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new WebhookFailedException($"{shown}: context deadline exceeded");
        }
        catch (Exception e) when (e is HttpRequestException or IOException or SocketException or AuthenticationException)
        {
            throw new WebhookFailedException($"{shown}: {Reason(e)}");
        }
        catch (JsonException e)
        {
            throw new WebhookFailedException($"{shown}: the answer is not JSON: {e.Message}");
        }
    }

    public void Dispose()
    {
        foreach (HttpMessageInvoker client in _clients.Values)
        {
            client.Dispose();
        }
    }

    private static string Reason(Exception e)
    {
        Exception inner = e.GetBaseException();
        return inner is AuthenticationException ? "tls: failed to verify certificate: " + inner.Message
            : inner is SocketException { SocketErrorCode: SocketError.ConnectionRefused }
            ? "connect: connection refused" : inner.Message;
    }

    private async Task<(Uri Url, string Host, int Port)> TargetAsync(JsonObject config, CancellationToken cancellation)
    {
        if (config.Object("service") is not { } service)
        {
            Uri url = new(config.Text("url"));
            return (url, url.Host, url.Port);
        }

        ObjectKey key = new(service.Text("namespace"), service.Text("name"));
        int port = (int)service.Long("port", 443);
        string path = service.Text("path");
        Uri name = new($"https://{key.Name}.{key.Namespace}.svc:{port}{(path.StartsWith('/') || path.Length == 0 ? path : "/" + path)}");
        KubeObject found = await services(key, cancellation)
            ?? throw new WebhookFailedException($"Post \"{name}\": service \"{key.Name}\" not found");
        string address = found.Spec.Text("type") == "ExternalName" ? found.Spec.Text("externalName") : found.Spec.Text("clusterIP");
        return address is "" or "None"
            ? throw new WebhookFailedException($"Post \"{name}\": service \"{key.Name}\" has no address of its own")
            : (name, address, port);
    }

    private HttpMessageInvoker ClientFor(JsonObject config, string host, int port)
    {
        if (_clients.Count > ClientsMax)
        {
            // Each rotated CA bundle leaves an unused client behind. Dropped clients close their connections by idle timeout.
            _clients.Clear();
        }

        string bundle = config.Text("caBundle");
        string key = $"{host}:{port} {Convert.ToHexString(SHA256.HashData(System.Text.Encoding.UTF8.GetBytes(bundle)))}";
        return _clients.GetOrAdd(key, _ => new HttpMessageInvoker(new SecondTryHandler(new SocketsHttpHandler
        {
            UseProxy = false, AllowAutoRedirect = false, UseCookies = false, PooledConnectionIdleTimeout = TimeSpan.FromSeconds(30),
            SslOptions = Trusting(bundle),
            ConnectCallback = (_, cancellation) =>
                ITunnelledNetwork.DialAsync(network, host, port, BackendKind.VerifiedServer, cancellation),
        })));
    }

    private static SslClientAuthenticationOptions Trusting(string bundle)
    {
        try
        {
            return bundle.Length == 0 ? new()
                : TrustAnchors.FromPem(System.Text.Encoding.ASCII.GetString(GoBase64.Decode(bundle))).Configure(new());
        }
        catch (Exception e) when (e is FormatException or CryptographicException or ArgumentException)
        {
            throw new WebhookFailedException("unable to load root certificates: " + e.Message);
        }
    }

    // Upstream joins the path with Go's path.Join, which drops repeated and closing slashes.
    private static Uri Cleaned(Uri url) => new(url.GetLeftPart(UriPartial.Authority) + "/"
        + string.Join('/', url.AbsolutePath.Split('/', StringSplitOptions.RemoveEmptyEntries)));

    private static async Task<byte[]> ReadAsync(Stream stream, CancellationToken cancellation)
    {
        using MemoryStream body = new();
        byte[] buffer = new byte[16 << 10];
        while (await stream.ReadAsync(buffer, cancellation) is int count and > 0)
        {
            body.Write(buffer, 0, count);
            if (body.Length > AnswerBytesMax)
            {
                throw new WebhookFailedException($"the answer is larger than {AnswerBytesMax >> 20} MiB");
            }
        }

        return body.ToArray();
    }
}
