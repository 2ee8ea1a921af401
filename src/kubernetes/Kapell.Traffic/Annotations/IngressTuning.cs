using System.Text.RegularExpressions;
using Kapell.Traffic.Steps;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Annotations;

/// <summary>How a rule matches and forwards, by the annotations of its Ingress and its Service.</summary>
internal sealed partial record IngressTuning
{
    public static IngressTuning None { get; } = new();

    public Dialect Dialect { get; init; }

    /// <summary>The backend's protocol, in an annotation's words; null to follow the port's <c>appProtocol</c>.</summary>
    public string? Protocol { get; init; }

    public bool UsesRegex { get; init; }

    /// <summary>The path that the backend gets, or the URL of a redirect. <c>$1</c> is a group of the rule's pattern.</summary>
    public string? RewriteTarget { get; init; }

    /// <summary>The path to which <c>/</c> is redirected.</summary>
    public string? AppRoot { get; init; }

    public string? ForwardedPrefix { get; init; }

    /// <summary>The Host header that the backend gets in place of the client's.</summary>
    public string? Host { get; init; }

    /// <summary>False if the Host header names the endpoint.</summary>
    public bool PassesHost { get; init; } = true;

    /// <summary>How long a request may pass no byte in either direction.</summary>
    public TimeSpan? IdleTimeout { get; init; }

    public long? BodyBytesMax { get; init; }

    public StickyCookie? Sticky { get; init; }

    public CorsRules? Cors { get; init; }

    /// <summary>More hosts for the rules of the Ingress's first host.</summary>
    public string[] Aliases { get; init; } = [];

    /// <summary>True if each host with <c>www.</c> added, or removed, redirects to that host.</summary>
    public bool RedirectsWww { get; init; }

    /// <summary>True if the backend of <c>/</c> gets the host's TLS connections unread.</summary>
    public bool PassesTls { get; init; }

    /// <summary>True if the rules match no request on the port for TLS.</summary>
    public bool IsPlainOnly { get; init; }

    /// <summary>Traefik's priority of the rules; null to rank them by their length.</summary>
    public int? Priority { get; init; }

    public static bool IsUrl(string target) =>
        target.StartsWith("http://", StringComparison.Ordinal) || target.StartsWith("https://", StringComparison.Ordinal);

    /// <summary>True if a rule's path is a regular expression.</summary>
    public bool IsPattern(string path) => UsesRegex || Rewrites(path);

    /// <summary>Returns the tuning of one rule.</summary>
    /// <param name="service">The tuning of the rule's Service, which only Traefik's annotations set.</param>
    public IngressTuning For(string path, IngressTuning service)
    {
        IngressTuning rule = this with { RewriteTarget = Rewrites(path) ? RewriteTarget : null };
        if (Dialect != Dialect.Nginx)
        {
            return rule with
            {
                Protocol = Protocol ?? service.Protocol,
                Sticky = Sticky ?? service.Sticky,
                PassesHost = PassesHost && service.PassesHost,
            };
        }

        bool isCookiePath = !IsPattern(path) && path.StartsWith('/');
        return rule with
        {
            ForwardedPrefix = Rewrites(path) ? ForwardedPrefix : null,
            Sticky = Sticky is { Path: null } && isCookiePath ? Sticky with { Path = new PathString(path).ToUriComponent() } : Sticky,
        };
    }

    /// <summary>Returns the path and query for the backend, or the URL of a redirect.</summary>
    /// <param name="match">The match of the rule's pattern; null for a rule without one.</param>
    /// <param name="isDecoded">True if the match is one of <see cref="NginxPath.Decode"/>.</param>
    public SentTarget Rewrite(SentTarget sent, Match? match, bool isDecoded = false)
    {
        if (RewriteTarget is null)
        {
            return sent;
        }

        // nginx escapes a group in the query only if the client's path has an escape or a plus.
        bool escapesArguments = sent.Path.AsSpan().ContainsAny('%', '+');
        string Expand(string part, int index) => Group().Replace(part, name =>
        {
            string group = match?.Groups[name.Groups[1].Value].Value ?? "";
            return isDecoded ? NginxPath.Escape(group, isArgument: index > 0 && escapesArguments) : group;
        });
        string[] parts = [.. RewriteTarget.Split('?', 2).Select(Expand)];
        string query = (parts, sent.Query) switch
        {
            ([_], _) => sent.Query,
            ([_, ""], _) => "", // In nginx, a final question mark drops the client's query.
            (_, ['?', .. var rest]) => $"?{parts[1]}&{rest}",
            _ => "?" + parts[1],
        };
        SentTarget rewritten = new(parts[0], query);
        return IsUrl(RewriteTarget) ? rewritten : rewritten.WithPath(parts[0]);
    }

    // ingress-nginx does not rewrite a path that equals the target, so "/" beside "/" passes every path unchanged.
    private bool Rewrites(string path) => RewriteTarget is not null && RewriteTarget != path;

    [GeneratedRegex(@"\$\{?([0-9])\}?")]
    private static partial Regex Group();
}
