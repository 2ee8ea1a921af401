using System.Text.RegularExpressions;
using Kapell.Base;

namespace Kapell.Traffic.Annotations;

/// <summary>Classifies the annotations of ingress-nginx 1.15 and Traefik 3 that no reader takes. Names have no prefix.</summary>
internal static partial class KnownAnnotations
{
    private static readonly string[] NginxGuards =
    [
        "allowlist-source-range", "whitelist-source-range", "denylist-source-range", "auth-type", "auth-secret", "auth-url", "auth-signin",
        "auth-snippet", "auth-response-headers", "auth-proxy-set-headers", "auth-tls-secret", "auth-tls-verify-client", "auth-tls-match-cn",
        "auth-tls-verify-depth", "auth-tls-error-page", "auth-tls-pass-certificate-to-upstream", "configuration-snippet", "server-snippet",
        "enable-modsecurity", "enable-owasp-core-rules", "modsecurity-snippet", "limit-rps", "limit-rpm", "limit-connections",
        "proxy-ssl-verify", "ssl-passthrough", "force-ssl-redirect",
    ];

    private static readonly string[] TraefikGuards = ["router.middlewares", "router.entrypoints", "router.tls.options"];

    /// <summary>True if the value asks for what the ingress does anyway.</summary>
    public static bool IsFulfilled(string name, string value) => (name, value.ToLowerInvariant()) switch
    {
        ("proxy-buffering" or "proxy-request-buffering" or "proxy-ssl-verify" or "auth-tls-verify-client", "off") => true,
        ("proxy-http-version", "1.1") or ("load-balance", "round_robin") or ("affinity-mode", "persistent") => true,
        ("affinity-canary-behavior", "sticky") or ("satisfy", "all") or ("auth-type", "none") or ("proxy-connect-timeout", "5") => true,
        ("preserve-trailing-slash" or "session-cookie-change-on-failure" or "auth-always-set-cookie", "true") => true,
        ("ssl-passthrough" or "service-upstream" or "app-protect-enable", "false") => true,
        ("scheme", "internet-facing") or ("protocols", "http,https") or ("router.middlewares" or "plugins", "") => true,
        (_, "false") => name.StartsWith("enable-", StringComparison.Ordinal),
        (_, "") => name.Contains("snippet", StringComparison.Ordinal),
        _ => false,
    };

    /// <summary>True for the annotations that keep nobody out, beside those of <see cref="ForeignAnnotations.IsHarmless"/>.</summary>
    public static bool IsTuning(string name) => Tuning().IsMatch(name);

    /// <summary>True if the name speaks of logins or address lists, whichever controller it is for.</summary>
    public static bool ResemblesAccessControl(string name) => AccessWords().IsMatch(name);

    /// <summary>Returns the guard that has this name, or one within a few typing errors; else null.</summary>
    public static string? GuardResembling(string name, Dialect dialect)
    {
        if (dialect == Dialect.Traefik && name.Contains("middleware", StringComparison.OrdinalIgnoreCase))
        {
            return "router.middlewares";
        }

        return Closest.To(name.ToLowerInvariant(), dialect == Dialect.Traefik ? TraefikGuards : NginxGuards);
    }

    [GeneratedRegex("""
        ^( canary(-by-cookie|-by-header(-pattern|-value)?|-weight(-total)?)? | custom-headers | disable-proxy-intercept-errors
         | fastcgi-(index|params-configmap) | limit-rate(-after)? | mirror-(host|request-body|target) | modsecurity-transaction-id
         | relative-redirects | stream-snippet | (permanent|temporal)-redirect-code | auth-method )$
        """, RegexOptions.IgnorePatternWhitespace)]
    private static partial Regex Tuning();

    [GeneratedRegex("auth|oidc|jwt|passw|(white|allow|black|deny|block)[-_]?list|source[-_]?range|cidr|^(block|deny|allowed)-|client-cert",
        RegexOptions.IgnoreCase | RegexOptions.CultureInvariant)]
    private static partial Regex AccessWords();
}
