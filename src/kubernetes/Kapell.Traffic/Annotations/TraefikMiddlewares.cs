using System.Text.Json;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Traffic.Addresses;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Patterns;
using Kapell.Traffic.Steps;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Annotations;

/// <summary>Translates the Middlewares of one Ingress into its steps, in their order.</summary>
internal sealed class TraefikMiddlewares(IngressAnnotations into)
{
    public const string Group = "traefik.io", Version = "v1alpha1";
    private const string Key = IngressAnnotations.Traefik + "router.middlewares", Provider = "@kubernetescrd";
    public const int CountMax = 64;
    private const int BytesMax = 2 << 20;
    private int _count;

    /// <summary>Adds a Middleware's steps, or closes the routes.</summary>
    /// <param name="reference">Of the form <c>NAMESPACE-NAME@kubernetescrd</c>.</param>
    public void Add(string reference)
    {
        try
        {
            Translate(Find(reference));
        }
        catch (FormatException e)
        {
            into.Close(Key, $"{reference}: {e.Message}");
        }
    }

    /// <summary>Returns Traefik's name for a Middleware. It is ambiguous: <c>a-b/c</c> and <c>a/b-c</c> have the same.</summary>
    public static string ReferenceTo(KubeObject middleware) => ReferenceTo(middleware.Namespace, middleware.Name);

    /// <summary>Returns the <see cref="AnnotationSources.Middlewares"/> for a fixed list.</summary>
    public static Func<string, IEnumerable<KubeObject>> Among(IEnumerable<KubeObject> middlewares)
    {
        ILookup<string, KubeObject> byReference = middlewares.ToLookup(ReferenceTo);
        return reference => byReference[reference];
    }

    private static string ReferenceTo(string space, string name) => $"{space}-{name.Replace('.', '-')}{Provider}";

    private static HttpsRedirect RedirectScheme(MiddlewareFields fields)
    {
        AnnotationValue.Require(fields.Text("scheme") == "https", "only a redirect to https is supported");
        long port = fields.Number("port");
        AnnotationValue.Require(port <= ushort.MaxValue, "port must be at most 65535");
        return new HttpsRedirect(port > 0 ? (int)port : HttpsRedirect.UsualPort, fields.Switch("permanent"));
    }

    private static AddressList AllowList(MiddlewareFields fields)
    {
        bool hasStrategy = fields.Map("ipStrategy").Any(static f => f.Value.GetRawText() is not ("0" or "[]"));
        AnnotationValue.Require(!hasStrategy, "ipStrategy is not enforced; remove it, and name the proxies in --ingress-trusted-proxies");
        return new AddressList(AnnotationValue.Ranges(string.Join(',', fields.List("sourceRange"))), Allows: true);
    }

    /// <summary>Drops the Middlewares with which a neighbour could take, or spoil, the place of the one that is meant.</summary>
    private static KubeObject[] Meant(KubeObject[] found, string reference, string own)
    {
        if (Array.FindAll(found, m => m.Namespace == own) is [_, ..] owned)
        {
            return owned;
        }

        if (reference.StartsWith(own + "-", StringComparison.Ordinal))
        {
            found = Array.FindAll(found, m => m.Namespace.Length > own.Length);
        }

        // Age alone would let an impostor win once the original is created anew.
        bool IsFirst(KubeObject one) => found.All(other => other == one || (other.Namespace.Length < one.Namespace.Length
            && string.CompareOrdinal(GatewayInput.Created(one), GatewayInput.Created(other)) <= 0));
        return Array.Find(found, IsFirst) is { } first ? [first] : found;
    }

    /// <param name="space">The Middleware's namespace, if the reference comes with one.</param>
    private KubeObject Find(string reference, string? space = null)
    {
        AnnotationValue.Require(++_count <= CountMax, $"the chains form a loop, or have more than {CountMax} Middlewares");
        AnnotationValue.Require(reference.EndsWith(Provider, StringComparison.Ordinal),
            $"only Middleware objects are read; name one as NAMESPACE-NAME{Provider}");
        KubeObject[] found = [.. into.Sources.Middlewares(reference)];
        found = space is null ? Meant(found, reference, into.Owner.Namespace) : Array.FindAll(found, m => m.Namespace == space);
        AnnotationValue.Require(found.Length > 0, $"there is no such Middleware of {Group}/{Version}");

        // A Middleware can hold a token for the backend, so sharing it between tenants needs the administrator's consent.
        found = Array.FindAll(found, m => m.Namespace == into.Owner.Namespace || into.Sources.Classes.HasTraefik);
        AnnotationValue.Require(found.Length > 0, "a Middleware of another namespace needs --ingress-class traefik");
        AnnotationValue.Require(found.Length == 1, "this name fits the Middlewares of several namespaces; rename one, or use a chain");
        into.MiddlewareBytes += found[0].Utf8.Length;
        AnnotationValue.Require(into.MiddlewareBytes <= BytesMax, $"the Middlewares of one Ingress may have {BytesMax >> 20} MiB in all");
        return found[0];
    }

    private void Translate(KubeObject middleware)
    {
        JsonProperty[] kinds = middleware.Spec.ValueKind == JsonValueKind.Object ? [.. middleware.Spec.EnumerateObject()] : [];
        AnnotationValue.Require(kinds.Length == 1, "its spec must have exactly one field");
        string kind = kinds[0].Name;
        if (kind is "compress" or "retry" or "circuitBreaker" or "errors" or "contentType" or "grpcWeb")
        {
            into.Warn(Key, $"names the Middleware {middleware.Key}, whose {kind} has no effect here");
            return;
        }

        MiddlewareFields fields = new(kinds[0].Value);
        Translate(kind, fields, middleware);
        foreach (string field in fields.Unread)
        {
            bool isGuard = kind is "ipAllowList" or "ipWhiteList" or "basicAuth" or "forwardAuth" or "chain";
            AnnotationValue.Require(!isGuard, $"{kind}.{field} is not enforced; remove it");
            into.Warn(Key, $"names the Middleware {middleware.Key}, whose {kind}.{field} has no effect here");
        }
    }

    private void Translate(string kind, MiddlewareFields fields, KubeObject middleware)
    {
        switch (kind)
        {
            case "chain":
                foreach (JsonElement link in fields.Items("middlewares"))
                {
                    string name = link.Text("name");
                    string space = link.Text("namespace") is { Length: > 0 } other ? other : middleware.Namespace;
                    Translate(name.Contains('@') ? Find(name) : Find(ReferenceTo(space, name), space));
                }

                break;
            case "headers":
                TraefikHeaders.Read(fields, into);
                break;
            case "buffering":
                fields.Skip("memRequestBodyBytes", "memResponseBodyBytes"); // Bodies are streamed, so they take no memory.
                if (fields.Number("maxRequestBodyBytes") is long bytes and > 0)
                {
                    into.Tuning = into.Tuning with { BodyBytesMax = Math.Min(bytes, into.Tuning.BodyBytesMax ?? bytes) };
                }

                break;
            case "rateLimit":
                AddRateLimit(fields, middleware);
                break;
            default:
                into.Guard.Steps.Add(StepOf(kind, fields, middleware));
                break;
        }
    }

    private RequestStep StepOf(string kind, MiddlewareFields fields, KubeObject middleware)
    {
        string Word(string name) => AnnotationValue.Word(fields.Required(name));
        RoutePattern Pattern() => AnnotationValue.Pattern(fields.Required("regex"));
        return kind switch
        {
            "redirectScheme" => RedirectScheme(fields),
            "redirectRegex" => new PatternRedirect(Pattern(), Word("replacement"), fields.Switch("permanent")),
            "stripPrefix" => new StripPrefix(Array.ConvertAll(fields.List("prefixes"), AnnotationValue.Word)),
            "addPrefix" => new AddPrefix(Word("prefix")),
            "replacePath" => new ReplacePath(null, Word("path")),
            "replacePathRegex" => new ReplacePath(Pattern(), Word("replacement")),
            "ipAllowList" or "ipWhiteList" => AllowList(fields),
            "basicAuth" => BasicAuth(fields, middleware),
            "forwardAuth" => ForwardAuth(fields),
            _ => throw new FormatException($"{kind} is not supported, and may restrict access; remove it from the Ingress"),
        };
    }

    private void AddRateLimit(MiddlewareFields fields, KubeObject middleware)
    {
        string period = fields.Text("period") ?? "1";
        double seconds = GoDuration.Parse(period.All(char.IsAsciiDigit) ? period + "s" : period).TotalSeconds;
        AnnotationValue.Require(seconds > 0, "period must be positive");
        int burst = int.CreateSaturating(Math.Max(1, fields.Number("burst")));
        if (fields.Number("average") is long average and > 0)
        {
            string zone = $"{into.Owner.Key} {middleware.Key}";
            into.Guard.Steps.Add(new RateLimit(zone, average / seconds, burst, StatusCodes.Status429TooManyRequests, []));
        }
    }

    private BasicLogin BasicAuth(MiddlewareFields fields, KubeObject middleware)
    {
        ObjectKey key = new(middleware.Namespace, fields.Required("secret"));
        KubeObject secret = into.Sources.Secret(key) ?? throw new FormatException($"there is no Secret {key}");
        string[] keys = [.. secret.Root.TextMap("data").Keys];
        bool isLogin = secret.Root.Text("type") == "kubernetes.io/basic-auth";
        AnnotationValue.Require(isLogin || keys.Length == 1, $"the Secret {key} must have exactly one key");
        PasswordFile passwords = isLogin ? PasswordFile.OfLogin(secret) : PasswordFile.OfLines(secret, keys[0]);
        return new BasicLogin(passwords, fields.Text("realm") ?? "traefik")
        {
            KeepsHeader = !fields.Switch("removeHeader"),
            UserHeader = fields.Text("headerField") is { } header ? AnnotationValue.Header(header) : null,
        };
    }

    private ForwardAuthentication ForwardAuth(MiddlewareFields fields)
    {
        // The trusted proxies decide on forwarded headers, and a refusal is streamed to the client with its Location unchanged.
        fields.Skip("trustForwardHeader", "maxResponseBodySize", "preserveLocationHeader");
        if (!Uri.TryCreate(fields.Required("address"), UriKind.Absolute, out Uri? url) || url.Scheme is not ("http" or "https"))
        {
            throw new FormatException("address must be an HTTP URL");
        }

        // Traefik's pod has the cluster's search domains, and the ingress has the machine's.
        AnnotationValue.Require(url.HostNameType != UriHostNameType.Dns || url.Host.Contains('.'),
            $"address must name its Service with the namespace, as {url.Host}.NAMESPACE.svc");
        if (url.Host.Split('.') is [var name, var space] && into.Sources.Service(new ObjectKey(space, name)) is not null)
        {
            url = new UriBuilder(url) { Host = url.Host + ".svc" }.Uri;
        }

        if (ServiceName.Parse(url.Host) is { } service)
        {
            into.Sources.Service(service); // The traffic process gets only the Services that were asked for.
        }

        string[] vouched = Array.ConvertAll(fields.List("authResponseHeaders"), AnnotationValue.Header);
        return new ForwardAuthentication(RequestText.Literal(url.AbsoluteUri), vouched)
        {
            Asked = fields.List("authRequestHeaders"),
            Cookies = fields.List("addAuthCookiesToResponse"),
            RelaysRefusal = true,
        };
    }
}
