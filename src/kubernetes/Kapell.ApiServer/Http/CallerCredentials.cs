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
        List<string>? claims = null;
        foreach (string name in headers.Keys)
        {
            if (IsIdentity(name, options))
            {
                (claims ??= []).Add(name);
            }
        }

        claims?.ForEach(name => headers.Remove(name));
        if (headers.SecWebSocketProtocol.ToString().Contains(TokenProtocol, StringComparison.Ordinal))
        {
            headers.SecWebSocketProtocol = string.Join(", ", WebSocketRequests.Asked(request));
        }
    }

    private static bool IsIdentity(string header, ServerOptions options) =>
        header.StartsWith(IdentityPrefix, StringComparison.OrdinalIgnoreCase)
            || IsAmong(header, options.RequestHeaderExtraHeadersPrefix, arePrefixes: true)
            || IsAmong(header, options.RequestHeaderUsernameHeaders) || IsAmong(header, options.RequestHeaderGroupHeaders)
            || IsAmong(header, options.RequestHeaderUidHeaders);

    private static bool IsAmong(string header, IReadOnlyList<string> names, bool arePrefixes = false)
    {
        for (int i = names.Count - 1; i >= 0; i--)
        {
            if ((arePrefixes || header.Length == names[i].Length) && header.StartsWith(names[i], StringComparison.OrdinalIgnoreCase))
            {
                return true;
            }
        }

        return false;
    }
}
