using System.Net;
using System.Runtime.CompilerServices;
using System.Text.Json;
using Kapell.Core.Services;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Patterns;
using Kapell.Traffic.Steps;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Ingress;

/// <summary>The target of a rule: the ready endpoints of a service port, or the host that an ExternalName names.</summary>
/// <param name="WhyNone">The body of the response that is sent if the endpoint list is empty.</param>
internal sealed record IngressBackend(string WhyNone, IReadOnlyList<EndPoint> Endpoints)
{
    private readonly StrongBox<IReadOnlyList<EndPoint>> _endpoints = new(Endpoints); // shared by all copies of this record

    /// <summary>The endpoints of this moment. Read them once: they may be replaced at any time.</summary>
    public IReadOnlyList<EndPoint> Endpoints => _endpoints.Value!;

    /// <summary>The rule's count of requests. Boxed, so that the copies that a request makes of this record share it.</summary>
    public StrongBox<ulong> Turn { get; init; } = new();

    /// <summary>The guards that the request must pass.</summary>
    public IReadOnlyList<IngressGuard> Guards { get; init; } = [];

    public IngressTuning Tuning { get; init; } = IngressTuning.None;

    /// <summary>The rule's path, if it is a regular expression.</summary>
    public RoutePattern? Pattern { get; init; }

    public CanarySplit? Canary { get; init; }

    /// <summary>True if choosing this backend, or its path, runs a regular expression.</summary>
    public bool HasPattern => Pattern is not null || Canary?.HasPattern == true || Match?.HasPattern == true;

    public string AppProtocol { get; init; } = "";

    /// <summary>True if the Service's port is 443, or its name begins with https. Traefik speaks TLS to such a port.</summary>
    public bool LooksLikeHttps { get; init; }

    /// <summary>The status that is sent if the endpoint list is empty.</summary>
    public int Code { get; init; } = StatusCodes.Status503ServiceUnavailable;

    public ObjectKey Service { get; init; }

    /// <summary>The Ingress or route whose rule leads here; null for a redirect that an annotation adds.</summary>
    public KubeObject? Owner { get; init; }

    /// <summary>The namespace that pays for the requests, and the object within it.</summary>
    public string Tenant => Owner?.Namespace ?? "";

    public string Site => Owner is { Uid: [_, ..] uid } ? uid : "no route";

    /// <summary>The requests that the rule covers, and its own guards.</summary>
    public GuardedRoute? Scope { get; init; }

    public int Weight { get; init; } = 1;

    /// <summary>The rule of a Gateway API route. Null for an Ingress, like the following properties.</summary>
    public RouteRule? Rule { get; init; }

    public RouteMatch? Match { get; init; }

    public RouteFilters? Filters { get; init; }

    public BackendTls? Tls { get; init; }

    public IReadOnlyList<(IngressBackend Backend, double Share)> Mirrors { get; init; } = [];

    public (bool IsTls, bool IsHttp2) Transport => (Tuning.Protocol ?? UsualProtocol).ToLowerInvariant() switch
    {
        "https" or "kubernetes.io/wss" => (true, false),
        "grpc" or "h2c" or "http2" or "kubernetes.io/h2c" => (false, true),
        "grpcs" or "h2" => (true, true),
        _ => (false, false),
    };

    private string UsualProtocol => Tuning.Dialect switch
    {
        Dialect.Traefik when LooksLikeHttps => "https",
        Dialect.Traefik or Dialect.Nginx => "http", // Neither reads appProtocol for an Ingress.
        _ => AppProtocol,
    };

    public void ReplaceEndpoints(IReadOnlyList<EndPoint> endpoints) => Volatile.Write(ref _endpoints.Value, endpoints);

    /// <summary>Returns the index of the next of <paramref name="count"/> endpoints, round-robin.</summary>
    /// <param name="edition">Varies with each table, so that frequent rebuilds do not favor the first endpoints.</param>
    public int NextEndpoint(ulong edition, int count)
    {
        ulong start = (ulong)PathRule.Spread(edition, (ulong)count);
        return (int)((start + Interlocked.Increment(ref Turn.Value)) % (ulong)count);
    }

    /// <summary>Returns an endpoint's URL. With a BackendTLSPolicy it is plain: the connection does the handshake.</summary>
    public string ServerOf(EndPoint endpoint) =>
        $"{(Transport.IsTls && Tls is null ? "https" : "http")}://{(endpoint is DnsEndPoint dns ? $"{dns.Host}:{dns.Port}" : endpoint)}";

    /// <summary>Returns the path and query for the backend, or for a route's redirect.</summary>
    public SentTarget TargetOf(HttpRequest request, SentTarget sent)
    {
        // Decoded, a dot segment or a line's end could give the backend a path that the guards have not seen.
        if (Tuning is { Dialect: Dialect.Nginx, RewriteTarget: not null }
            && !GuardedRoute.HasDotSegments(sent.Path) && !sent.Path.Contains("%0A", StringComparison.OrdinalIgnoreCase)
            && Pattern?.Match(NginxPath.Decode(sent.Path)) is { Success: true } decoded)
        {
            return Tuning.Rewrite(sent, decoded, isDecoded: true);
        }

        if (Filters?.ChangesPath != true)
        {
            // The groups keep the client's escapes, unless only the normalized path matches.
            return Tuning.Rewrite(sent, Pattern is null ? null
                : !GuardedRoute.HasDotSegments(sent.Path) && Pattern.Match(sent.Path) is { Success: true } match ? match
                : Pattern.Match(request.Path.ToUriComponent()));
        }

        string rest = Match is not { IsExact: false, Pattern: null, Path: var prefix } ? ""
            : RouteMatch.HasPrefix(sent.Path, prefix) && !GuardedRoute.HasDotSegments(sent.Path) ? sent.Path[prefix.Length..]
            : new PathString(request.Path.Value![prefix.Length..]).ToUriComponent();
        return sent with { Path = Filters.Rewrite(rest) };
    }

    /// <param name="reference">A backend's <c>service</c>: name, and port by number or name.</param>
    public static IngressBackend Of(string space, JsonElement reference, KubeObject? service, IEnumerable<KubeObject> slices)
    {
        JsonElement wanted = reference.Get("port");
        JsonElement port = service is null ? default : service.Spec.Items("ports").FirstOrDefault(p =>
            wanted.Text("name").Length > 0 ? p.Text("name") == wanted.Text("name") : p.Long("port") == wanted.Long("number"));
        string name = $"{space}/{reference.Text("name")}:{(wanted.Text("name").Length > 0 ? wanted.Text("name") : wanted.Long("number"))}";

        bool looksLikeHttps = port.Long("port", wanted.Long("number")) == HttpsRedirect.UsualPort
            || port.Text("name").StartsWith("https", StringComparison.Ordinal);
        IngressBackend Reaching(IReadOnlyList<EndPoint> endpoints) => new($"the service {name} has no pod that is ready", endpoints)
        {
            AppProtocol = port.Text("appProtocol"),
            LooksLikeHttps = looksLikeHttps,
        };

        // An ExternalName needs no ports of its own.
        long number = port.Get("targetPort").ValueKind == JsonValueKind.Number ? port.Long("targetPort")
            : port.Long("port", wanted.Long("number"));
        if (service?.Spec.Text("externalName").TrimEnd('.') is { Length: > 0 } host && service.Spec.Text("type") == "ExternalName"
            && number > 0)
        {
            return Reaching([new DnsEndPoint(host, (int)number)]);
        }

        if (port.ValueKind != JsonValueKind.Object)
        {
            return new IngressBackend($"the service {name} does not exist, or has no such port", []);
        }

        List<EndPoint> found = [];
        foreach (KubeObject slice in slices.Where(static s => s.Root.Text("addressType") != "FQDN"))
        {
            foreach (JsonElement served in slice.Root.Items("ports").Where(p => p.Text("name") == port.Text("name")))
            {
                found.AddRange(ServiceEndpoint.Of(slice).Where(static e => e.Ready).SelectMany(static e => e.Addresses)
                    .Select(a => new IPEndPoint(IPAddress.Parse(a), (int)served.Long("port"))));
            }
        }

        return Reaching(found);
    }
}
