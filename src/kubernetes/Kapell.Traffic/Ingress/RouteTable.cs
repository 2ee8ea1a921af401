using System.Text.Json;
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
    private readonly HashSet<int> _passthrough;

    /// <param name="backend">Resolves a namespace and a service reference to its endpoints.</param>
    /// <param name="guards">Returns the guards of a route's hostname and Service.</param>
    public RouteTable(GatewayPlan plan, Func<string, JsonElement, IngressBackend> backend,
        Func<string, KubeObject, IReadOnlyList<IngressGuard>> guards)
    {
        (Plan, _backend, _passthrough) = (plan, backend, [.. plan.Listeners.Where(static l => l.IsPassthrough).Select(static l => l.Port)]);
        foreach (Listener listener in plan.Listeners)
        {
            foreach (var host in listener.Routes.SelectMany(static r => r.Hostnames.Select(h => (Name: h, r.Route)))
                .GroupBy(static r => r.Name, static r => r.Route))
            {
                _indexes[(listener, host.Key)] = new PathIndex(
                    from route in host.OrderBy(static r => GatewayInput.Created(r.Object), StringComparer.Ordinal)
                    let created = GatewayInput.Created(route.Object)
                    from rule in route.Rules
                    from match in rule.Rule.Matches
                    select new PathRule(match.Pattern is null ? match.Path.TrimEnd('/') : null, match.Rank, created, match.Matches!,
                        [.. rule.Targets.Select(t => BackendOf(t, route.Object.Kind == "GRPCRoute") with
                        {
                            Rule = rule.Rule, Match = match,
                            Scope = new GuardedRoute(host.Key, match.Pattern is null ? match.Path : "", match.IsExact ? "Exact" : "Prefix",
                                t.Service is null ? [] : guards(host.Key, t.Service)),
                        })])
                    { Namespace = route.Object.Namespace });
            }
        }
    }

    public GatewayPlan Plan { get; }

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

    private IngressBackend BackendOf(RouteTarget target, bool isGrpc)
    {
        // The route's status has the reason. It names objects, which are not the client's business.
        int code = isGrpc ? StatusCodes.Status503ServiceUnavailable : StatusCodes.Status500InternalServerError; // 503 is UNAVAILABLE
        IngressBackend found = new("this route is not served: its status says why", []) { Code = code };
        if (target is { Fault: null, Service: { } service } && !_services.TryGetValue((service.Key, target.Port), out found!))
        {
            JsonElement reference = JsonElement.Parse($$$"""{"name":"{{{service.Name}}}","port":{"number":{{{target.Port}}}}}""");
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
