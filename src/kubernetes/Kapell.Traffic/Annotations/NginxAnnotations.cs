using Kapell.Traffic.Steps;
using Microsoft.AspNetCore.Connections.Features;

namespace Kapell.Traffic.Annotations;

/// <summary>Reads how ingress-nginx would forward an Ingress's requests. <see cref="GuardAnnotations"/> reads the restrictions.</summary>
internal static class NginxAnnotations
{
    private const int UsualBodyBytes = 1 << 20, UsualTimeoutSeconds = 60, TimeoutSecondsMax = 30 * 86400, UsualWeightTotal = 100;
    private const int GroupsMax = 16;
    private const string UsualCorsHeaders =
        "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization";

    private static readonly RequestStep[] UsualHeaders =
    [
        new ResponseHeader("Strict-Transport-Security", RequestText.Literal("max-age=31536000; includeSubDomains"))
        {
            OnlyIf = static context => context.Features.Get<ITlsHandshakeFeature>() is not null,
        },
        new RequestHeader("X-Request-ID", RequestText.Parse("$req_id")),
        new RequestHeader("X-Forwarded-Scheme", RequestText.Parse("$scheme")),
        new RequestHeader("X-Scheme", RequestText.Parse("$scheme")),
        new RequestHeader("X-Original-Forwarded-For", RequestText.Parse("$http_x_forwarded_for")),
        new RequestHeader("Proxy", RequestText.Empty),
    ];

    public static void Read(IngressAnnotations into)
    {
        AnnotationReader annotations = into.Lenient(IngressAnnotations.Nginx);
        bool hasDefaults = into.Dialect == Dialect.Nginx;
        long bodyBytes = annotations.Size("proxy-body-size") ?? (hasDefaults ? UsualBodyBytes : 0);
        into.Tuning = into.Tuning with
        {
            Protocol = ReadProtocol(into),
            RewriteTarget = annotations.Read("rewrite-target", RewriteTarget),
            UsesRegex = annotations.Switch("use-regex") == true,
            AppRoot = annotations.Read("app-root", AppRoot),
            ForwardedPrefix = annotations.Read("x-forwarded-prefix", AnnotationValue.Line),
            Host = annotations.Read("upstream-vhost", AnnotationValue.Name),
            IdleTimeout = ReadTimeout(annotations, hasDefaults ? UsualTimeoutSeconds : 0),
            BodyBytesMax = bodyBytes > 0 ? bodyBytes : null,
            Sticky = annotations.Choice("affinity", "cookie") is null ? null : ReadCookie(annotations),
            Cors = annotations.Switch("enable-cors") == true ? ReadCors(annotations) : null,
        };
        into.Canary = annotations.Switch("canary") == true ? ReadCanary(annotations) : null;
        if (hasDefaults)
        {
            into.Guard.Steps.InsertRange(0, UsualHeaders);
            ReadHosts(into, annotations);
        }

        ReadSnippets(into);
    }

    private static string? ReadProtocol(IngressAnnotations into)
    {
        // Served as HTTP, a backend for FastCGI could take a client's bytes for its own protocol.
        string given = into.Owner.Annotations.GetValueOrDefault(IngressAnnotations.Nginx + "backend-protocol", "");
        bool isNoHttp = given.Trim().ToUpperInvariant() is "FCGI" or "AJP";
        AnnotationReader annotations = isNoHttp ? into.Strict(IngressAnnotations.Nginx) : into.Lenient(IngressAnnotations.Nginx);
        return annotations.Choice("backend-protocol", "HTTP", "HTTPS", "GRPC", "GRPCS");
    }

    /// <summary>Reads the annotations that act only in the class nginx, because they open more than the Ingress's rules say.</summary>
    private static void ReadHosts(IngressAnnotations into, AnnotationReader annotations)
    {
        bool passesTls = annotations.Switch("ssl-passthrough") == true;
        string? protocolOverTls = into.Tuning.Protocol == "GRPCS" ? "GRPCS" : "HTTPS";
        into.Tuning = into.Tuning with
        {
            Aliases = annotations.Read("server-alias", static t => Array.ConvertAll(AnnotationValue.List(t), AnnotationValue.Name)) ?? [],
            RedirectsWww = annotations.Switch("from-to-www-redirect") == true,
            PassesTls = passesTls,
            Protocol = passesTls ? protocolOverTls : into.Tuning.Protocol,
        };
        if (annotations.Switch("enable-global-auth") == true && !into.Guard.HasLogin)
        {
            into.Close(IngressAnnotations.Nginx + "enable-global-auth", "the ConfigMap of ingress-nginx is not read; add auth-url");
        }
    }

    private static void ReadSnippets(IngressAnnotations into)
    {
        AnnotationReader annotations = into.Strict(IngressAnnotations.Nginx);
        NginxSnippet? ofServer = NginxSnippet.Read(into, annotations, "server-snippet");
        NginxSnippet? ofLocation = NginxSnippet.Read(into, annotations, "configuration-snippet");
        foreach (NginxSnippet snippet in new[] { ofServer, ofLocation }.OfType<NginxSnippet>())
        {
            into.Guard.Steps.InsertRange(0, snippet.ResponseHeaders);
            into.Guard.Steps.AddRange(snippet.RequestHeaders);
        }

        if (ofServer?.RequestHeaders.Count + ofServer?.ResponseHeaders.Count > 0)
        {
            into.Warn(IngressAnnotations.Nginx + "server-snippet", "acts as configuration-snippet does: only on this Ingress's paths");
        }
    }

    private static string RewriteTarget(string text)
    {
        AnnotationValue.Require(text is ['/' or '$', ..] || IngressTuning.IsUrl(text), "must be a path or an HTTP URL");
        AnnotationValue.Require(RequestText.VariablesIn(text).All(static name => char.IsAsciiDigit(name[0])),
            "of the variables, only $1 to $9 are supported");
        AnnotationValue.Require(text.AsSpan().Count('$') <= GroupsMax, $"must name at most {GroupsMax} groups");
        return AnnotationValue.Word(text);
    }

    private static string AppRoot(string text)
    {
        AnnotationValue.Require(text != "/" && !text.Contains('$'), "must be a path below /, without variables");
        return AnnotationValue.Path(text);
    }

    private static TimeSpan? ReadTimeout(AnnotationReader annotations, int usual)
    {
        int? reading = annotations.Number("proxy-read-timeout");
        int? sending = annotations.Number("proxy-send-timeout");
        int seconds = Math.Max(reading ?? usual, sending ?? 0);
        return seconds > 0 ? TimeSpan.FromSeconds(Math.Min(seconds, TimeoutSecondsMax)) : null;
    }

    private static StickyCookie ReadCookie(AnnotationReader annotations)
    {
        int? expires = annotations.Number("session-cookie-expires");
        return new StickyCookie(annotations.Read("session-cookie-name", AnnotationValue.Name) ?? StickyCookie.UsualName)
        {
            Path = annotations.Read("session-cookie-path", AnnotationValue.Path),
            Domain = annotations.Read("session-cookie-domain", AnnotationValue.Name),
            SameSite = annotations.Choice("session-cookie-samesite", "None", "Lax", "Strict"),
            IsSecure = annotations.Switch("session-cookie-secure") == true,
            MaxAge = annotations.Number("session-cookie-max-age") ?? expires, // given both, a browser takes Max-Age
        };
    }

    private static CorsRules ReadCors(AnnotationReader annotations)
    {
        // An invalid value allows nothing; the default would allow everything.
        string? ValueOr(string name, string? usual) =>
            annotations.Has(name) ? annotations.Read(name, static text => AnnotationValue.Line(text.ReplaceLineEndings(" "))) : usual;
        return new CorsRules(AnnotationValue.List(ValueOr("cors-allow-origin", "*") ?? ""))
        {
            AllowsCredentials = !annotations.Has("cors-allow-credentials") || annotations.Switch("cors-allow-credentials") == true,
            Methods = ValueOr("cors-allow-methods", "GET, PUT, POST, DELETE, PATCH, OPTIONS"),
            Headers = ValueOr("cors-allow-headers", UsualCorsHeaders),
            Exposed = ValueOr("cors-expose-headers", null),
            MaxAge = ValueOr("cors-max-age", "1728000"),
        };
    }

    private static Canary ReadCanary(AnnotationReader annotations) => new()
    {
        Header = annotations.Text("canary-by-header"),
        HeaderValue = annotations.Text("canary-by-header-value") is { Length: > 0 } value ? value : null,
        HeaderPattern = annotations.Read("canary-by-header-pattern", static text => text.Length > 0 ? AnnotationValue.Pattern(text) : null),
        Cookie = annotations.Text("canary-by-cookie"),
        Weight = annotations.Number("canary-weight") ?? 0,
        WeightTotal = Math.Max(UsualWeightTotal, annotations.Number("canary-weight-total") ?? 0),
    };
}
