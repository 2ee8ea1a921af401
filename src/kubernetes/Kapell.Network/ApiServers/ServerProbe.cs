using System.Net;
using Kapell.Base;

namespace Kapell.Network.ApiServers;

/// <summary>Asks API servers whether they are ready.</summary>
internal interface IServerProbe
{
    Task<bool> IsReadyAsync(IPEndPoint server, CancellationToken cancellation);
}

/// <summary>Probes <c>/readyz</c> without credentials. A server that answers 401 or 403 is treated as ready.</summary>
/// <param name="authorityFile">
/// The CA bundle for the servers' certificates. It is reread for each new connection, because CAs are rotated.
/// </param>
internal sealed class ServerProbe(string authorityFile, TimeSpan patience, TimeProvider time) : IServerProbe, IDisposable
{
    private readonly Dictionary<IPEndPoint, HttpClient> _clients = [];
    private TrustAnchors? _anchors; // guarded by _clients

    /// <summary>The TLS server name; empty uses the address.</summary>
    public string ServerName { get; init; } = "";

    public async Task<bool> IsReadyAsync(IPEndPoint server, CancellationToken cancellation)
    {
        HttpClient client;
        lock (_clients)
        {
            client = _clients.TryGetValue(server, out HttpClient? known) ? known : _clients[server] = Connect(server);
        }

        using CancellationTokenSource deadline = new(patience, time);
        using CancellationTokenSource both = CancellationTokenSource.CreateLinkedTokenSource(cancellation, deadline.Token);
        try
        {
            using HttpRequestMessage request = new(HttpMethod.Get, "/readyz") { Version = HttpVersion.Version20,
                VersionPolicy = HttpVersionPolicy.RequestVersionOrLower };
            using HttpResponseMessage response = await client.SendAsync(request, both.Token);
            return response.StatusCode is HttpStatusCode.OK or HttpStatusCode.Unauthorized or HttpStatusCode.Forbidden;
        }
        catch (Exception e) when (e is HttpRequestException or IOException
            || (e is OperationCanceledException && !cancellation.IsCancellationRequested))
        {
            lock (_clients)
            {
                _clients.Remove(server); // the pooled connection may point to a dead machine
            }

            client.Dispose();
            return false;
        }
    }

    public void Dispose()
    {
        lock (_clients)
        {
            foreach (HttpClient client in _clients.Values)
            {
                client.Dispose();
            }

            _clients.Clear();
        }
    }

    private HttpClient Connect(IPEndPoint server)
    {
        try
        {
            _anchors = TrustAnchors.FromPemFile(authorityFile);
        }
        catch (IOException) when (_anchors is not null)
        {
            // The file is being replaced. The last bundle serves until the next connection.
        }

        SocketsHttpHandler handler = new() { UseProxy = false };
        _anchors.Configure(handler.SslOptions);
        return new HttpClient(handler)
        {
            BaseAddress = new Uri($"https://{server}"), Timeout = Timeout.InfiniteTimeSpan,
            DefaultRequestHeaders = { Host = ServerName.Length > 0 ? ServerName : null },
        };
    }
}
