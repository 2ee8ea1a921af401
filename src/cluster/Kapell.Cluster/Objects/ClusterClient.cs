using System.Net;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cluster.DataFolder;

namespace Kapell.Cluster.Objects;

/// <summary>
/// A minimal HTTPS client with which <c>up</c> and <c>status</c> call the API server and etcd, using the cluster's certificates.
/// </summary>
internal sealed class ClusterClient : IDisposable
{
    private readonly HttpClient _http;

    /// <param name="authority">The CA's file name in DIR/pki, without extension.</param>
    /// <param name="certificate">The client certificate's file name in DIR/pki, without extension; empty for anonymous requests.</param>
    /// <param name="host">Another server of the cluster; this machine by default.</param>
    public ClusterClient(ClusterLayout layout, string authority, string certificate, int port, string host = "127.0.0.1")
    {
        SocketsHttpHandler handler = new() { UseProxy = false };
        TrustAnchors.FromPemFile(layout.PkiFile(authority + ".crt")).Configure(handler.SslOptions);
        if (certificate.Length > 0)
        {
            handler.SslOptions.ClientCertificates =
                [TlsCertificate.FromPemFile(layout.PkiFile(certificate + ".crt"), layout.PkiFile(certificate + ".key"))];
        }

        _http = new HttpClient(handler) { BaseAddress = new UriBuilder(Uri.UriSchemeHttps, host, port).Uri,
            Timeout = TimeSpan.FromSeconds(5) };
    }

    /// <summary>Sends a GET. Returns whether it succeeded, with the response body or the error message.</summary>
    public async Task<(bool Good, string Text)> TryGetAsync(string path, CancellationToken stopping)
    {
        try
        {
            using HttpResponseMessage response = await _http.GetAsync(new Uri(path, UriKind.Relative), stopping);
            return (response.IsSuccessStatusCode, await response.Content.ReadAsStringAsync(stopping));
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return (false, e.GetBaseException().Message);
        }
    }

    /// <summary>Sends a GET, and returns its status code; null if the server does not answer.</summary>
    public async Task<HttpStatusCode?> ProbeAsync(string path, CancellationToken stopping)
    {
        try
        {
            using HttpResponseMessage response = await _http.GetAsync(new Uri(path, UriKind.Relative), stopping);
            return response.StatusCode;
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return null;
        }
    }

    /// <summary>Creates an object unless it exists. Returns true with the object, or false with the error text.</summary>
    public async Task<(bool Good, string Text)> TryCreateAsync(string path, JsonObject json, CancellationToken stopping)
    {
        // GET first: creating an existing service fails for its allocated cluster IP, not with a conflict.
        string own = $"{path}/{json["metadata"]?["name"]}";
        if (await TryGetAsync(own, stopping) is { Good: true } there)
        {
            return there;
        }

        (bool good, string text) = await SendAsync(HttpMethod.Post, path, json, stopping);

        // A Status here is a conflict: another writer created the object first, so read it.
        return good && (string?)JsonNode.Parse(text)?["kind"] == "Status" ? await TryGetAsync(own, stopping) : (good, text);
    }

    /// <summary>Sends a PUT. Returns true on success and on a conflict, with the response body or the error message.</summary>
    public Task<(bool Good, string Text)> TryReplaceAsync(string path, JsonObject json, CancellationToken stopping) =>
        SendAsync(HttpMethod.Put, $"{path}/{json["metadata"]?["name"]}", json, stopping);

    /// <summary>Deletes an object. Returns true on success, and if the object does not exist.</summary>
    public async Task<bool> TryDeleteAsync(string path, CancellationToken stopping)
    {
        try
        {
            using HttpResponseMessage response = await _http.DeleteAsync(new Uri(path, UriKind.Relative), stopping);
            return response.IsSuccessStatusCode || response.StatusCode == HttpStatusCode.NotFound;
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return false;
        }
    }

    public async Task<JsonNode?> TryReadAsync(string path, CancellationToken stopping)
    {
        (bool good, string text) = await TryGetAsync(path, stopping);
        return good ? JsonNode.Parse(text) : null;
    }

    public void Dispose() => _http.Dispose();

    private async Task<(bool Good, string Text)> SendAsync(HttpMethod method, string path, JsonObject json, CancellationToken stopping)
    {
        try
        {
            using StringContent body = new(json.ToJsonString(), System.Text.Encoding.UTF8, "application/json");
            using HttpRequestMessage request = new(method, new Uri(path, UriKind.Relative)) { Content = body };
            using HttpResponseMessage response = await _http.SendAsync(request, stopping);
            return (response.IsSuccessStatusCode || response.StatusCode == HttpStatusCode.Conflict,
                await response.Content.ReadAsStringAsync(stopping));
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return (false, e.GetBaseException().Message);
        }
    }
}
