using System.Net;
using System.Text.Json;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Patterns;
using Kapell.Traffic.Steps;
using Microsoft.AspNetCore.Http;

namespace Kapell.Traffic.Ingress;

/// <summary>Builds the rules of all Ingresses for an <see cref="IngressTable"/>, and collects what their authors must be told.</summary>
internal sealed class IngressRules
{
    private static readonly IngressGuard HttpsOnly = new() { NeedsHttps = true };
    private readonly Func<string, JsonElement, IngressBackend> _backend;
    private readonly AnnotationSources _sources;
    private readonly GatewayPlan? _plan;
    private readonly ExternalNameGuard _externalNames;
    private readonly HashSet<(KubeObject Ingress, object Messages)> _reported = [];
    private readonly HashSet<ObjectKey> _keptOut = [];
    private readonly Dictionary<(string Namespace, string Host), string> _firstAliases = [];
    private readonly Dictionary<(string Namespace, string Host), Site> _sites;
    private readonly Dictionary<(string Namespace, string Host, string Path, string Type), Entry> _canaries = [];
    private readonly HashSet<string> _namedHosts, _tlsHosts;
    private readonly HashSet<(string Host, string Path)> _paths;
    private readonly HashSet<(string, string, string, string)> _usedCanaries = [];
    private readonly Dictionary<(string Host, string Path, string Type, bool IsPattern, (int, int) Rank), Entry> _winners = [];

    /// <param name="ingresses">The Ingresses, oldest first.</param>
    /// <param name="backend">Resolves a namespace and a service reference to its endpoints.</param>
    /// <param name="sources">Finds what annotations refer to.</param>
    /// <param name="plan">Says which hosts belong to Gateways.</param>
    public IngressRules(IReadOnlyList<KubeObject> ingresses, Func<string, JsonElement, IngressBackend> backend, AnnotationSources sources,
        GatewayPlan? plan)
    {
        (_backend, _sources, _plan) = (backend, sources, plan);
        IngressAnnotations[] all = [.. ingresses.Select(ingress => IngressAnnotations.OfIngress(ingress, sources))];
        IngressAnnotations[] mains = [.. all.Where(static a => a.Canary is null)];
        _namedHosts = [.. all.SelectMany(HostsOf)];
        Entry[] entries = [.. mains.SelectMany(EntriesOf)];
        _paths = [.. entries.Select(static e => (e.Host, e.Path))];
        _tlsHosts = [.. ingresses.SelectMany(static i => i.Spec.Items("tls")).SelectMany(static tls => tls.Items("hosts"))
            .Select(static host => host.ToString())];
        ILookup<(string, string), Entry> bySite = entries.ToLookup(static e => (e.Owner.Namespace, e.Host));
        _sites = mains.SelectMany(HostsOf, static (a, host) => (Key: (a.Owner.Namespace, host), Ingress: a))
            .GroupBy(static s => s.Key, static s => s.Ingress)
            .ToDictionary(static g => g.Key, g => new Site(g.Key.host, [.. g], [.. bySite[g.Key]]));
        _externalNames = new(sources, all.Where(static a => a.Guard.KeepsOut).SelectMany(EntriesOf).Select(e => e.Service).ToHashSet());
        foreach (IngressAnnotations ingress in all)
        {
            Ignored.UnionWith(ingress.Warnings.Select(message => (ingress.Owner, message)));
        }

        foreach (Entry canary in all.Except(mains).SelectMany(EntriesOf))
        {
            if (!_canaries.TryAdd(canary.Key, canary))
            {
                Unserved.Add((canary.Owner, $"the canary for {canary.Host}{canary.Path} gets no requests: an older canary has this rule"));
            }
        }

        foreach (Entry entry in entries)
        {
            Add(entry);
        }

        foreach (Entry canary in _canaries.Values.Where(c => !_usedCanaries.Contains(c.Key)))
        {
            Unserved.Add((canary.Owner, $"the canary for {canary.Host}{canary.Path} gets no requests: no other Ingress of this namespace "
                + "has a rule with the same host, path and pathType"));
        }

        foreach (IngressAnnotations ingress in mains.Where(static a => a.Dialect == Dialect.Nginx))
        {
            AddHostFeatures(ingress);
        }

        ILookup<string, PathRule> byHost = Rules.ToLookup(static r => r.Host, static r => r.Rule);
        foreach (IngressAnnotations ingress in mains.Where(static a => a.Tuning.PassesTls))
        {
            foreach (string host in HostsOf(ingress).Where(host => !IsRefused(ingress.Owner, host)))
            {
                AddPassthrough(ingress.Owner, host, byHost[host]);
            }
        }
    }

    public List<(string Host, PathRule Rule)> Rules { get; } = [];

    /// <summary>A site's rules are built only for its first alias. This maps each further alias to that one.</summary>
    public Dictionary<string, string> Aliases { get; } = [];

    public List<PathRule> Defaults { get; } = [];

    /// <summary>The rules that restrict access, by their Service.</summary>
    public Dictionary<ObjectKey, List<GuardedRoute>> Guarded { get; } = [];

    /// <summary>The backends that get a host's TLS connections unread.</summary>
    public Dictionary<string, IngressBackend> Passthrough { get; } = [];

    public HashSet<(KubeObject Ingress, string Message)> Ignored { get; } = [];

    public HashSet<(KubeObject Ingress, string Message)> Unserved { get; } = [];

    public HashSet<(KubeObject Ingress, string Message)> Closed { get; } = [];

    public HashSet<(KubeObject Ingress, string Message)> Shadowed { get; } = [];

    /// <summary>Returns the guards of a Gateway API route to a Service.</summary>
    public IReadOnlyList<IngressGuard> GuardsOf(string host, KubeObject service) =>
        [.. SiteOf(service.Namespace, host).Closers.Append(OfService(service)).Select(static a => a.Guard).Where(static g => !g.IsEmpty)];

    private static IEnumerable<string> HostsOf(IngressAnnotations ingress) =>
        ingress.Owner.Spec.Items("rules").Select(static rule => rule.Text("host")).Distinct();

    private static IEnumerable<Entry> EntriesOf(IngressAnnotations ingress)
    {
        foreach (JsonElement rule in ingress.Owner.Spec.Items("rules"))
        {
            foreach (JsonElement path in rule.Get("http").Items("paths"))
            {
                string text = path.Text("path") is { Length: > 0 } given ? given : "/";
                yield return new Entry(ingress, rule.Text("host"), text, path.Text("pathType"), path.Get("backend"));
            }
        }

        if (ingress.Owner.Spec.Get("defaultBackend") is { ValueKind: JsonValueKind.Object } rest)
        {
            // ingress-nginx gives the default backend of an Ingress with rules only the requests for that Ingress's hosts.
            foreach (string host in ingress.Dialect == Dialect.Nginx ? HostsOf(ingress).DefaultIfEmpty("") : [""])
            {
                yield return new Entry(ingress, host, "/", "Prefix", rest) { IsDefault = true };
            }
        }
    }

    private bool NeedsRedirect(Entry entry, Site site, bool hasLogin)
    {
        IngressAnnotations ingress = entry.Ingress;
        if (ingress.AllowsHttp || ingress.Tuning.IsPlainOnly)
        {
            return false;
        }

        bool leadsAway = ingress.Guard.Steps.Exists(static s => s is Redirect) || IngressTuning.IsUrl(TuningOf(entry).RewriteTarget ?? "");
        bool isUsual = ingress.Dialect == Dialect.Nginx && site.HasTlsSection && !leadsAway;
        bool redirectsItself = ingress.Guard.Steps.Find(static s => s.IsLogin || s is HttpsRedirect) is HttpsRedirect;
        return isUsual || (hasLogin && HasCertificate(entry, site) && !redirectsItself);
    }

    private bool HasCertificate(Entry entry, Site site) =>
        _tlsHosts.Overlaps(Hostnames.Covering(entry.Host).Take(2)) || site.HasCertificate || entry.Ingress.NamesInTls(entry.Host);

    private Site SiteOf(string space, string host) => _sites.GetValueOrDefault((space, host)) ?? Site.Empty;

    private IngressAnnotations OfService(KubeObject service) => IngressAnnotations.OfService(service, _sources);

    private IngressGuard?[] GuardsOfService(Entry entry) =>
        _sources.Service(entry.Service) is { } service ? [OfService(service).Guard, _externalNames.For(service)] : [];

    /// <summary>Adds messages for an Ingress once, and not for each of its rules.</summary>
    private void Report(HashSet<(KubeObject, string)> among, KubeObject ingress, List<string> messages)
    {
        if (messages.Count > 0 && _reported.Add((ingress, messages)))
        {
            among.UnionWith(messages.Select(message => (ingress, message)));
        }
    }

    private IngressAnnotations? ServiceOf(Entry entry) => _sources.Service(entry.Service) is { } service ? OfService(service) : null;

    private bool IsRefused(KubeObject ingress, string host) => _plan?.RefusedHosts.ContainsKey((ingress, host)) == true;

    /// <param name="entry">The rule.</param>
    /// <param name="alias">Another host under which it is served.</param>
    private void Add(Entry entry, string? alias = null)
    {
        string host = alias ?? entry.Host;
        Site site = SiteOf(entry.Owner.Namespace, entry.Host);
        GuardedRoute route = new(host, entry.Path, entry.Type, GuardsOf(entry, site));
        Register(entry.Service, route);
        IngressBackend backend = BackendOf(entry) with
        {
            Tuning = TuningOf(entry),
            Pattern = PatternOf(entry, site),
            Scope = route,
            Owner = entry.Owner,
        };
        if (_canaries.TryGetValue(entry.Key, out Entry? canary))
        {
            _usedCanaries.Add(entry.Key);
            backend = backend with { Canary = CanaryOf(canary, backend, site) };
        }

        // The rules of a refused host are built too, because their guards also apply to routes.
        if (IsRefused(entry.Owner, entry.Host))
        {
            return;
        }

        PathRule rule = IngressPath.RuleOf(entry.Owner, entry.Path, entry.Type, backend);
        if (entry.IsDefault && host.Length == 0)
        {
            Defaults.Add(rule);
        }
        else
        {
            Rules.Add((host, entry.IsDefault ? rule with { Rank = default } : rule));
            AddSlashRedirect(entry, host, site);
            NoteShadowed(entry, host, rule);
        }
    }

    /// <summary>Redirects <c>/app</c> to a rule's <c>/app/</c>, as nginx does unless that path has a rule of its own.</summary>
    private void AddSlashRedirect(Entry entry, string host, Site site)
    {
        if (entry is not { Ingress.Dialect: Dialect.Nginx, Path: [_, .., '/'] } || site.HasPatterns)
        {
            return;
        }

        string bare = entry.Path[..^1];
        if (!_paths.Contains((entry.Host, bare)))
        {
            string path = new PathString(entry.Path).ToUriComponent().Replace("$", "%24", StringComparison.Ordinal);
            PathRule redirect = RedirectOf(entry.Owner, host, bare, "Exact", StatusCodes.Status301MovedPermanently,
                RequestText.Parse("$scheme://${http_host}" + path + "$is_args$args"));
            Rules.Add((host, redirect with { Rank = (entry.Path.Length, 1) })); // above the rule itself, which matches as a Prefix
        }
    }

    private void NoteShadowed(Entry entry, string host, PathRule rule)
    {
        string type = entry.Type == "Exact" ? "Exact" : "Prefix";
        (string, string, string, bool, (int, int)) key = (host, entry.Path, type, rule.Prefix is null, rule.Rank);
        if (entry.IsDefault || _winners.TryAdd(key, entry) || _winners[key].Service == entry.Service)
        {
            return;
        }

        // An event must not name another tenant's object.
        KubeObject owner = _winners[key].Owner;
        string winner = owner.Namespace == entry.Owner.Namespace ? $"ingress {owner.Name}" : "an ingress of another namespace";
        Shadowed.Add((entry.Owner, $"the rule for {host}{entry.Path} gets no requests: {winner} had the same host and path first"));
    }

    private void Register(ObjectKey service, GuardedRoute route)
    {
        if (route.Guards.Any(static g => g.Restricts && g != HttpsOnly))
        {
            Guarded.TryAdd(service, []);
            Guarded[service].Add(route);
        }

        if (route.Guards.Any(static g => g.KeepsOut))
        {
            _keptOut.Add(service);
        }
    }

    private List<IngressGuard> GuardsOf(Entry entry, Site site)
    {
        List<IngressGuard> guards = [.. GuardsOfService(entry).Prepend(entry.Ingress.Guard).OfType<IngressGuard>()];
        guards.RemoveAll(static g => g.IsEmpty);
        guards.ForEach(guard => Report(Closed, entry.Owner, guard.Faults));
        foreach (IngressAnnotations other in site.Closers.Where(closer => closer != entry.Ingress))
        {
            guards.Add(other.Guard);
            Closed.Add((entry.Owner,
                $"ingress {other.Owner.Name} restricts all of the host \"{entry.Host}\" in a way that is not enforced"));
        }

        bool hasLogin = guards.Exists(static g => g.HasLogin);
        bool insistsOnHttp = (entry.Ingress.AllowsHttp || entry.Ingress.Tuning.IsPlainOnly) && !guards.Exists(static g => g.NeedsHttps);
        if (NeedsRedirect(entry, site, hasLogin))
        {
            guards.Add(HttpsOnly);
        }
        else if (hasLogin && insistsOnHttp && HasCertificate(entry, site))
        {
            Ignored.Add((entry.Owner, "the login is asked for over plain HTTP, because ssl-redirect or router.entrypoints says so"));
        }

        return guards;
    }

    private IngressTuning TuningOf(Entry entry)
    {
        IngressAnnotations? service = ServiceOf(entry);
        Report(Ignored, entry.Owner, service?.Warnings ?? []);
        IngressTuning tuning = entry.Ingress.Tuning.For(entry.Path, service?.Tuning ?? IngressTuning.None);
        return entry.IsDefault && tuning.Dialect == Dialect.Nginx ? tuning with { RewriteTarget = null } : tuning;
    }

    // As in ingress-nginx, a pattern matches the start of the path and ignores letter case.
    private RoutePattern? PatternOf(Entry entry, Site site)
    {
        bool isPattern = entry.Ingress.Dialect == Dialect.Nginx
            ? site.HasPatterns : entry.Type != "Exact" && entry.Ingress.Tuning.IsPattern(entry.Path);
        try
        {
            return isPattern ? AnnotationValue.Pattern($"(?i)^(?:{entry.Path})") : null;
        }
        catch (FormatException e)
        {
            Unserved.Add((entry.Owner, $"the path {entry.Path} matches only itself, because it is no regular expression: {e.Message}"));
            return null;
        }
    }

    private IngressBackend BackendOf(Entry entry)
    {
        if (entry.Backend.Has("service"))
        {
            return _backend(entry.Owner.Namespace, entry.Backend.Get("service")) with { Service = entry.Service };
        }

        JsonElement resource = entry.Backend.Get("resource");
        string message =
            $"the backend {resource.Text("kind")} {resource.Text("name")} is not served: this controller forwards to services only";
        Unserved.Add((entry.Owner, message));
        return new IngressBackend($"ingress {entry.Owner.Key}: {message}", []) { Service = entry.Service };
    }

    /// <returns>Null if a restriction of the canary cannot be enforced, which must not take the main rule down.</returns>
    private CanarySplit? CanaryOf(Entry canary, IngressBackend main, Site site)
    {
        IngressGuard own = canary.Ingress.Guard.Restrictions;
        List<IngressGuard> guards = [.. GuardsOfService(canary).Prepend(own).OfType<IngressGuard>().Where(static g => g.Restricts)];
        if (guards.SelectMany(static g => g.Faults).FirstOrDefault() is { } fault)
        {
            Unserved.Add((canary.Owner, "the canary gets no requests: " + fault));
            return null;
        }

        if (own.KeepsOut)
        {
            Ignored.Add((canary.Owner, "the canary's restrictions apply beside those of the main Ingress; ingress-nginx ignores them"));
        }

        if (guards.Exists(static g => g.HasLogin) && NeedsRedirect(canary, site, hasLogin: true))
        {
            guards.Add(HttpsOnly);
        }

        // Other rules and routes to the canary's Service get the guards of both Ingresses.
        GuardedRoute scope = new(main.Scope!.Host, canary.Path, canary.Type, [.. main.Scope.Guards.Union(guards)]);
        if (canary.Service != main.Service)
        {
            Register(canary.Service, scope);
        }

        IngressBackend backend =
            BackendOf(canary) with { Tuning = main.Tuning, Pattern = main.Pattern, Scope = scope, Owner = canary.Owner };
        return new CanarySplit(canary.Ingress.Canary!, backend); // Only the entries of canaries come here.
    }

    /// <summary>Adds what ingress-nginx does for a whole host: app-root, aliases and the redirect of www.</summary>
    private void AddHostFeatures(IngressAnnotations ingress)
    {
        IngressTuning tuning = ingress.Tuning;
        string[] hosts = [.. HostsOf(ingress).Where(host => !IsRefused(ingress.Owner, host))];
        foreach (string alias in tuning.Aliases.Where(alias => TryClaim(ingress.Owner, alias, "server-alias")))
        {
            AddAlias(ingress.Owner.Namespace, hosts.FirstOrDefault(), alias.ToLowerInvariant());
        }

        RequestText? root = tuning.AppRoot is null ? null : RequestText.Parse("$scheme://${http_host}" + tuning.AppRoot);
        foreach (string host in hosts)
        {
            if (root is not null)
            {
                AddRedirect(ingress.Owner, host, "Exact", StatusCodes.Status302Found, root);
            }

            string twin = host.StartsWith("www.", StringComparison.Ordinal) ? host["www.".Length..] : "www." + host;
            bool isName = Uri.CheckHostName(host) == UriHostNameType.Dns;
            if (tuning.RedirectsWww && isName && TryClaim(ingress.Owner, twin, "from-to-www-redirect"))
            {
                AddRedirect(ingress.Owner, twin, "Prefix", StatusCodes.Status308PermanentRedirect,
                    RequestText.Parse($"$scheme://{host}$request_uri"));
            }
        }
    }

    /// <summary>Serves a whole site under an alias. A part of it would lead around the guards of the host's other Ingresses.</summary>
    private void AddAlias(string space, string? host, string alias)
    {
        if (host is null)
        {
            return;
        }

        if (_firstAliases.TryAdd((space, host), alias))
        {
            Array.ForEach(SiteOf(space, host).Entries, entry => Add(entry, alias));
        }
        else
        {
            Aliases[alias] = _firstAliases[(space, host)];
        }
    }

    private bool TryClaim(KubeObject ingress, string host, string annotation)
    {
        if (_plan?.Admits(ingress.Namespace, Hostnames.Covering(host)) != false && _namedHosts.Add(host.ToLowerInvariant()))
        {
            return true;
        }

        Ignored.Add((ingress, $"annotation {IngressAnnotations.Nginx}{annotation} has no effect for {host}, which has rules of its own"));
        return false;
    }

    private void AddRedirect(KubeObject ingress, string host, string pathType, int code, RequestText url) =>
        Rules.Add((host, RedirectOf(ingress, host, "/", pathType, code, url)));

    private static PathRule RedirectOf(KubeObject ingress, string host, string path, string pathType, int code, RequestText url)
    {
        IngressGuard guard = new() { Steps = [new Redirect(code, url)] };
        IngressBackend nowhere = new("", []) { Scope = new GuardedRoute(host, path, pathType, [guard]), Service = new("", "") };
        return IngressPath.RuleOf(ingress, path, pathType, nowhere);
    }

    /// <summary>Passes a host's TLS through, unless that would lead around a guard or take requests from another tenant.</summary>
    private void AddPassthrough(KubeObject ingress, string host, IEnumerable<PathRule> rules)
    {
        IngressBackend? root = rules.Select(static r => r.Backends[0]).FirstOrDefault(static b => b.Tuning.PassesTls && b.Scope!.IsRoot);
        bool isShared = host is "" or ['*', ..] || rules.Any(r => r.Namespace != ingress.Namespace)
            || _plan?.ListenersFor(_plan.Ports.Https, Hostnames.Covering(host)) is not null;
        if (root is null || isShared || _keptOut.Contains(root.Service) || root.Endpoints is [DnsEndPoint])
        {
            Ignored.Add((ingress, $"annotation {IngressAnnotations.Nginx}ssl-passthrough has no effect for \"{host}\", so the ingress ends "
                + "TLS: it needs a host of its own, and a rule for / that leads to pods without a guard"));
            return;
        }

        Passthrough[host] = root;
    }

    /// <summary>A path of an Ingress, or its default backend.</summary>
    private sealed record Entry(IngressAnnotations Ingress, string Host, string Path, string Type, JsonElement Backend)
    {
        public bool IsDefault { get; init; }

        public KubeObject Owner => Ingress.Owner;

        public ObjectKey Service => new(Owner.Namespace, Backend.Get("service").Text("name"));

        public (string, string, string, string) Key => (Owner.Namespace, Host, Path, Type);
    }

    /// <summary>The Ingresses of one namespace for one host. They affect each other, but never the rules of other tenants.</summary>
    private sealed class Site(string host, IngressAnnotations[] ingresses, Entry[] entries)
    {
        private bool? _hasCertificate;

        public static Site Empty { get; } = new("", [], []);

        public Entry[] Entries { get; } = entries;

        /// <summary>Ingresses that close the host. With two, each rule has one that is not its own.</summary>
        public IngressAnnotations[] Closers { get; } = [.. ingresses.Where(static a => a.Guard.ClosesHost).Take(2)];

        /// <summary>True if one has <c>spec.tls</c>, for whichever host: ingress-nginx then redirects.</summary>
        public bool HasTlsSection { get; } = ingresses.Any(static a => a.Owner.Spec.Items("tls").Any());

        public bool HasCertificate => _hasCertificate ??= ingresses.Any(a => a.NamesInTls(host));

        /// <summary>True if one of the class nginx has a pattern, which makes all paths of that class patterns.</summary>
        public bool HasPatterns { get; } =
            entries.Any(static e => e.Ingress.Dialect == Dialect.Nginx && !e.IsDefault && e.Ingress.Tuning.IsPattern(e.Path));
    }
}
