using System.Text.Json;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Patterns;
using Kapell.Traffic.Steps;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Ingress;

/// <summary>
/// The routing table of all Ingresses and Gateway API routes: it matches the host first, then the longest path. It is rebuilt after
/// each change, except one of endpoints.
/// </summary>
internal sealed class IngressTable
{
    private static readonly IngressBackend Misdirected =
        new("this host needs a connection of its own", []) { Code = StatusCodes.Status421MisdirectedRequest };

    private readonly Dictionary<string, PathIndex> _hosts;
    private readonly IngressRules _rules;

    /// <param name="ingresses">The Ingresses, oldest first. The oldest wins a conflict.</param>
    /// <param name="backend">Resolves a namespace and a service reference (port by number or name) to its endpoints.</param>
    /// <param name="sources">Finds what annotations refer to.</param>
    /// <param name="plan">The Gateways and their routes.</param>
    public IngressTable(IReadOnlyList<KubeObject> ingresses, Func<string, JsonElement, IngressBackend> backend, AnnotationSources sources,
        GatewayPlan? plan = null)
    {
        _rules = new IngressRules(ingresses, backend, sources, plan);
        ILookup<string, PathRule> byHost = _rules.Rules.ToLookup(static r => r.Host.ToLowerInvariant(), static r => r.Rule);
        _hosts = byHost.ToDictionary(static g => g.Key, static g => new PathIndex(g), StringComparer.Ordinal);
        foreach ((string alias, string first) in _rules.Aliases.Where(a => _hosts.ContainsKey(a.Value)))
        {
            _hosts[alias] = _hosts[first];
        }

        Routes = plan is null ? null : new RouteTable(plan, backend, _rules.GuardsOf);
        HasPatterns = Routes?.HasPatterns == true
            || _rules.Rules.Select(static r => r.Rule).Concat(_rules.Defaults).Any(static r => r.Backends[0].HasPattern);
    }

    /// <summary>The rules of the Gateway API's routes.</summary>
    public RouteTable? Routes { get; }

    /// <summary>Differs between a table and its successor: see <see cref="PathRule.Next"/>.</summary>
    public ulong Edition { get; init; }

    /// <summary>The Ingresses with annotations that have no effect, each with a message.</summary>
    public IReadOnlyCollection<(KubeObject Ingress, string Message)> Ignored => _rules.Ignored;

    /// <summary>The Ingresses with a resource backend, an invalid pattern or an idle canary, each with an error message.</summary>
    public IReadOnlyCollection<(KubeObject Ingress, string Message)> Unserved => _rules.Unserved;

    /// <summary>The Ingresses with routes that are closed because a restriction cannot be enforced, each with the reason.</summary>
    public IReadOnlyCollection<(KubeObject Ingress, string Message)> Closed => _rules.Closed;

    /// <summary>The Ingresses with a rule that loses every request to an equal, older one, each with a message.</summary>
    public IReadOnlyCollection<(KubeObject Ingress, string Message)> Shadowed => _rules.Shadowed;

    /// <summary>The warnings for the authors of the Ingresses, which <c>kapell check</c> prints too.</summary>
    public IReadOnlyList<(KubeObject Ingress, string Reason, string Message)> Events =>
    [
        .. Ignored.Select(static i => (i.Ingress, "AnnotationIgnored", i.Message)),
        .. Unserved.Select(static u => (u.Ingress, "BackendNotServed", u.Message)),
        .. Closed.Select(static c => (c.Ingress, "RouteNotServed", "requests get 503: " + c.Message)),
    ];

    /// <summary>True if some rule has a regular expression, so that a request needs a <see cref="MatchTime"/>.</summary>
    public bool HasPatterns { get; }

    /// <summary>See <see cref="ProxyHops.Cluster"/>.</summary>
    public string Cluster { get; init; } = "";

    /// <summary>Returns the backend of the Ingresses' matching rule, else the default backend, else null.</summary>
    /// <param name="path">The decoded path without dot segments.</param>
    /// <param name="sent">The path as the backend gets it, if that differs.</param>
    public IngressBackend? Find(string host, string path, string? sent = null)
    {
        List<string> names = Hostnames.Covering(host);
        return Match(names, path, hasIngresses: true, null, null) is { } backend ? Guarded(backend, names, path, sent ?? path) : null;
    }

    /// <summary>Returns the backend of the Ingress or route that matches a request on its port, else null.</summary>
    public IngressBackend? Find(HttpContext context, SentTarget sent)
    {
        (HttpRequest request, int port) = (context.Request, context.Connection.LocalPort);
        List<string> names = Hostnames.Covering(request.Host.Host);
        List<Listener>? listeners = Routes?.Plan.ListenersFor(port, names);

        // A client may reuse a connection for each host of its certificate, but another listener has its own TLS settings.
        if (listeners is [{ IsTls: true } listener, ..] && (listener.IsPassthrough ? FindPassthrough(port, names[0]) is not null
            : (context.Features.Get<ITlsHandshakeFeature>()?.HostName is { Length: > 0 } greeted && greeted != names[0]
                && Routes!.Plan.ListenersFor(port, Hostnames.Covering(greeted))?[0] != listener)))
        {
            return Misdirected;
        }

        string path = request.Path.Value ?? "/";
        IngressBackend? backend = Match(names, path, IsOfIngresses(port), listeners, request);
        if (backend is null || (backend.HasPattern && !MatchTime.Allows(request, backend.Owner!.Namespace)))
        {
            return null;
        }

        string? rewritten = backend.Filters?.ChangesPath == true ? backend.TargetOf(request, sent).Path : null;
        IngressBackend main = Guarded(backend, names, path, sent.Path, rewritten);
        if (main.Canary?.Takes(request, main, Edition) != true)
        {
            return main;
        }

        IngressBackend canary = main.Canary.Backend;
        IReadOnlyList<IngressGuard> more =
            canary.Service == main.Service ? canary.Scope!.Guards : Guarded(canary, names, path, sent.Path).Guards;
        return canary with { Guards = [.. main.Guards.Union(more)] };
    }

    /// <summary>True if some TLS connections to a port go to a backend unread.</summary>
    public bool PassesThrough(int port) => Routes?.PassesThrough(port) == true || (_rules.Passthrough.Count > 0 && IsOfIngresses(port));

    /// <returns>A TLSRoute's backend, without endpoints if no route matches. Null if the ingress terminates TLS.</returns>
    public IngressBackend? FindPassthrough(int port, string host)
    {
        List<string> names = Hostnames.Covering(host);
        if (Routes?.Plan.ListenersFor(port, names) is not [{ IsPassthrough: true }, ..] listeners)
        {
            return IsOfIngresses(port) ? _rules.Passthrough.GetValueOrDefault(names[0]) : null;
        }

        IngressBackend? backend = Match(names, "/", hasIngresses: false, listeners, null);
        return backend is null && port == Routes.Plan.Ports.Https && names.Any(_hosts.ContainsKey) ? null : backend ?? new("", []);
    }

    private bool IsOfIngresses(int port) => Routes?.Plan.Ports.IsOfIngresses(port) != false;

    private IngressBackend? Match(List<string> names, string path, bool hasIngresses, List<Listener>? listeners, HttpRequest? request)
    {
        bool Admits(string space) => Routes?.Plan.Admits(space, names) != false;
        bool AllowsRoutes(string space) => Routes!.Plan.AllowsRoutes(space, names, listeners![0].Port);
        for (int i = 0; i < names.Count; i++)
        {
            // The wildcard of an Ingress stands for one label only. The plan has checked a rule's own hostname, but not those below it.
            PathRule? rule = PathRule.Better(
                hasIngresses && (i < 2 || i == names.Count - 1)
                    ? _hosts.GetValueOrDefault(names[i])?.Find(path, request, i == 0 ? null : Admits) : null,
                listeners is null ? null : Routes!.Find(listeners, names[i], path, request, i == 0 ? null : AllowsRoutes));
            if (rule is not null)
            {
                return rule.Next(Edition);
            }
        }

        return hasIngresses ? _rules.Defaults.Find(d => Admits(d.Namespace))?.Backends[0] : null;
    }

    /// <summary>Adds the guards of the rule, and of the same Service's other rules that cover the request.</summary>
    /// <param name="rewritten">The path that a route's filter gives to the backend, if any.</param>
    private IngressBackend Guarded(IngressBackend backend, List<string> names, string path, string sent, string? rewritten = null)
    {
        GuardedRoute own = backend.Scope!;
        if (!_rules.Guarded.TryGetValue(backend.Service, out List<GuardedRoute>? routes))
        {
            return own.Guards.Count == 0 ? backend : backend with { Guards = own.Guards };
        }

        names = _rules.Aliases.TryGetValue(names[0], out string? first) ? [first, .. names[1..]] : names;
        string[] readings = [GuardedRoute.Normal(path), GuardedRoute.Normal(sent), GuardedRoute.Normal(sent, resolvesDots: false),
            GuardedRoute.Normal(rewritten ?? path)];
        int Rank(GuardedRoute route) => names.FindIndex(n => n.Equals(route.Host, StringComparison.OrdinalIgnoreCase));
        bool OwnCovers(string normal) => backend is { Tuning.Dialect: Dialect.Nginx, Pattern: { } pattern }
            ? pattern.IsMatch(normal) || pattern.IsMatch(normal + "/") : own.Covers(normal);
        bool Overrides(GuardedRoute other, string normal) => OwnCovers(normal)
            && (Rank(own) < Rank(other) || (Rank(own) == Rank(other) && own.Precedence > other.Precedence));

        // A route has no annotations of its own, so being more specific does not lift an Ingress's guard.
        IEnumerable<GuardedRoute> others = routes.Where(r => (Rank(r) is 0 or 1 || r.Host.Length == 0)
            && readings.Any(n => r.Covers(n) && (backend.Rule is not null || !Overrides(r, n))));

        // A site may have one Ingress for each of Traefik's entry points. The one for HTTPS does not make the other redirect.
        IEnumerable<IngressGuard> inherited = others.SelectMany(static r => r.Guards).Except(own.Guards)
            .Where(g => g.KeepsOut || !backend.Tuning.IsPlainOnly).Select(static g => g.Restrictions);
        return backend with { Guards = [.. own.Guards, .. inherited] };
    }
}
