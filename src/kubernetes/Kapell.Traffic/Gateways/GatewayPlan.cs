using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Traffic.Gateways;

/// <summary>
/// Decides which listeners and routes are served, and why the others are not. It depends only on objects, so all servers agree on it.
/// Immutable once built.
/// </summary>
internal sealed class GatewayPlan
{
    public const string Controller = "kapell.io/gateway";
    private readonly Dictionary<(int Port, string Hostname), List<Listener>> _listeners = [];
    private readonly Dictionary<int, bool> _isTls = [];
    private readonly HostOwners _owners = new();

    public GatewayPlan(GatewayInput input, IReadOnlyList<KubeObject> ingresses, GatewayPorts ports, Route.GuardCheck guards)
    {
        (Ports, Policies) = (ports, new BackendPolicies(input));
        (_isTls[ports.Http], _isTls[ports.Https]) = (false, true);
        Classes = input["GatewayClass"].Where(static c => c.Spec.Text("controllerName") == Controller)
            .ToDictionary(static c => c.Name, static c => ParametersFault(c.Spec));
        List<(string Created, Action Claim)> claims = [];
        foreach (KubeObject gateway in input["Gateway"].Where(g => Classes.ContainsKey(g.Spec.Text("gatewayClassName"))))
        {
            Fault? fault = Classes[gateway.Spec.Text("gatewayClassName")] ?? Fault.OfRefused(gateway) ?? FaultOf(gateway.Spec);
            Listener[] listeners = [.. gateway.Spec.Items("listeners").Select(l => new Listener(gateway, l, fault, input))];
            Gateways.Add(gateway.Key, (gateway, fault, listeners));
            claims.Add((GatewayInput.Created(gateway), () => Array.ForEach(listeners, Open)));
        }

        foreach (KubeObject o in GatewayInput.OldestFirst([.. input["HTTPRoute"], .. input["GRPCRoute"], .. input["TLSRoute"]]))
        {
            Route? route = null;
            foreach (JsonElement parent in o.Spec.Items("parentRefs"))
            {
                if (GatewayInput.Text(parent, "group", GatewayInput.Group) == GatewayInput.Group
                    && GatewayInput.Text(parent, "kind", "Gateway") == "Gateway"
                    && Gateways.TryGetValue(new(GatewayInput.Text(parent, "namespace", o.Namespace), parent.Text("name")), out var gateway))
                {
                    Route attaching = Routes[(o.Kind, o.Key)] = route ??= new Route(o, input, Policies, guards);
                    claims.Add((new[] { o, gateway.Object }.Select(GatewayInput.Created).Max(StringComparer.Ordinal)!,
                        () => Attach(attaching, parent, gateway.Listeners)));
                }
            }
        }

        // The sort is stable: within one second Ingresses come first, then Gateways, then routes.
        (KubeObject Ingress, string Host)[] hosts = Gateways.Count == 0 ? [] : [.. ingresses.SelectMany(HostsOf, static (i, h) => (i, h))];
        claims.InsertRange(0, hosts.Select(h => (GatewayInput.Created(h.Ingress), (Action)(() => Claim(h.Ingress, h.Host)))));
        foreach ((_, Action claim) in claims.OrderBy(static c => c.Created, StringComparer.Ordinal))
        {
            claim();
        }

        foreach ((KubeObject ingress, string host) in hosts)
        {
            if (Refusing(ingress.Namespace, Hostnames.Covering(host)) is { } claim)
            {
                RefusedHosts[(ingress, host)] = claim.Conflict(host).Message;
            }
        }
    }

    public GatewayPorts Ports { get; }

    /// <summary>This controller's GatewayClasses by name, each with the reason why it is refused, or null.</summary>
    public Dictionary<string, Fault?> Classes { get; }

    public Dictionary<ObjectKey, (KubeObject Object, Fault? Fault, Listener[] Listeners)> Gateways { get; } = [];

    public Dictionary<(string Kind, ObjectKey Key), Route> Routes { get; } = [];

    public BackendPolicies Policies { get; }

    /// <summary>The hosts of Ingresses that belong to another namespace's Gateway or route, each with the message.</summary>
    public Dictionary<(KubeObject Ingress, string Host), string> RefusedHosts { get; } = [];

    /// <summary>The listeners that serve.</summary>
    public IEnumerable<Listener> Listeners => _listeners.Values.SelectMany(static l => l).Where(static l => l.Broken is null);

    /// <summary>
    /// Returns the listeners with the most specific hostname for a host, among those of the host's owner. A broken listener counts, so that
    /// its requests do not reach a wider one.
    /// </summary>
    /// <param name="names">The result of <see cref="Hostnames.Covering"/>.</param>
    public List<Listener>? ListenersFor(int port, List<string> names)
    {
        if (_listeners.Count == 0)
        {
            return null;
        }

        HostOwners.Claim? claim = _owners.Of(names, port);
        foreach (string name in names)
        {
            if (_listeners.GetValueOrDefault((port, name))?.FindAll(l => claim?.IsOwner(l.Gateway.Namespace) != false) is [_, ..] found)
            {
                return found;
            }
        }

        return null;
    }

    /// <summary>True if Ingresses of a namespace may serve a host. Each listener that serves the host must allow the namespace.</summary>
    /// <param name="names">The result of <see cref="Hostnames.Covering"/>.</param>
    public bool Admits(string space, List<string> names) => Gateways.Count == 0 || Refusing(space, names) is null;

    /// <summary>True if routes of a namespace may serve a host that they match only by a wider hostname.</summary>
    public bool AllowsRoutes(string space, List<string> names, int port) => _owners.Of(names, port)?.AllowsRoutes(space) != false;

    private static IEnumerable<string> HostsOf(KubeObject ingress) => ingress.Spec.Items("rules").Select(static r => r.Text("host"))
        .Concat(ingress.Spec.Items("tls").SelectMany(static t => t.Items("hosts")).Select(static h => h.ToString()))
        .Concat(ingress.Spec.Has("defaultBackend") ? [""] : []);

    private static Fault? ParametersFault(JsonElement holder) =>
        holder.Has("parametersRef") ? new("InvalidParameters", "this controller takes no parameters: remove parametersRef") : null;

    private static Fault? FaultOf(JsonElement gateway) => ParametersFault(gateway.Get("infrastructure"))
        ?? (gateway.Items("addresses").Any(static a => a.Has("value") || GatewayInput.Text(a, "type", "IPAddress") != "IPAddress")
            ? new("UnsupportedAddress", "a Gateway has the addresses of the servers: remove spec.addresses")
            : gateway.Get("tls").Has("backend") ? Fault.Unsupported("the field tls.backend")
            : gateway.Get("allowedListeners", "namespaces").Text("from") is not ("" or "None") ? Fault.Unsupported("allowedListeners")
            : Fault.OfFields(gateway, "gatewayClassName", "listeners", "addresses", "infrastructure", "tls", "allowedListeners"));

    private void Claim(KubeObject ingress, string host)
    {
        // An Ingress that is refused on one port must not hold the other.
        if (host.Length > 0 || Admits(ingress.Namespace, [""]))
        {
            _owners.Take(host, Ports.Http, ingress, null);
            _owners.Take(host, Ports.Https, ingress, null);
        }
    }

    /// <summary>Returns the claim that keeps a namespace's Ingresses from a host; else null. Ingresses share with each other.</summary>
    private HostOwners.Claim? Refusing(string space, List<string> names)
    {
        foreach (int port in _isTls.Keys)
        {
            if (_owners.Of(names, port) is { } claim && !claim.IsOwner(space) && (!claim.IsOfPort || Ports.IsOfIngresses(port))
                && claim.Listeners.Concat(ListenersFor(port, names) ?? [])
                    .Any(l => (l.Hostname.Length > 0 || claim.HasGateway) && !l.Allows(space)))
            {
                return claim;
            }
        }

        return null;
    }

    private void Open(Listener listener)
    {
        (int port, string hostname) = (listener.Port, listener.Hostname);
        List<Listener> peers = _listeners.GetValueOrDefault((port, hostname)) ?? [];
        Fault? conflict = Ports.WhyUnavailable(port, listener.Gateway) is { } why ? new("PortUnavailable", why + ": use another one")
            : _isTls.GetValueOrDefault(port, listener.IsTls) != listener.IsTls
                || peers.Any(p => p.Protocol != listener.Protocol
                    && (hostname.Length > 0 || p.Gateway.Namespace == listener.Gateway.Namespace))
            ? new("ProtocolConflict", $"Ingresses or an older listener use port {port} with another protocol")
            : hostname.Length > 0 ? _owners.Take(hostname, port, listener.Gateway, listener) : null;
        listener.Refusal ??= conflict;
        if (conflict is null && listener.Kinds.Count + (listener.Broken is null ? 1 : 0) > 0)
        {
            _isTls[port] = listener.IsTls;
            peers.Add(listener);
            _listeners[(port, hostname)] = peers;
        }
    }

    private void Attach(Route route, JsonElement parent, Listener[] listeners)
    {
        KubeObject o = route.Object;
        Listener[] named = [.. listeners.Where(l => GatewayInput.Text(parent, "sectionName", l.Name) == l.Name
            && parent.Long("port", l.Port) == l.Port)];
        Listener[] allowing = [.. named.Where(l => l.Kinds.Contains(o.Kind) && l.Allows(o.Namespace))];
        Fault? conflict = null;
        List<Listener> attached = [];
        foreach (Listener listener in allowing)
        {
            List<string> hostnames = [];
            foreach (string hostname in o.Spec.Items("hostnames").Select(static h => h.ToString()).DefaultIfEmpty("")
                .Select(h => Hostnames.Intersect(listener.Hostname, h)).OfType<string>().Distinct())
            {
                Fault? fault = listener.Broken is null ? _owners.Take(hostname, listener.Port, o, listener) : null;
                conflict ??= fault;
                hostnames.AddRange(fault is null ? [hostname] : []);
            }

            // A route's references to one Gateway are attached one after the other, so a repetition is the last entry.
            attached.AddRange(hostnames.Count > 0 ? [listener] : []);
            if (hostnames.Count > 0 && listener.Routes.LastOrDefault().Route != route)
            {
                listener.Routes.Add((route, hostnames));
            }
        }

        Fault? unsupported = route.Rules.Select(static (r, i) => r.Rule.Fault is { } f
            ? f with { Message = $"Dropped Rule {i + 1}, whose requests fail: {f.Message}" } : null)
            .FirstOrDefault(static f => f is not null);
        Fault? refusal = named.Length == 0 ? new("NoMatchingParent", "the Gateway has no listener with this sectionName and port")
            : allowing.Length == 0 ? new("NotAllowedByListeners", $"no listener allows {o.Kind}s of namespace {o.Namespace}")
            : attached.All(static l => l.Refusal is not null) ? conflict
                ?? attached.Select(static l => l.Refusal! with { Message = $"listener {l.Name}: {l.Refusal.Message}" }).FirstOrDefault()
                ?? new("NoMatchingListenerHostname", "no listener's hostname matches one of the route's")
            : route.Rules.All(static r => r.Rule.Fault is not null) ? unsupported : null;
        attached.ForEach(l => l.Accepted.UnionWith(refusal is null ? [route] : []));
        Condition[] conditions = [Condition.Of("Accepted", refusal), Condition.Of("ResolvedRefs", route.Unresolved)];
        route.Parents.Add((parent, refusal is null && (unsupported ?? conflict) is { } part
            ? [.. conditions, new("PartiallyInvalid", true, part.Reason, part.Message)] : conditions));
    }
}
