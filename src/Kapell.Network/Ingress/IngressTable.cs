using System.Text.Json;
using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.Network.Ingress;

/// <summary>
/// The routing table of all Ingresses of one class: it matches the host first, then the longest path. Immutable, and rebuilt after each
/// change.
/// </summary>
internal sealed class IngressTable
{
    private static readonly TimeSpan MatchTimeout = TimeSpan.FromMilliseconds(250);
    private readonly Dictionary<string, List<Rule>> _hosts = new(StringComparer.OrdinalIgnoreCase);
    private readonly List<(KubeObject Ingress, string Message)> _unserved = [];
    private readonly HashSet<(KubeObject Ingress, string Message)> _closed = [];
    private readonly HashSet<(KubeObject Ingress, string Message)> _ignored = [];
    private readonly Dictionary<ObjectKey, List<GuardedRoute>> _guarded = []; // by backend service
    private readonly Rule? _default;

    /// <param name="ingresses">The Ingresses, oldest first. The oldest wins a conflict.</param>
    /// <param name="backend">Resolves a namespace and a service reference (port by number or name) to its endpoints.</param>
    /// <param name="service">Finds a Service, for its annotations.</param>
    /// <param name="secret">Finds a Secret, for basic authentication.</param>
    public IngressTable(
        IReadOnlyList<KubeObject> ingresses, Func<string, JsonElement, IngressBackend> backend, Func<ObjectKey, KubeObject?> service,
        Func<ObjectKey, KubeObject?> secret)
    {
        (KubeObject Ingress, IngressGuard? Guard)[] all = [.. ingresses.Select(i => (i, IngressGuard.Of(i, secret)))];

        // An Ingress closes a host only for its own namespace: it must not be able to close the routes of other tenants.
        var closers = all.Where(static i => i.Guard is { ClosesHost: true })
            .SelectMany(static i => i.Ingress.Spec.Items("rules").Select(r => (Host: r.Text("host"), Closer: i)))
            .ToLookup(static c => (c.Closer.Ingress.Namespace, c.Host), static c => c.Closer);
        foreach ((KubeObject ingress, IngressGuard? own) in all)
        {
            Rule RuleOf(string host, string path, string pathType, JsonElement reference)
            {
                ObjectKey target = new(ingress.Namespace, reference.Get("service").Text("name"));
                IngressGuard? ofService = service(target) is { } found ? IngressGuard.Of(found, secret) : null;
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
                return new Rule(path, pathType == "Exact", Backend(ingress, reference, backend) with
                {
                    Tuning = tuning, Pattern = tuning.HasPatterns && pathType != "Exact" ? Compile(ingress, path) : null,
                }, target, route);
            }

            if (ingress.Spec.Get("defaultBackend") is { ValueKind: JsonValueKind.Object } rest)
            {
                _default ??= RuleOf("", "/", "Prefix", rest);
            }

            foreach (JsonElement rule in ingress.Spec.Items("rules"))
            {
                string host = rule.Text("host");
                if (!_hosts.TryGetValue(host, out List<Rule>? rules))
                {
                    _hosts.Add(host, rules = []);
                }

                foreach (JsonElement path in rule.Get("http").Items("paths"))
                {
                    string text = path.Text("path") is { Length: > 0 } given ? given : "/";
                    rules.Add(RuleOf(host, text, path.Text("pathType"), path.Get("backend")));
                }
            }
        }

        foreach (List<Rule> rules in _hosts.Values)
        {
            // The sort must be stable, so that the oldest Ingress wins a path that several Ingresses define.
            Rule[] sorted = [.. rules.OrderByDescending(static r => r.Path.Length).ThenByDescending(static r => r.IsExact)];
            rules.Clear();
            rules.AddRange(sorted);
        }
    }

    /// <summary>The Ingresses with annotations that have no effect, each with a message.</summary>
    public IReadOnlyCollection<(KubeObject Ingress, string Message)> Ignored => _ignored;

    /// <summary>The Ingresses with a resource backend or an invalid pattern, each with an error message.</summary>
    public IReadOnlyList<(KubeObject Ingress, string Message)> Unserved => _unserved;

    /// <summary>The Ingresses with routes that are closed because a restriction cannot be enforced, each with the reason.</summary>
    public IReadOnlyCollection<(KubeObject Ingress, string Message)> Closed => _closed;

    /// <summary>Returns the backend of the matching rule, else the default backend, else null.</summary>
    /// <param name="path">The decoded path without dot segments.</param>
    /// <param name="sent">The path as the backend gets it, if that differs.</param>
    public IngressBackend? Find(string host, string path, string? sent = null)
    {
        host = host.TrimEnd('.');
        int dot = host.IndexOf('.', StringComparison.Ordinal);
        string[] names = [host, dot < 0 ? "" : "*" + host[dot..], ""];
        Rule? rule = Match(names, path);
        if (rule is null || !_guarded.TryGetValue(rule.Service, out List<GuardedRoute>? routes))
        {
            return rule?.Backend;
        }

        // A guard of the same service also applies if its rule covers the request, unless the rule that matched is more specific.
        sent ??= path;
        string[] readings = [GuardedRoute.Normal(path), GuardedRoute.Normal(sent), GuardedRoute.Normal(sent, resolvesDots: false)];
        int Rank(GuardedRoute route) => Array.FindIndex(names, n => n.Equals(route.Host, StringComparison.OrdinalIgnoreCase));
        bool Overrides(GuardedRoute other, string normal) => rule.Route.Covers(normal)
            && (Rank(rule.Route) < Rank(other) || (Rank(rule.Route) == Rank(other) && rule.Route.Precedence > other.Precedence));
        IEnumerable<GuardedRoute> others = routes.Where(r => Rank(r) >= 0 && readings.Any(n => r.Covers(n) && !Overrides(r, n)));
        return rule.Backend with { Guards = [.. others.Prepend(rule.Route).SelectMany(static r => r.Guards).Distinct()] };
    }

    private Rule? Match(string[] hosts, string path) =>
        hosts.Select(host => _hosts.GetValueOrDefault(host)?.Find(r => r.Matches(path))).FirstOrDefault(static r => r is not null)
        ?? _default;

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

    private sealed record Rule(string Path, bool IsExact, IngressBackend Backend, ObjectKey Service, GuardedRoute Route)
    {
        /// <summary>Matches prefixes by whole path segments: <c>/foo</c> does not match <c>/foobar</c>.</summary>
        public bool Matches(string path)
        {
            if (Backend.Pattern is { } pattern)
            {
                return pattern.IsMatch(path);
            }

            if (IsExact || path.Length < Path.Length)
            {
                return path == Path || (!IsExact && path + "/" == Path);
            }

            return path.StartsWith(Path, StringComparison.Ordinal)
                && (path.Length == Path.Length || Path.EndsWith('/') || path[Path.Length] == '/');
        }
    }
}
