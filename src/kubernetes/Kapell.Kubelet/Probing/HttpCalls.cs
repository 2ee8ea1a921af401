using System.Net.Http.Headers;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Transport.Probing;

namespace Kapell.Kubelet.Probing;

/// <summary>Runs the httpGet action of probes and hooks.</summary>
/// <remarks>Kubernetes: pkg/probe/http, pkg/kubelet/lifecycle/handlers.go</remarks>
internal sealed class HttpCalls : IDisposable
{
    private const int BodyBytesMax = 10 * 1024;
    private const int RedirectsMax = 10;
    private readonly HttpClient _http;

    public HttpCalls()
    {
        SocketsHttpHandler handler = new()
        {
            AllowAutoRedirect = false,
            PooledConnectionLifetime = TimeSpan.Zero,
            UseProxy = false,
            UseCookies = false
        };
#pragma warning disable CA5359 // As upstream, probes do not verify certificates: they check the container's health, not its identity.
        handler.SslOptions.RemoteCertificateValidationCallback = static (_, _, _, _) => true;
#pragma warning restore CA5359
        _http = new HttpClient(handler) { Timeout = Timeout.InfiniteTimeSpan };
    }

    public async Task<HandlerResult> GetAsync(HandlerUse use, JsonElement get, string host, int port, CancellationToken cancellation)
    {
        string scheme = get.Text("scheme").Equals("https", StringComparison.OrdinalIgnoreCase) ? "https" : "http";
        string path = get.Text("path");
        string url = $"{scheme}://{(host.Contains(':', StringComparison.Ordinal) ? $"[{host}]" : host)}:{port}"
            + $"{(path.StartsWith('/') ? path : "/" + path)}";
        if (!Uri.TryCreate(url, UriKind.Absolute, out Uri? uri))
        {
            return new HandlerResult(false, $"parse \"{url}\": invalid URL");
        }

        try
        {
            for (int redirects = 0; ; redirects++)
            {
                using HttpRequestMessage request = Request(use, uri, get);
                using HttpResponseMessage answer = await _http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, cancellation);
                if (use == HandlerUse.Hook)
                {
                    return new HandlerResult(true, "");
                }

                string body = await BodyAsync(answer, cancellation);
                int code = (int)answer.StatusCode;
                if (code is < 200 or >= 400)
                {
                    return new HandlerResult(false, $"HTTP probe failed with statuscode: {code}");
                }

                if (code < 300)
                {
                    return new HandlerResult(true, "");
                }

                // Follow redirects only to the same host: a container must not make the kubelet call other hosts.
                Uri? next = answer.Headers.Location is { } location ? new Uri(uri, location) : null;
                if (next is null || next.Host != uri.Host || next.Scheme is not ("http" or "https"))
                {
                    return new HandlerResult(true, "Probe terminated redirects, Response body: " + body, Warning: true);
                }

                if (redirects + 1 >= RedirectsMax)
                {
                    return new HandlerResult(false, $"Get \"{next}\": stopped after {RedirectsMax} redirects");
                }

                uri = next;
            }
        }
        catch (Exception e) when (e is HttpRequestException or IOException or UriFormatException)
        {
            string why = e.InnerException is SocketException s ? PortProbes.Dial(host, port, s) : e.InnerException?.Message ?? e.Message;
            return new HandlerResult(false, $"Get \"{uri}\": {why}");
        }
    }

    public void Dispose() => _http.Dispose();

    public static HttpRequestMessage Request(HandlerUse use, Uri uri, JsonElement get)
    {
        HttpRequestMessage request = new(HttpMethod.Get, uri);
        string agent = use == HandlerUse.Hook ? "kube-lifecycle" : "kube-probe";
        request.Headers.UserAgent.Add(new ProductInfoHeaderValue(agent, KubernetesVersion.MajorMinor));
        request.Headers.TryAddWithoutValidation("Accept", "*/*");
        request.Headers.ConnectionClose = true;
        foreach (IGrouping<string, string> header in get.Items("httpHeaders")
            .GroupBy(static h => h.Text("name"), static h => h.Text("value"), StringComparer.OrdinalIgnoreCase))
        {
            string name = header.Key.ToLowerInvariant();
            if (name is "accept" or "user-agent" or "host" or "connection")
            {
                request.Headers.Remove(name);
                if (header.First().Length == 0)
                {
                    continue;
                }
            }

            // .NET sends headers such as Content-Type only with a body.
            if (!request.Headers.TryAddWithoutValidation(header.Key, header))
            {
                request.Content ??= new ByteArrayContent([]);
                request.Content.Headers.TryAddWithoutValidation(header.Key, header);
            }
        }

        return request;
    }

    private static async Task<string> BodyAsync(HttpResponseMessage answer, CancellationToken cancellation)
    {
        byte[] body = new byte[BodyBytesMax];
        await using Stream stream = await answer.Content.ReadAsStreamAsync(cancellation);
        int length = await stream.ReadAtLeastAsync(body, body.Length, throwOnEndOfStream: false, cancellation);
        return Encoding.UTF8.GetString(body, 0, length);
    }
}
