using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Ingress;

/// <summary>Matches and ranks the path of an Ingress as the controller of its class does.</summary>
internal static class IngressPath
{
    public static PathRule RuleOf(KubeObject ingress, string path, string pathType, IngressBackend backend)
    {
        IngressTuning tuning = backend.Tuning;
        bool isExact = pathType == "Exact";

        // With a plain prefix, /foo also matches /foobar.
        bool isPlainPrefix = path != "/" && (tuning.Dialect, pathType) is (Dialect.Traefik, not "Exact")
            or (Dialect.Nginx, "ImplementationSpecific");
        Predicate<string> matches = backend.Pattern switch
        {
            { } pattern => pattern.IsMatch,
            _ when isExact => asked => asked == path,
            _ when isPlainPrefix => asked => asked.StartsWith(path, StringComparison.Ordinal),
            _ => asked => HasSegments(asked, path),
        };

        // Traefik's usual priority is the length of a router's rule, in which this text surrounds the path.
        int length = tuning.Priority - $"Host(`{backend.Scope?.Host}`) && PathPrefix(``)".Length ?? path.Length;
        int tieBreak = (isExact ? 1 : 0) + (tuning.IsPlainOnly ? 2 : 0);
        bool isIndexed = backend.Pattern is null && !isPlainPrefix && tuning.Priority is null;
        return new PathRule(isIndexed ? path.TrimEnd('/') : null, (length, tieBreak), GatewayInput.Created(ingress),
            (asked, request) => matches(asked) && !(tuning.IsPlainOnly && IsOverTls(request)), [backend])
        {
            Namespace = ingress.Namespace,
        };
    }

    private static bool IsOverTls(HttpRequest? request) => request?.HttpContext.Features.Get<ITlsHandshakeFeature>() is not null;

    private static bool HasSegments(string path, string prefix)
    {
        ReadOnlySpan<char> segments = prefix.EndsWith('/') ? prefix.AsSpan()[..^1] : prefix;
        return path.AsSpan().StartsWith(segments) && (path.Length == segments.Length || path[segments.Length] == '/');
    }
}
