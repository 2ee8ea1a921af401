using System.Globalization;
using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.Network.Ingress;

/// <summary>
/// How a route forwards, by the annotations of ingress-nginx on its Ingress and those of Traefik on its Service. Restrictions are in
/// <see cref="IngressGuard"/>.
/// </summary>
internal sealed partial class IngressTuning
{
    private const string Nginx = "nginx.ingress.kubernetes.io/", Traefik = "traefik.ingress.kubernetes.io/service.";
    private const string Number = @"^\d{1,9}$", Switch = "^(?i:true|false)$", Header = "^[ -~]*$", Token = @"^[\w.-]+$";
    private readonly Dictionary<string, string> _unread = new(StringComparer.Ordinal);
    private readonly List<string> _invalid = [];

    public IngressTuning(KubeObject? ingress, KubeObject? service)
    {
        foreach ((string key, string value) in new[] { ingress, service }.SelectMany(static o => o?.Annotations.AsEnumerable() ?? []))
        {
            if (ForeignAnnotations.IsTuning(key)
                && (!key.StartsWith(Nginx, StringComparison.Ordinal) || ingress!.Annotations.ContainsKey(key)))
            {
                _unread[key] = value.Trim();
            }
        }

        Protocol = Read(Nginx + "backend-protocol", "^(?i:https?|grpcs?)$") ?? Read(Traefik + "serversscheme", "^(https?|h2c)$");
        RewriteTarget = Read(Nginx + "rewrite-target", "^/[!-~]*$");
        HasPatterns = IsOn(Nginx + "use-regex") | RewriteTarget is not null;
        AppRoot = Read(Nginx + "app-root", "^/[!-~]+$");
        ForwardedPrefix = Read(Nginx + "x-forwarded-prefix", Header);
        Host = Read(Nginx + "upstream-vhost", @"^[\w.-]+(:\d+)?$");
        PassesHost = Read(Traefik + "passhostheader", Switch)?.ToLowerInvariant() != "false";
        IdleTimeout = new[] { Read(Nginx + "proxy-read-timeout", Number), Read(Nginx + "proxy-send-timeout", Number) }
            .Max(static text => text is null ? (long?)null : Parse(text)) is > 0 and var seconds
            ? TimeSpan.FromSeconds(Math.Min(seconds, 30 * 86400)) : null;
        BodyBytesMax = Read(Nginx + "proxy-body-size", @"^\d{1,9}[kKmMgG]?$") is { } size
            && Parse(size.TrimEnd("kKmMgG".ToCharArray())) << (10 * ("kmg".IndexOf(char.ToLowerInvariant(size[^1])) + 1)) is > 0
                and var bytes
            ? bytes : null;
        Sticky = Read(Nginx + "affinity", "^cookie$") is not null
            ? new StickyCookie(Read(Nginx + "session-cookie-name", Token) ?? "INGRESSCOOKIE",
                Read(Nginx + "session-cookie-path", "^/[!-:<-~]*$") ?? "/", Read(Nginx + "session-cookie-samesite", "^(None|Lax|Strict)$"),
                new[] { Read(Nginx + "session-cookie-max-age", Number), Read(Nginx + "session-cookie-expires", Number) }
                    .OfType<string>().MaxBy(Parse))
            : IsOn(Traefik + "sticky.cookie")
            ? new StickyCookie(Read(Traefik + "sticky.cookie.name", Token) ?? "INGRESSCOOKIE", "/", null, null) : null;

        // An invalid value allows nothing; the default would allow everything.
        Cors = !IsOn(Nginx + "enable-cors") ? null
            : new CorsRules(name => Read(Nginx + "cors-" + name, Header) ?? (_invalid.Contains(Nginx + "cors-" + name) ? "none" : null));
    }

    public static IngressTuning None { get; } = new(null, null);

    /// <summary>The backend's protocol, in an annotation's words; null to follow the port's <c>appProtocol</c>.</summary>
    public string? Protocol { get; }

    /// <summary>True if the Ingress's paths are regular expressions, except those of type Exact.</summary>
    public bool HasPatterns { get; }

    /// <summary>The path that the backend gets, in which <c>$1</c> is a group of the rule's pattern.</summary>
    public string? RewriteTarget { get; }

    /// <summary>The path to which <c>/</c> is redirected.</summary>
    public string? AppRoot { get; }

    public string? ForwardedPrefix { get; }

    /// <summary>The Host header that the backend gets in place of the client's.</summary>
    public string? Host { get; }

    /// <summary>False if the Host header names the endpoint.</summary>
    public bool PassesHost { get; }

    /// <summary>How long a request may pass no byte in either direction.</summary>
    public TimeSpan? IdleTimeout { get; }

    public long? BodyBytesMax { get; }

    public StickyCookie? Sticky { get; }

    public CorsRules? Cors { get; }

    /// <summary>A message for each annotation that has no effect.</summary>
    public IEnumerable<string> Ignored => _invalid.Select(static key => $"annotation {key} has no effect: its value is not supported")
        .Concat(_unread.Keys.Order(StringComparer.Ordinal).Select(static key => $"annotation {key} has no effect with this controller"));

    /// <summary>Returns the path and query for the backend.</summary>
    /// <param name="match">The match of the rule's pattern; null for a rule without one.</param>
    public SentTarget Rewrite(SentTarget sent, Match? match)
    {
        if (RewriteTarget is null)
        {
            return sent;
        }

        string[] parts = Group().Replace(RewriteTarget, g => match?.Groups[g.Value[1] - '0'].Value ?? "").Split('?', 2);
        return new SentTarget(parts[0],
            parts.Length == 1 ? sent.Query : "?" + parts[1] + (sent.Query is ['?', .. var rest] ? "&" + rest : ""));
    }

    private static long Parse(string digits) => long.Parse(digits, CultureInfo.InvariantCulture);

    private bool IsOn(string key) => Read(key, Switch)?.ToLowerInvariant() == "true";

    private string? Read(string key, string form)
    {
        if (_unread.Remove(key, out string? value) && !(System.Text.Ascii.IsValid(value) && Regex.IsMatch(value, form)))
        {
            _invalid.Add(key);
            return null;
        }

        return value;
    }

    [GeneratedRegex(@"\$[0-9]")]
    private static partial Regex Group();
}
