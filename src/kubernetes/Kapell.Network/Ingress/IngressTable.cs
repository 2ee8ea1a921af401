using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Machinery;
using Kapell.Network.Gateways;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http;

namespace Kapell.Network.Ingress;

/// <summary>
/// The routing table of all Ingresses and Gateway API routes: it matches the host first, then the longest path. Immutable, and rebuilt
/// after each change.
/// </summary>
internal sealed class IngressTable
{
    private static readonly TimeSpan MatchTimeout = TimeSpan.FromMilliseconds(250);
    private static readonly IngressBackend Misdirected =
        new("this host needs a connection of its own", []) { Code = StatusCodes.Status421MisdirectedRequest };

    private readonly Dictionary<string, PathIndex> _hosts;
    private readonly List<(KubeObject Ingress, string Message)> _unserved = [];
    private readonly HashSet<(KubeObject Ingress, string Message)> _closed = [];
    private readonly HashSet<(KubeObject Ingress, string Message)> _ignored = [];
    private readonly Dictionary<ObjectKey, List<GuardedRoute>> _guarded = []; // by backend service
    private readonly List<PathRule> _defaults = [];
    private readonly HashSet<string> _hostsWithPatterns;

    /// <param name="ingresses">The Ingresses, oldest first. The oldest wins a conflict.</param>
    /// <param name="backend">Resolves a namespace and a service reference (port by number or name) to its endpoints.</param>
    /// <param name="service">Finds a Service, for its annotations.</param>
    /// <param name="secret">Finds a Secret, for basic authentication.</param>
    /// <param name="plan">The Gateways and their routes.</param>
    public IngressTable(
        IReadOnlyList<KubeObject> ingresses, Func<string, JsonElement, IngressBackend> backend, Func<ObjectKey, KubeObject?> service,
        Func<ObjectKey, KubeObject?> secret, GatewayPlan? plan = null)
    {
        List<(string Host, PathRule Rule)> rules = [];
        (KubeObject Ingress, IngressGuard? Guard)[] all = [.. ingresses.Select(i => (i, IngressGuard.Of(i, secret)))];

        // All rules share a Service's guard: a second check of its password would find the header removed by the first.
        Dictionary<KubeObject, IngressGuard?> ofServices = [];
        IngressGuard? OfService(KubeObject o) =>
            ofServices.TryGetValue(o, out IngressGuard? known) ? known : ofServices[o] = IngressGuard.Of(o, secret);

        // An Ingress closes a host only for its own namespace: it must not be able to close the routes of other tenants.
        var closers = all.Where(static i => i.Guard is { ClosesHost: true })
            .SelectMany(static i => i.Ingress.Spec.Items("rules").Select(r => (Host: r.Text("host"), Closer: i)))
            .ToLookup(static c => (c.Closer.Ingress.Namespace, c.Host), static c => c.Closer);
        foreach ((KubeObject ingress, IngressGuard? own) in all)
        {
            PathRule RuleOf(string host, string path, string pathType, JsonElement reference)
            {
                ObjectKey target = new(ingress.Namespace, reference.Get("service").Text("name"));
                IngressGuard? ofService = service(target) is { } found ? OfService(found) : null;
                List<IngressGuard> guards = [.. new[] { own, ofService }.OfType<IngressGuard>()];
                _closed.UnionWith(guards.SelectMany(static g => g.Faults).Select(fault => (ingress, fault)));
                foreach ((KubeObject other, IngressGuard? guard) in closers[(ingress.Namespace, host)].Where(c => c.Guard != own))
                {
                    guards.Add(guard!);
                    _closed.Add((ingress, $"ingress {other.Name} restricts all of the host \"{host}\" in a way that is not enforced"));
                }

                GuardedRoute route = new(host, path, pathType, guards);
                if (guards.Count > 0)
                {
                    (_guarded.GetValueOrDefault(target) ?? (_guarded[target] = [])).Add(route);
                }

                IngressTuning tuning = new(ingress, service(target));
                _ignored.UnionWith(tuning.Ignored.Select(message => (ingress, message)));
                bool isExact = pathType == "Exact";
                Regex? pattern = tuning.HasPatterns && !isExact ? Compile(ingress, path) : null;
                return new PathRule(pattern is null ? path.TrimEnd('/') : null, (path.Length, isExact ? 1 : 0),
                    GatewayInput.Created(ingress),
                    (asked, _) => pattern?.IsMatch(asked) ?? Matches(path, isExact, asked),
                    [Backend(ingress, reference, backend) with { Tuning = tuning, Pattern = pattern, Service = target, Scope = route }])
                { Namespace = ingress.Namespace };
            }

            // The rules of a refused host are built too, because their guards also apply to routes.
            IEnumerable<PathRule> Served(string host, PathRule rule) =>
                plan?.RefusedHosts.ContainsKey((ingress, host)) == true ? [] : [rule];
            if (ingress.Spec.Get("defaultBackend") is { ValueKind: JsonValueKind.Object } rest)
            {
                _defaults.AddRange(Served("", RuleOf("", "/", "Prefix", rest)));
            }

            foreach (JsonElement rule in ingress.Spec.Items("rules"))
            {
                string host = rule.Text("host");
                foreach (JsonElement path in rule.Get("http").Items("paths"))
                {
                    string text = path.Text("path") is { Length: > 0 } given ? given : "/";
                    rules.AddRange(Served(host, RuleOf(host, text, path.Text("pathType"), path.Get("backend"))).Select(r => (host, r)));
                }
            }
        }

        _hosts = rules.GroupBy(static r => r.Host.ToLowerInvariant(), static r => r.Rule)
            .ToDictionary(static g => g.Key, static g => new PathIndex(g), StringComparer.Ordinal);
        _hostsWithPatterns = [.. _hosts.Where(static h => h.Value.HasPatterns).Select(static h => h.Key)];
        IReadOnlyList<IngressGuard> GuardsOf(string host, KubeObject target) =>
            [.. closers[(target.Namespace, host)].Select(static c => c.Guard).Append(OfService(target)).OfType<IngressGuard>()];
        Routes = plan is null ? null : new RouteTable(plan, backend, GuardsOf);
    }

    /// <summary>The rules of the Gateway API's routes.</summary>
    public RouteTable? Routes { get; }

    /// <summary>Differs between a table and its successor: see <see cref="PathRule.Next"/>.</summary>
    public ulong Edition { get; init; }

    /// <summary>The Ingresses with annotations that have no effect, each with a message.</summary>
    public IReadOnlyCollection<(KubeObject Ingress, string Message)> Ignored => _ignored;

    /// <summary>The Ingresses with a resource backend or an invalid pattern, each with an error message.</summary>
    public IReadOnlyList<(KubeObject Ingress, string Message)> Unserved => _unserved;

    /// <summary>The Ingresses with routes that are closed because a restriction cannot be enforced, each with the reason.</summary>
    public IReadOnlyCollection<(KubeObject Ingress, string Message)> Closed => _closed;

    /// <summary>True if finding the request's backend may take long, because an Ingress's regular expressions can backtrack.</summary>
    public bool HasPatterns(HttpRequest request) =>
        _hostsWithPatterns.Count > 0 && _hostsWithPatterns.Overlaps(Hostnames.Covering(request.Host.Host));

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
        bool hasIngresses = Routes?.Plan.Ports.IsOfIngresses(port) != false;
        IngressBackend? backend = Match(names, path, hasIngresses, listeners, request);
        return backend is null ? null
            : Guarded(backend, names, path, sent.Path, backend.Filters?.ChangesPath == true ? backend.TargetOf(request, sent).Path : null);
    }

    /// <returns>A TLSRoute's backend, without endpoints if no route matches. Null if the ingress terminates TLS.</returns>
    public IngressBackend? FindPassthrough(int port, string host)
    {
        List<string> names = Hostnames.Covering(host);
        if (Routes?.Plan.ListenersFor(port, names) is not [{ IsPassthrough: true }, ..] listeners)
        {
            return null;
        }

        IngressBackend? backend = Match(names, "/", hasIngresses: false, listeners, null);
        return backend is null && port == Routes.Plan.Ports.Https && names.Any(_hosts.ContainsKey) ? null : backend ?? new("", []);
    }

    /// <summary>Matches prefixes by whole path segments: <c>/foo</c> does not match <c>/foobar</c>.</summary>
    private static bool Matches(string rule, bool isExact, string path) => isExact || path.Length < rule.Length
        ? path == rule || (!isExact && path + "/" == rule)
        : path.StartsWith(rule, StringComparison.Ordinal) && (path.Length == rule.Length || rule.EndsWith('/') || path[rule.Length] == '/');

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

        return hasIngresses ? _defaults.Find(d => Admits(d.Namespace))?.Backends[0] : null;
    }

    /// <summary>Adds the guards of the rule, and of the same Service's other rules that cover the request.</summary>
    /// <param name="rewritten">The path that a route's filter gives to the backend, if any.</param>
    private IngressBackend Guarded(IngressBackend backend, List<string> names, string path, string sent, string? rewritten = null)
    {
        GuardedRoute own = backend.Scope!;
        if (!_guarded.TryGetValue(backend.Service, out List<GuardedRoute>? routes))
        {
            return own.Guards.Count == 0 ? backend : backend with { Guards = own.Guards };
        }

        string[] readings = [GuardedRoute.Normal(path), GuardedRoute.Normal(sent), GuardedRoute.Normal(sent, resolvesDots: false),
            GuardedRoute.Normal(rewritten ?? path)];
        int Rank(GuardedRoute route) => names.FindIndex(n => n.Equals(route.Host, StringComparison.OrdinalIgnoreCase));
        bool Overrides(GuardedRoute other, string normal) => own.Covers(normal)
            && (Rank(own) < Rank(other) || (Rank(own) == Rank(other) && own.Precedence > other.Precedence));

        // A route has no annotations of its own, so being more specific does not lift an Ingress's guard.
        IEnumerable<GuardedRoute> others = routes.Where(r => (Rank(r) is 0 or 1 || r.Host.Length == 0)
            && readings.Any(n => r.Covers(n) && (backend.Rule is not null || !Overrides(r, n))));
        return backend with { Guards = [.. others.Prepend(own).SelectMany(static r => r.Guards).Distinct()] };
    }

    // As in ingress-nginx, a pattern matches the start of the path and ignores letter case. A match that times out fails the request.
    private Regex? Compile(KubeObject ingress, string path)
    {
        try
        {
            return new Regex($"^(?:{path})", RegexOptions.IgnoreCase | RegexOptions.CultureInvariant, MatchTimeout);
        }
        catch (ArgumentException e)
        {
            _unserved.Add((ingress, $"the path {path} matches only itself, because it is no regular expression: {e.Message}"));
            return null;
        }
    }

    private IngressBackend Backend(KubeObject ingress, JsonElement reference, Func<string, JsonElement, IngressBackend> ofService)
    {
        if (reference.Has("service"))
        {
            return ofService(ingress.Namespace, reference.Get("service"));
        }

        JsonElement resource = reference.Get("resource");
        string message = $"the backend {resource.Text("kind")} {resource.Text("name")} is not served: this controller forwards to services "
            + $"only";
        _unserved.Add((ingress, message));
        return new IngressBackend($"ingress {ingress.Key}: {message}", []);
    }
}
