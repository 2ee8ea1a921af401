using System.Globalization;
using System.Net.Sockets;
using Kapell.Consul.Http;
using Kapell.Consul.Settings;

namespace Kapell.Consul.Cluster;

/// <summary>Another agent did not answer.</summary>
/// <param name="wasSent">False if the call cannot have reached it.</param>
internal sealed class LinkException(string message, bool wasSent) : Exception(message)
{
    public bool WasSent => wasSent;
}

/// <summary>Sends a call to another agent's port.</summary>
/// <param name="origin">This server's Raft URL, by which a lab's relay knows the caller.</param>
internal sealed class AgentLink(AgentSettings settings, AgentTls tls, string origin, TimeProvider time) : IDisposable
{
    public const string NodeHeader = "X-Kapell-Node", ProofHeader = "X-Kapell-Proof", TokenHeader = "X-Kapell-Token";
    public const string ForwardedHeader = "X-Kapell-Forwarded";
    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(2);
    private static readonly UriCreationOptions Verbatim = new() { DangerousDisablePathAndQueryCanonicalization = true };
    private readonly HttpMessageInvoker _http = new(new SocketsHttpHandler
    {
        UseProxy = false,
        UseCookies = false,
        AllowAutoRedirect = false,
        ActivityHeadersPropagator = null,
        ConnectTimeout = ConnectTimeout,
        PooledConnectionIdleTimeout = TimeSpan.FromSeconds(30),
        SslOptions = settings.Security.EncryptsAgents ? tls.Calling : new(),
    });

    /// <exception cref="LinkException">No answer came in time.</exception>
    public async Task<Reply> SendAsync(string endpoint, Call call, TimeSpan timeout, CancellationToken cancellation)
    {
        string url = $"{(settings.Security.EncryptsAgents ? "https" : "http")}://{endpoint}{Call.Root}{call.Target}";
        using HttpRequestMessage request = new(HttpMethod.Parse(call.Method),
            Uri.TryCreate(url, Verbatim, out Uri? uri) ? uri : throw new LinkException($"{endpoint}: not an address", wasSent: false));
        request.Content = call.Method == "GET" ? null : new ByteArrayContent(call.Body);
        request.Headers.Add(TokenHeader, Uri.EscapeDataString(call.Token));
        request.Headers.Add(NodeHeader, Uri.EscapeDataString(call.Node));
        request.Headers.Add(ProofHeader, tls.Proof);
        request.Headers.Add(ForwardedHeader, call.IsForwarded ? "1" : "0");
        request.Headers.Add("X-PeerURLs", origin);
        using CancellationTokenSource late = new(timeout, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        try
        {
            using HttpResponseMessage response = await _http.SendAsync(request, either.Token);
            (string Name, string Value)[] headers = [.. response.Headers.NonValidated.Concat(response.Content.Headers.NonValidated)
                .Where(static h => h.Key == "Allow" || h.Key.StartsWith("X-Consul-", StringComparison.Ordinal))
                .Select(static h => (h.Key, h.Value.ToString()))];
            return new Reply((int)response.StatusCode, response.Content.Headers.ContentType?.ToString(),
                await response.Content.ReadAsByteArrayAsync(either.Token))
            {
                Index = ulong.Parse(Array.Find(headers, static h => h.Name == "X-Consul-Index").Value ?? "0", CultureInfo.InvariantCulture),
                Headers = headers,
            };
        }
        catch (Exception e) when (e is HttpRequestException or IOException or SocketException or OperationCanceledException)
        {
            cancellation.ThrowIfCancellationRequested();

            // A cancellation that is not ours is the handler's timeout for connecting.
            bool wasSent = e is HttpRequestException failed
                ? failed.HttpRequestError is not (HttpRequestError.ConnectionError or HttpRequestError.NameResolutionError
                    or HttpRequestError.SecureConnectionError)
                : e is not OperationCanceledException || late.IsCancellationRequested;
            string why = e is OperationCanceledException ? "no answer in time"
                : e is HttpRequestException { HttpRequestError: HttpRequestError.ResponseEnded } && !settings.Security.EncryptsAgents
                ? "the connection was closed; does that agent have encrypt or TLS?" : e.GetBaseException().Message;
            throw new LinkException($"{endpoint}: {why}", wasSent);
        }
    }

    public void Dispose() => _http.Dispose();
}
