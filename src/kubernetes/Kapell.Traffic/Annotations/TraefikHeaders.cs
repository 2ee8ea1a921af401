using System.Globalization;
using Kapell.Traffic.Steps;

namespace Kapell.Traffic.Annotations;

/// <summary>Translates Traefik's Middleware <c>headers</c>.</summary>
internal static class TraefikHeaders
{
    /// <summary>Each header of the response with the field that has its value, and the switch that gives it the usual one.</summary>
    private static readonly (string Header, string? Field, string? Switch, string? Usual)[] Security =
    [
        ("X-Frame-Options", "customFrameOptionsValue", "frameDeny", "DENY"),
        ("X-XSS-Protection", "customBrowserXSSValue", "browserXssFilter", "1; mode=block"),
        ("X-Content-Type-Options", null, "contentTypeNosniff", "nosniff"),
        ("Content-Security-Policy", "contentSecurityPolicy", null, null),
        ("Content-Security-Policy-Report-Only", "contentSecurityPolicyReportOnly", null, null),
        ("Referrer-Policy", "referrerPolicy", null, null),
        ("Permissions-Policy", "permissionsPolicy", null, null),
    ];

    public static void Read(MiddlewareFields fields, IngressAnnotations into)
    {
        AnnotationValue.Require(fields.List("allowedHosts").Length == 0, "allowedHosts is not enforced; name the hosts in the rules");
        fields.Skip("hostsProxyHeaders", "addVaryHeader"); // The first only serves allowedHosts, and Vary is sent whenever it matters.
        List<RequestStep> steps = into.Guard.Steps;
        steps.AddRange(Custom(fields, "customResponseHeaders").Select(static h => new ResponseHeader(h.Name, h.Value)));
        foreach ((string header, string? field, string? option, string? usual) in Security)
        {
            string? given = field is null ? null : fields.Text(field);
            string? switchedOn = option is not null && fields.Switch(option) ? usual : null;
            if ((given ?? switchedOn) is { } value)
            {
                steps.Add(new ResponseHeader(header, RequestText.Literal(value.Trim())));
            }
        }

        ReadTransportSecurity(fields, steps);
        steps.AddRange(Custom(fields, "customRequestHeaders").Select(static h => new RequestHeader(h.Name, h.Value)));
        if (fields.List("accessControlAllowOriginList") is [_, ..] origins)
        {
            into.Tuning = into.Tuning with { Cors = ReadCors(fields, origins) };
        }
    }

    // Guides for WebSockets set Connection and Upgrade, which the ingress passes by itself.
    private static IEnumerable<(string Name, RequestText Value)> Custom(MiddlewareFields fields, string name) => fields.Map(name)
        .Where(static h => h.Name.ToLowerInvariant() is not ("connection" or "upgrade"))
        .Select(static h => (AnnotationValue.Header(h.Name), RequestText.Literal(h.Value.ToString().Trim())));

    private static void ReadTransportSecurity(MiddlewareFields fields, List<RequestStep> steps)
    {
        long seconds = fields.Number("stsSeconds");
        string subdomains = fields.Switch("stsIncludeSubdomains") ? "; includeSubDomains" : "";
        string preload = fields.Switch("stsPreload") ? "; preload" : "";
        bool isForced = fields.Switch("forceSTSHeader");
        if (seconds > 0)
        {
            steps.Add(new ResponseHeader("Strict-Transport-Security", RequestText.Literal($"max-age={seconds}{subdomains}{preload}"))
            {
                OnlyIf = context => isForced || context.Request.IsHttps,
            });
        }
    }

    private static CorsRules ReadCors(MiddlewareFields fields, string[] origins)
    {
        string? Joined(string name) => fields.List(name) is [_, ..] items ? AnnotationValue.Line(string.Join(',', items)) : null;
        return new CorsRules(origins)
        {
            AllowsCredentials = fields.Switch("accessControlAllowCredentials"),
            Methods = Joined("accessControlAllowMethods"),
            Headers = Joined("accessControlAllowHeaders"),
            Exposed = Joined("accessControlExposeHeaders"),
            MaxAge = fields.Number("accessControlMaxAge").ToString(CultureInfo.InvariantCulture),
        };
    }
}
