using Kapell.Machinery;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Ingress;

namespace Kapell.Traffic.Routing;

/// <summary>
/// The table, certificates and ports for one input. The controller builds it for the objects' status and events, and the traffic process
/// builds the same one to serve. Only its endpoints change.
/// </summary>
internal sealed class RoutingPlan
{
    private readonly BackendIndex _backends;

    /// <param name="certificates">Takes the Ingresses' certificates.</param>
    /// <param name="edition">See <see cref="IngressTable.Edition"/>.</param>
    public RoutingPlan(RoutingInput input, IngressCertificates certificates, ulong edition)
    {
        Input = input;
        IngressSettings settings = input.Settings;
        ObjectSource source = input.Queries.Find;
        KubeObject[] ingresses = [.. input.Objects.Where(IsIngress)];
        KubeObject[] others = [.. input.Objects.Where(static o => !IsIngress(o))];
        SharedPorts = [.. new[] { (settings.HttpPort, false), (settings.HttpsPort, true) }.Where(p => p.Item1 > 0 && ingresses.Length > 0)];
        GatewayPorts ports = new(settings.HttpPort, settings.HttpsPort, settings.ApiServerPort)
        {
            Reserved = settings.IsAlone ? settings.ReservedPorts : [],

            // Ingresses hold their ports against any Service, so listeners may share them.
            Balanced = port => SharedPorts.Any(p => p.Number == port) ? [] : source(new(ObjectQuery.Balancers, new("", $"{port}"))),
        };
        AnnotationSources sources = SourcesOf(source, settings) with { ClosedServices = input.ClosedServices };
        GatewayInput ofGateways = new(others, Find) { IsValidCertificate = input.IsValidCertificate };
        _backends = BackendsOf(source);
        Gateways = new GatewayPlan(ofGateways, ingresses, ports, new RouteGuards(ingresses, sources).Unenforced);
        Table = new IngressTable(ingresses, _backends.Find, sources, Gateways) { Edition = edition, Cluster = settings.Cluster };
        RefusedCertificates = certificates.Take(ingresses, sources.Secret, Gateways, input.IsValidCertificate);

        // A listener's selector asks for a rule's namespace when a request comes.
        foreach (KubeObject item in Gateways.Gateways.Count > 0 ? input.Objects : [])
        {
            Find("Namespace", new ObjectKey("", item.Namespace));
        }

        input.Queries.Freeze();
    }

    public RoutingInput Input { get; }

    public GatewayPlan Gateways { get; }

    public IngressTable Table { get; }

    public IReadOnlyList<(KubeObject Ingress, string Message)> RefusedCertificates { get; }

    /// <summary>The ports of the Ingresses; none without an Ingress.</summary>
    public IReadOnlyList<(int Number, bool IsTls)> SharedPorts { get; }

    public HashSet<(int Number, bool IsTls)> Ports => [.. SharedPorts, .. Gateways.Listeners.Select(static l => (l.Port, l.IsTls))];

    public static bool IsIngress(KubeObject item) => item.Kind == "Ingress";

    public static AnnotationSources SourcesOf(ObjectSource source, IngressSettings settings) =>
        new(key => One(source, "Service", key), key => One(source, "Secret", key))
        {
            Classes = new IngressClasses(settings.Classes),
            Middlewares = reference => source(new ObjectQuery(ObjectQuery.Middlewares, new ObjectKey("", reference))),
            Policies = space => source(new ObjectQuery(ObjectQuery.Policies, new ObjectKey(space, ""))),
        };

    public static BackendIndex BackendsOf(ObjectSource source) =>
        new(key => One(source, "Service", key), key => source(new ObjectQuery(ObjectQuery.Slices, key)));

    /// <summary>Gives a Service's new endpoints to the rules that name it, while they serve. Calls must not overlap.</summary>
    public void Apply(EndpointChange change)
    {
        if (Uses(change))
        {
            _backends.Change(change.Service, change.Slices);
            Input.Queries.Answers[change.Query] = change.Slices; // Replacing a value does not disturb a dictionary's readers.
        }
    }

    /// <summary>True if a rule names the Service, and has other slices so far.</summary>
    public bool Uses(EndpointChange change) =>
        Input.Queries.Answers.TryGetValue(change.Query, out IReadOnlyList<KubeObject>? former) && !former.SequenceEqual(change.Slices);

    public KubeObject? Find(string kind, ObjectKey key) => One(Input.Queries.Find, kind, key);

    private static KubeObject? One(ObjectSource source, string kind, ObjectKey key) =>
        source(new ObjectQuery(kind, key)) is [var found] ? found : null;
}
