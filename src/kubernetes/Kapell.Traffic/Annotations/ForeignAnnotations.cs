using System.Text.RegularExpressions;

namespace Kapell.Traffic.Annotations;

/// <summary>Knows the annotations of other ingress controllers, and which of them can be ignored without letting anybody in.</summary>
internal static partial class ForeignAnnotations
{
    /// <summary>True if the annotation is another ingress controller's, by its prefix.</summary>
    public static bool IsOfController(string key) => ControllerPrefix().IsMatch(key);

    /// <summary>True if the name of an annotation of any prefix says that it restricts access.</summary>
    public static bool SoundsLikeGuard(string key) => GuardWords().IsMatch(key);

    /// <summary>True for an annotation that only tunes the proxy.</summary>
    /// <param name="name">The key without its prefix.</param>
    public static bool IsHarmless(string name, string value) =>
        (name, value) is not (("proxy-ssl-verify", _) or ("backend-protocol", "FCGI" or "AJP")) && Tuning().IsMatch(name);

    /// <summary>True for a restriction that other controllers apply to all paths of the host, also to those of other Ingresses.</summary>
    public static bool IsHostWide(string name) => name.StartsWith("auth-tls-", StringComparison.Ordinal)
        || name is "server-snippet" or "server-snippets" or "router.tls.options" or "ssl-passthrough";

    [GeneratedRegex("""
        ^( [^/]*(nginx|traefik|haproxy)[^/]*(/|$)
         | ([^/]+\.)?( ingress\.(kubernetes\.io|k8s\.io|cilium\.io|pomerium\.io|citrix\.com|bluemix\.net) | konghq\.com | projectcontour\.io
           | contour\.heptio\.com | f5\.com | apisix\.apache\.org | higress\.io | getambassador\.io | ngrok\.com | router\.openshift\.io )/
         | zalando\.org/(skipper|ratelimit) | cloud\.google\.com/backend-config | kubernetes\.io/ingress\.allow-http )
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.IgnoreCase | RegexOptions.CultureInvariant)]
    private static partial Regex ControllerPrefix();

    [GeneratedRegex("(white|allow|black|deny|block)-?list|source-range|basic-?auth|auth-(type|url|secret|tls)",
        RegexOptions.IgnoreCase | RegexOptions.CultureInvariant)]
    private static partial Regex GuardWords();

    [GeneratedRegex("""
        ^( (proxy-|client-|upstream-|response-|read-|write-|request-|idle-)?((connect|read|send|keepalive|per-try)-)?timeout
         | timeout-[a-z-]+ | proxy-(request-buffering|http-version) | path-regex
         | proxy-(body-size|buffering|buffers|buffers-number|buffer-size|busy-buffers-size|max-temp-file-size)
         | proxy-(next-upstream[a-z-]*|cookie-(domain|path)|redirect-(from|to)|ssl-[a-z-]+) | client-(max-body-size|body-buffer-size)
         | (request|response)-buffering | rewrite-target | rewrite-target-regex | rewrites | path-rewrite | strip-path | app-root
         | use-regex | regex-priority | x-forwarded-prefix | preserve-(host|trailing-slash) | from-to-www-redirect | server-alias
         | enable-cors | cors-[a-z-]+ | affinity(-mode|-canary-behavior)? | session-cookie-[a-z-]+ | cookie-persistence
         | sticky-cookie-services | load-balance | lb-method | balance-algorithm | upstream-hash-by[a-z-]* | upstream-vhost
         | service-upstream | backend-protocol | protocol | upstream-protocol\.[a-z0-9]+ | (ssl|grpc|websocket)-services | websocket-routes
         | retries | num-retries | retry-on | keepalive | max-fails | fail-timeout | connection-proxy-header | http2-push-preload
         | default-backend | custom-http-errors | use-port-in-redirects | ssl-(ciphers|prefer-server-ciphers|redirect-code|redirect-port)
         | https-redirect-status-code | hsts[a-z-]* | server-tokens | forwarded-for | enable-(access-log|rewrite-log|global-auth)
         | enable-open(tracing|telemetry) | open(tracing|telemetry)-[a-z-]+ | satisfy | auth-realm | auth-secret-type | basic-auth-realm
         | auth-(cache|keepalive)[a-z-]* | auth-always-set-cookie
         | router\.(priority|pathmatcher|rulesyntax|observability\.[a-z]+|tls\.(certresolver|domains\.[a-z0-9.]+))
         | service\.(serversscheme|serverstransport|passhostheader|nativelb|nodeportlb|sticky\.[a-z.]+)
         | check(-http|-interval)? | health-?checks?(-[a-z-]+)? | (un)?healthy-threshold-count | success-codes | target-type | tags
         | group\.(name|order) | certificate-arn | ssl-policy | load-balancer-name | target-group-attributes | ip-address-type | subnets
         | backends | url-map | (https-)?(forwarding-rule|target-proxy) | ssl-cert | static-ip | loadbalancer-mode )$
        """, RegexOptions.IgnorePatternWhitespace | RegexOptions.CultureInvariant)]
    private static partial Regex Tuning();
}
