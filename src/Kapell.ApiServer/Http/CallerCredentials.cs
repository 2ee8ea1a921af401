using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>
/// Removes the caller's credentials from a request after authentication, so that no proxy passes them to a kubelet, a pod, a service or an
/// aggregated API server.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/filters/authentication.go, headerrequest.ClearAuthenticationHeaders</remarks>
internal static class CallerCredentials
{
    /// <summary>Prefix of the WebSocket subprotocol that carries a bearer token, base64url-encoded.</summary>
    public const string TokenProtocol = "base64url.bearer.authorization.k8s.io.";

    /// <summary>The prefix of the identity headers, which backends trust when the API server is their front proxy.</summary>
    private const string IdentityPrefix = "X-Remote-";

    /// <summary>Removes bearer tokens, X-Remote-* headers and the front proxy headers configured in the options.</summary>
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
