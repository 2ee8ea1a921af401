using System.Runtime.CompilerServices;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Traffic.Gateways;

/// <summary>One listener of a Gateway. Only <see cref="GatewayPlan"/> changes it, while it is built.</summary>
internal sealed class Listener
{
    private const string InvalidCertificate = "InvalidCertificateRef";
    private static readonly ConditionalWeakTable<KubeObject, SecretCertificate?> Parsed = [];
    private readonly JsonElement _namespaces;
    private readonly GatewayInput _input;
    private readonly Fault? _certificateFault;

    /// <param name="ofGateway">The reason why the whole Gateway is refused, if it is.</param>
    public Listener(KubeObject gateway, JsonElement spec, Fault? ofGateway, GatewayInput input)
    {
        (Gateway, _input, _namespaces) = (gateway, input, spec.Get("allowedRoutes", "namespaces"));
        (Name, Hostname, Port, Protocol) = (spec.Text("name"), spec.Text("hostname"), (int)spec.Long("port"), spec.Text("protocol"));
        string[] possible = Protocol switch { "HTTP" or "HTTPS" => ["HTTPRoute", "GRPCRoute"], "TLS" => ["TLSRoute"], _ => [] };
        JsonElement tls = spec.Get("tls");
        string mode = GatewayInput.Text(tls, "mode", "Terminate");
        Refusal = possible.Length == 0 ? new("UnsupportedProtocol", $"the protocol {Protocol} is not supported: use HTTP, HTTPS or TLS")
            : IsTls && IsPassthrough != (mode == "Passthrough") ? Fault.Unsupported($"the protocol {Protocol} with the TLS mode {mode}")
            : tls.TextMap("options").Count > 0 ? Fault.Unsupported("the field tls.options")
            : Protocol == "HTTPS" && gateway.Spec.Get("tls").Has("frontend") ? Fault.Unsupported("the Gateway's field tls.frontend")
            : Fault.OfFields(spec, "name", "hostname", "port", "protocol", "tls", "allowedRoutes")
                ?? Fault.OfFields(tls, "mode", "certificateRefs", "options") ?? ofGateway;

        string[] asked = [.. spec.Get("allowedRoutes").Items("kinds")
            .Select(static k => GatewayInput.Text(k, "group", GatewayInput.Group) == GatewayInput.Group ? k.Text("kind") : "")];
        Kinds = Protocol == "TLS" && mode != "Passthrough" ? [] : asked.Length == 0 ? possible : [.. possible.Intersect(asked)];
        _certificateFault = Protocol == "HTTPS" ? ReadCertificates(tls) : null;
        Unresolved = _certificateFault ?? (asked.All(possible.Contains) ? null
            : new("InvalidRouteKinds", $"allowedRoutes.kinds names a kind that the protocol {Protocol} does not carry"));
    }

    public KubeObject Gateway { get; }

    public string Name { get; }

    public string Hostname { get; }

    public int Port { get; }

    public string Protocol { get; }

    public bool IsTls => Protocol is "HTTPS" or "TLS";

    public bool IsPassthrough => Protocol == "TLS";

    /// <summary>The kinds of routes that may attach.</summary>
    public IReadOnlyList<string> Kinds { get; }

    public List<SecretCertificate> Certificates { get; } = [];

    /// <summary>The reason why the listener is not accepted; null if it is.</summary>
    public Fault? Refusal { get; set; }

    public Fault? Unresolved { get; }

    /// <summary>The reason why the listener serves nothing; null if it serves.</summary>
    public Fault? Broken => Refusal ?? _certificateFault;

    /// <summary>The attached routes, oldest first, each with the hostnames that it serves here.</summary>
    public List<(Route Route, List<string> Hostnames)> Routes { get; } = [];

    /// <summary>The attached routes that are accepted. The API counts only these in <c>attachedRoutes</c>.</summary>
    public HashSet<Route> Accepted { get; } = [];

    /// <summary>True if routes of the namespace may attach.</summary>
    public bool Allows(string space) => GatewayInput.Text(_namespaces, "from", "Same") switch
    {
        "All" => true,
        "Same" => space == Gateway.Namespace,
        "Selector" => _namespaces.Has("selector") && LabelSelector.TryFromJson(_namespaces.Get("selector"), out LabelSelector wanted, out _)
            && _input.Find("Namespace", new ObjectKey("", space)) is { } found && wanted.Matches(found.Labels),
        _ => false,
    };

    private Fault? ReadCertificates(JsonElement tls)
    {
        foreach (JsonElement reference in tls.Items("certificateRefs"))
        {
            (KubeObject? secret, Fault? fault) = _input.Follow(Gateway, reference, "Secret", InvalidCertificate, InvalidCertificate);
            if (secret is null || Parsed.GetValue(secret, SecretCertificate.Read) is not { } certificate
                || !_input.IsValidCertificate(certificate))
            {
                return fault ?? new(InvalidCertificate, $"the Secret {secret?.Key} has no valid tls.crt and tls.key");
            }

            Certificates.Add(certificate);
        }

        return Certificates.Count > 0 ? null : new(InvalidCertificate, "HTTPS needs a Secret in tls.certificateRefs");
    }
}
