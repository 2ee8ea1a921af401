using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;

namespace Kapell.Kube.Tests.Gateways;

/// <summary>Sends one request to the gateway on a connection of its own, and describes what happened in words.</summary>
internal static class GatewayProbe
{
    private static readonly UriCreationOptions Verbatim = new() { DangerousDisablePathAndQueryCanonicalization = true };

    /// <param name="method">An HTTP method; GRPC for a unary call; WS for a WebSocket handshake and an echo.</param>
    /// <param name="headers">Each as <c>name:value</c>.</param>
    public static async Task<List<string>> SendAsync(string method, string url, IEnumerable<string> headers, string? body = null)
    {
        List<string> seen = [];
        Uri target = new(url, Verbatim);
        bool isGrpc = method == "GRPC", isTls = target.Scheme == "https";
        using CancellationTokenSource late = new(TimeSpan.FromSeconds(10));
        using HttpMessageInvoker client = new(new SocketsHttpHandler
        {
            UseProxy = false,
            AllowAutoRedirect = false,
            ConnectCallback = async (_, cancellation) =>
            {
                Socket socket = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
                await socket.ConnectAsync(GatewayLab.Address, target.Port, cancellation);
                return isTls ? await GreetAsync(new(socket, true), target.Host, isGrpc, seen, cancellation)
                    : new NetworkStream(socket, true);
            },
        });

        // The handshake is made above, so that the server name can differ from the Host header.
        using HttpRequestMessage request = new(HttpMethod.Parse(isGrpc ? "POST" : method == "WS" ? "GET" : method),
            new Uri(isTls ? "http" + url[5..] : url, Verbatim))
        {
            Version = isGrpc ? HttpVersion.Version20 : HttpVersion.Version11,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
            Content = isGrpc ? new StringContent(body ?? "\0\0\0\0\0") { Headers = { ContentType = new("application/grpc") } }
                : body is null ? null : new StringContent(body),
        };
        foreach (string[] header in headers.Concat(method == "WS" ? ["Connection:Upgrade", "Upgrade:websocket", "Sec-WebSocket-Version:13",
            "Sec-WebSocket-Key:AAAAAAAAAAAAAAAAAAAAAA=="] : isGrpc ? ["TE:trailers"] : []).Select(static h => h.Split(':', 2)))
        {
            request.Headers.TryAddWithoutValidation(header[0], header[1]);
        }

        try
        {
            using HttpResponseMessage response = await client.SendAsync(request, late.Token);
            Stream content = await response.Content.ReadAsStreamAsync(late.Token);
            if (response.StatusCode == HttpStatusCode.SwitchingProtocols)
            {
                byte[] frame = [0x81, 0x80, 1, 2, 3, 4], echo = new byte[frame.Length];
                await content.WriteAsync(frame, late.Token);
                await content.ReadExactlyAsync(echo, late.Token);
                seen.Add(echo.SequenceEqual(frame) ? "echoed" : "garbled");
            }
            else
            {
                await content.CopyToAsync(Stream.Null, late.Token);
            }

            return [$"{(int)response.StatusCode}", .. seen, .. response.Headers.NonValidated.Concat(response.TrailingHeaders.NonValidated)
                .SelectMany(static h => h.Key.Equals("Got", StringComparison.OrdinalIgnoreCase) ? h.Value.ToString().Split(' ')
                    : [$"<{h.Key.ToLowerInvariant()}={h.Value.ToString().Replace(" ", "", StringComparison.Ordinal)}"])];
        }
        catch (Exception e) when (e is HttpRequestException or IOException or AuthenticationException or OperationCanceledException)
        {
            return [e is OperationCanceledException ? "silent" : "closed", .. seen];
        }
    }

    private static async Task<Stream> GreetAsync(NetworkStream plain, string host, bool isHttp2, List<string> seen,
        CancellationToken cancel)
    {
        SslStream stream = new(plain);
        await stream.AuthenticateAsClientAsync(new SslClientAuthenticationOptions
        {
            TargetHost = host,
            ApplicationProtocols = [isHttp2 ? SslApplicationProtocol.Http2 : SslApplicationProtocol.Http11],
            CertificateChainPolicy = TestAuthority.TrustRoot(),
            RemoteCertificateValidationCallback = (_, shown, _, errors) =>
            {
                seen.AddRange(errors == SslPolicyErrors.None ? ["trusted"] : []);
                return shown is X509Certificate2;
            },
        }, cancel);
        seen.Add("cert=" + stream.RemoteCertificate!.Subject[3..]);
        return stream;
    }
}
