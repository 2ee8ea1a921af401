using System.Text.Json;
using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Ingress;
using Kapell.Traffic.Steps;

namespace Kapell.Traffic.Routing;

/// <summary>
/// Estimates the memory of one object's rules without building them, and finds the objects that they refer to. It gives up at
/// <see cref="BytesMax"/>, so its own work is bounded too.
/// </summary>
internal sealed class RouteCost
{
    public const long BytesMax = 16 << 20;

    /// <summary>An object is held as JSON, as the index of its elements, and in the table's serialized form.</summary>
    public const int CopiesOfObject = 3;

    private const int RuleBytes = 1024, RuleBytesPerCharacter = 8, PatternBytes = 4096, PatternBytesPerCharacter = 64;
    private const int EndpointBytes = 128, MatchBytes = 32, PortBytes = 192 << 10;

    /// <summary>Stands for the time that the check of a route's pattern takes.</summary>
    private const int LinearPatternBytes = 64 << 10;

    private readonly AnnotationSources _sources;
    private readonly BackendIndex _backends;

    /// <param name="source">Must also find Gateways.</param>
    public RouteCost(KubeObject item, ObjectSource source, IngressSettings settings)
    {
        Queries = new RecordedQueries(source);
        (_sources, _backends) = (RoutingPlan.SourcesOf(Read, settings), RoutingPlan.BackendsOf(Read));
        try
        {
            Add(CopiesOfObject * item.Utf8.Length);
            Count(item);
        }
        catch (RouteLimitException e)
        {
            Fault = e.Message;
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            Fault = $"it or an object that it names cannot be read: {e.Message}";
        }

        Queries.Freeze();
        _sources.Read.Clear();
        _backends.Clear();
    }

    /// <summary>The object's own cost. The objects of <see cref="Queries"/> are shared, and cost more.</summary>
    public long Bytes { get; private set; }

    public RecordedQueries Queries { get; }

    /// <summary>The reason why the object cannot be served; null if it can.</summary>
    public string? Fault { get; }

    private static int CountOrOne(JsonElement holder, string list) => Math.Max(1, holder.Items(list).Count());

    public static ObjectKey KeyOf(JsonElement reference, KubeObject from) =>
        new(GatewayInput.Text(reference, "namespace", from.Namespace), reference.Text("name"));

    private void Add(long bytes)
    {
        Bytes += bytes;
        if (Bytes + (_backends.Endpoints * EndpointBytes) > BytesMax)
        {
            throw new RouteLimitException($"its rules and the objects that they name need more than {BytesMax >> 20} MiB; split it");
        }
    }

    // Each reading of a file of passwords or of CAs makes a copy for this object. Endpoints are shared, and only take time.
    private IReadOnlyList<KubeObject> Read(ObjectQuery query)
    {
        IReadOnlyList<KubeObject> found = Queries.Find(query);
        long bytes = found.Sum(static o => (long)o.Utf8.Length);
        Add(query.Kind switch
        {
            "Secret" => bytes,
            "ConfigMap" => CopiesOfObject * bytes,
            ObjectQuery.Middlewares => 0, // Only the chosen ones count, and not a neighbour's of the same reference.
            _ => bytes / 16,
        });
        return found;
    }

    private void Count(KubeObject item)
    {
        switch (item.Kind)
        {
            case "Ingress":
                CountIngress(item);
                break;
            case "Gateway":
                CountGateway(item);
                break;
            case "BackendTLSPolicy":
                foreach (JsonElement authority in item.Spec.Get("validation").Items("caCertificateRefs"))
                {
                    Read(new ObjectQuery("ConfigMap", KeyOf(authority, item)));
                }

                break;
            case "HTTPRoute" or "GRPCRoute" or "TLSRoute":
                CountRoute(item);
                break;
        }
    }

    private void CountIngress(KubeObject ingress)
    {
        IngressAnnotations annotations = IngressAnnotations.OfIngress(ingress, _sources);
        Add(annotations.MiddlewareBytes);
        Add(RuleBytes / 4 * (annotations.Guard.Steps.Count + annotations.Warnings.Count + annotations.Tuning.Aliases.Length));
        foreach (JsonElement tls in ingress.Spec.Items("tls"))
        {
            Add(RuleBytes * CountOrOne(tls, "hosts"));
            CountCertificate(new ObjectKey(ingress.Namespace, tls.Text("secretName")));
        }

        // In the class nginx, another Ingress of the host can turn each path into a pattern, and give it an alias.
        bool isOfNginx = annotations.Dialect == Dialect.Nginx;
        HashSet<string> services = [];
        CountBackend(ingress.Namespace, ingress.Spec.Get("defaultBackend", "service"), services);
        foreach (JsonElement rule in ingress.Spec.Items("rules"))
        {
            Add(isOfNginx ? 2 * RuleBytes : RuleBytes);
            foreach (JsonElement path in rule.Get("http").Items("paths"))
            {
                string text = path.Text("path");
                Add(RuleBytes + (RuleBytesPerCharacter * text.Length));
                Add(isOfNginx || annotations.Tuning.IsPattern(text) ? PatternBytes + (PatternBytesPerCharacter * text.Length) : 0);
                CountBackend(ingress.Namespace, path.Get("backend", "service"), services);
            }
        }
    }

    private void CountBackend(string space, JsonElement reference, HashSet<string> seen)
    {
        _backends.Find(space, reference);
        if (seen.Add(reference.Text("name")) && _sources.Service(new ObjectKey(space, reference.Text("name"))) is { } service)
        {
            IngressAnnotations.OfService(service, _sources);
            new ExternalNameGuard(_sources, new HashSet<ObjectKey>()).For(service);
        }
    }

    // The parsed certificate is shared. Each object that names it has its own index of the names in it.
    private void CountCertificate(ObjectKey secret) =>
        Add(Queries.Find(new ObjectQuery("Secret", secret)).Sum(static s => s.Utf8.Length / 2));

    private void CountGateway(KubeObject gateway)
    {
        Add((long)PortBytes * gateway.Spec.Items("listeners").Select(static l => l.Long("port")).Except([80, 443]).Count());
        foreach (JsonElement listener in gateway.Spec.Items("listeners"))
        {
            Add(4 * RuleBytes);
            foreach (JsonElement certificate in listener.Get("tls").Items("certificateRefs"))
            {
                CountCertificate(KeyOf(certificate, gateway));
            }
        }
    }

    private void CountRoute(KubeObject route)
    {
        (long hostnames, long attachments) = CountAttachments(route);
        HashSet<string> services = [];
        foreach (JsonElement rule in route.Spec.Items("rules").DefaultIfEmpty())
        {
            long matches = CountOrOne(rule, "matches");
            Add(matches * attachments * MatchBytes);
            Add(matches * hostnames * (1 + CountOrOne(rule, "backendRefs")) * (RuleBytes / 2));
            Add(LinearPatternBytes * (long)rule.Get("matches").ToString().AsSpan().Count("RegularExpression"));
            int filterBytes = rule.Get("filters").ToString().Length;
            foreach (JsonElement backend in rule.Items("backendRefs"))
            {
                Add(CopiesOfObject * filterBytes);
                IEnumerable<JsonElement> mirrors = rule.Items("filters").Concat(backend.Items("filters"))
                    .Where(static f => f.Has("requestMirror")).Select(static f => f.Get("requestMirror", "backendRef"));
                foreach (JsonElement target in mirrors.Prepend(backend))
                {
                    ObjectKey service = KeyOf(target, route);
                    CountBackend(service.Namespace, RouteTable.ReferenceTo(service.Name, (int)target.Long("port")), services);
                }
            }
        }
    }

    /// <returns>The hostnames that a route may serve, and its pairs of a listener and a hostname; each at least one.</returns>
    private (long Hostnames, long Attachments) CountAttachments(KubeObject route)
    {
        string[] own = [.. route.Spec.Items("hostnames").Select(static h => h.ToString()).DefaultIfEmpty("")];
        HashSet<string> served = [];
        long attachments = 0;
        foreach (JsonElement parent in route.Spec.Items("parentRefs"))
        {
            Add(RuleBytes);
            foreach (JsonElement listener in Queries.Find(new("Gateway", KeyOf(parent, route))).SelectMany(g => g.Spec.Items("listeners")))
            {
                Add(own.Length);
                if (GatewayInput.Text(parent, "sectionName", listener.Text("name")) == listener.Text("name"))
                {
                    string hostname = listener.Text("hostname");
                    string[] both = [.. own.Select(h => Hostnames.Intersect(hostname, h)).OfType<string>()];
                    served.UnionWith(both);
                    attachments += both.Length;
                    Add(both.Length * (RuleBytes / 2));
                }
            }
        }

        return (Math.Max(1, served.Count), Math.Max(1, attachments));
    }
}
