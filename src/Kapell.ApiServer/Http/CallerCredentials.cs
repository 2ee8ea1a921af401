using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>
/// Removes the caller's credentials from a request once authentication has read them, so that no proxy passes them to a kubelet, a pod, a
/// service or an aggregated API server (upstream: endpoints/filters/authentication.go, headerrequest.ClearAuthenticationHeaders).
/// </summary>
internal static class CallerCredentials
{
    /// <summary>Prefix of the WebSocket subprotocol that carries a bearer token, base64url-encoded.</summary>
    public const string TokenProtocol = "base64url.bearer.authorization.k8s.io.";

    /// <summary>Headers with this prefix name a user to whoever trusts the API server as a front proxy.</summary>
    private const string IdentityPrefix = "X-Remote-";

    /// <param name="request">Its headers are changed.</param>
    /// <param name="options">Names the headers in which front proxies name the user.</param>
    public static void Remove(HttpRequest request, ServerOptions options)
    {
        IHeaderDictionary headers = request.Headers;
        headers.Remove("Authorization");
        string[] prefixes = [IdentityPrefix, .. options.RequestHeaderExtraHeadersPrefix];
        foreach (string name in headers.Keys.Where(n => prefixes.Any(p => n.StartsWith(p, StringComparison.OrdinalIgnoreCase))).ToArray())
        {
            headers.Remove(name);
        }

        foreach (string name in options.RequestHeaderUsernameHeaders.Concat(options.RequestHeaderGroupHeaders))
        {
            headers.Remove(name);
        }

        for (int i = 0; i < options.RequestHeaderUidHeaders.Count; i++)
        {
            headers.Remove(options.RequestHeaderUidHeaders[i]);
        }

        if (headers.SecWebSocketProtocol.ToString().Contains(TokenProtocol, StringComparison.Ordinal))
        {
            headers.SecWebSocketProtocol = string.Join(", ", WebSocketRequests.Asked(request));
        }
    }
}
