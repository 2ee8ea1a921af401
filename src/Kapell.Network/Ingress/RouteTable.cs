using System.Text.Json;
using Kapell.Machinery;
using Kapell.Network.Gateways;
using Microsoft.AspNetCore.Http;

namespace Kapell.Network.Ingress;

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
                    from route in host
                    let created = GatewayInput.Created(route.Object)
                    orderby created
                    from rule in route.Rules
                    from match in rule.Rule.Matches
                    select new PathRule(match.Pattern is null ? match.Path.TrimEnd('/') : null, match.Rank, created, match.Matches!,
                        [.. rule.Targets.Select(t => BackendOf(t) with
                        {
                            Rule = rule.Rule, Match = match,
                            Scope = new GuardedRoute(host.Key, match.Pattern is null ? match.Path : "", match.IsExact ? "Exact" : "Prefix",
                                t.Service is null ? [] : guards(host.Key, t.Service)),
                        })]));
            }
        }
    }

    public GatewayPlan Plan { get; }

    public bool PassesThrough(int port) => _passthrough.Contains(port);

    /// <summary>Returns the best rule that the routes of the listeners have for one hostname.</summary>
    /// <param name="request">Null for TLS passthrough.</param>
    public PathRule? Find(List<Listener> listeners, string hostname, string path, HttpRequest? request)
    {
        PathRule? best = null;
        foreach (Listener listener in listeners)
        {
            if (listener.IsPassthrough == request is null)
            {
                best = PathRule.Better(best, _indexes.GetValueOrDefault((listener, hostname))?.Find(path, request));
            }
        }

        return best;
    }

    private IngressBackend BackendOf(RouteTarget target)
    {
        // The route's status has the reason. It names objects, which are not the client's business.
        IngressBackend found = new("this route is not served: its status says why", []) { Code = StatusCodes.Status500InternalServerError };
        if (target is { Fault: null, Service: { } service } && !_services.TryGetValue((service.Key, target.Port), out found!))
        {
            found = _services[(service.Key, target.Port)] = _backend(service.Namespace,
                JsonElement.Parse($$$"""{"name":"{{{service.Name}}}","port":{"number":{{{target.Port}}}}}""")) with
            {
                Service =
                    service.Key
            };
        }

        return found with
        {
            Weight = target.Weight,
            Filters = target.Filters,
            Tls = target.Policy?.Tls,
            AppProtocol = target.IsGrpc ? found.Transport.IsTls ? "grpcs" : "grpc" : found.AppProtocol,
            Mirrors = [.. target.Mirrors.Select(m => (BackendOf(m.Target), m.Share))],
        };
    }
}
