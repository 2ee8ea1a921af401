using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Steps;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Ingress;

/// <summary>The Gateway API's part of the routing table: for each listener and hostname, the rules of its routes.</summary>
internal sealed class RouteTable
{
    private readonly Dictionary<(Listener, string Hostname), PathIndex> _indexes = [];
    private readonly Dictionary<(ObjectKey, int Port), IngressBackend> _services = [];
    private readonly Func<string, JsonElement, IngressBackend> _backend;
    private readonly Func<string, KubeObject, IReadOnlyList<IngressGuard>> _guards;
    private readonly Dictionary<(Route, string Hostname), PathRule[]> _rules = []; // shared by the listeners
    private readonly HashSet<int> _passthrough;

    /// <param name="backend">Resolves a namespace and a service reference to its endpoints.</param>
    /// <param name="guards">Returns the guards of a route's hostname and Service.</param>
    public RouteTable(GatewayPlan plan, Func<string, JsonElement, IngressBackend> backend,
        Func<string, KubeObject, IReadOnlyList<IngressGuard>> guards)
    {
        (Plan, _backend, _passthrough) = (plan, backend, [.. plan.Listeners.Where(static l => l.IsPassthrough).Select(static l => l.Port)]);
        _guards = guards;
        foreach (Listener listener in plan.Listeners)
        {
            foreach (var host in listener.Routes.SelectMany(static r => r.Hostnames.Select(h => (Name: h, r.Route)))
                .GroupBy(static r => r.Name, static r => r.Route))
            {
                _indexes[(listener, host.Key)] = new PathIndex(
                    host.OrderBy(static r => GatewayInput.Created(r.Object), StringComparer.Ordinal).SelectMany(r => RulesOf(r, host.Key)));
            }
        }
    }

    public GatewayPlan Plan { get; }

    public bool HasPatterns => _rules.Values.Any(static rules => rules.Any(static r => r.Backends[0].HasPattern));

    /// <summary>Names a Service's port as the backend of an Ingress does.</summary>
    public static JsonElement ReferenceTo(string service, int port) =>
        JsonElement.Parse(JsonBytes.Of(new JsonObject { ["name"] = service, ["port"] = new JsonObject { ["number"] = port } }));

    public bool PassesThrough(int port) => _passthrough.Contains(port);

    /// <summary>Returns the best rule that the routes of the listeners have for one hostname.</summary>
    /// <param name="request">Null for TLS passthrough.</param>
    /// <param name="admits">Tests a route's namespace; null admits all.</param>
    public PathRule? Find(List<Listener> listeners, string hostname, string path, HttpRequest? request, Predicate<string>? admits)
    {
        PathRule? best = null;
        foreach (Listener listener in listeners)
        {
            if (listener.IsPassthrough == request is null)
            {
                best = PathRule.Better(best, _indexes.GetValueOrDefault((listener, hostname))?.Find(path, request, admits));
            }
        }

        return best;
    }

    private PathRule[] RulesOf(Route route, string hostname)
    {
        if (_rules.TryGetValue((route, hostname), out PathRule[]? known))
        {
            return known;
        }

        (KubeObject owner, List<PathRule> rules) = (route.Object, []);
        string created = GatewayInput.Created(owner);
        foreach ((RouteRule rule, RouteTarget[] targets) in route.Rules)
        {
            IngressBackend[] backends =
                [.. targets.Select(t => BackendOf(t, owner.Kind == "GRPCRoute") with { Rule = rule, Owner = owner })];
            IReadOnlyList<IngressGuard>[] guards = [.. targets.Select(t => t.Service is null ? [] : _guards(hostname, t.Service))];
            foreach (RouteMatch match in rule.Matches)
            {
                string? path = match.Pattern is null ? match.Path : null;
                IngressBackend Matched(IngressBackend backend, int index) => backend with
                {
                    Match = match,
                    Scope = new GuardedRoute(hostname, path ?? "", match.IsExact ? "Exact" : "Prefix", guards[index]),
                };
                rules.Add(new PathRule(path?.TrimEnd('/'), match.Rank, created, match.Matches!, [.. backends.Select(Matched)])
                {
                    Namespace = owner.Namespace,
                });
            }
        }

        return _rules[(route, hostname)] = [.. rules];
    }

    private IngressBackend BackendOf(RouteTarget target, bool isGrpc)
    {
        // The route's status has the reason. It names objects, which are not the client's business.
        int code = isGrpc ? StatusCodes.Status503ServiceUnavailable : StatusCodes.Status500InternalServerError; // 503 is UNAVAILABLE
        IngressBackend found = new("this route is not served: its status says why", []) { Code = code };
        if (target is { Fault: null, Service: { } service } && !_services.TryGetValue((service.Key, target.Port), out found!))
        {
            JsonElement reference = ReferenceTo(service.Name, target.Port);
            found = _services[(service.Key, target.Port)] = _backend(service.Namespace, reference) with { Service = service.Key };
        }

        return found with
        {
            Weight = target.Weight,
            Filters = target.Filters,
            Tls = target.Policy?.Tls,
            AppProtocol = isGrpc ? found.Transport.IsTls ? "grpcs" : "grpc" : found.AppProtocol,
            Mirrors = [.. target.Mirrors.Select(m => (BackendOf(m.Target, isGrpc), m.Share))],
        };
    }
}
