using System.Net;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Traffic.Addresses;

namespace Kapell.Network.Policies;

/// <summary>Describes the built-in ingress and DNS server as pods, so that NetworkPolicies can select them. Pure.</summary>
internal static class BuiltInPeers
{
    /// <summary>A namespace's label that makes the ingress count as one of its pods, with the value as that pod's name label.</summary>
    public const string IngressLabel = "kapell.io/ingress";

    /// <summary>The label of kube-system that subjects queries to the built-in DNS server to egress policies.</summary>
    public const string StrictDnsLabel = "kapell.io/strict-dns";

    public const string Home = "kube-system", NameLabel = "app.kubernetes.io/name", IngressName = "kapell-ingress";

    /// <summary>The EndpointSlice that lists the live servers.</summary>
    public static ObjectKey Servers { get; } = new("default", "kubernetes");

    /// <summary>
    /// Returns the ingress once for each of its namespaces. A server reaches other nodes' pods from its bridge's address. Traffic that it
    /// masquerades for a node port comes from its tunnel's address instead, and does not count as the ingress.
    /// </summary>
    public static KubeObject[] Ingress(KubeObject? servers, IEnumerable<KubeObject> nodes, IEnumerable<KubeObject> namespaces)
    {
        HashSet<string> alive =
            [.. servers?.Root.Items("endpoints").SelectMany(static e => e.Items("addresses")).Select(static a => a.ToString()) ?? []];
        string[] bridges = [.. nodes.Where(node => node.Status.Items("addresses").Any(a => alive.Contains(a.Text("address"))))
            .SelectMany(static node => node.Spec.Items("podCIDRs")).Select(static range => BridgeOf(range.ToString())).OfType<string>()];
        IEnumerable<KubeObject> labelled = namespaces.Where(static n => n.Labels.ContainsKey(IngressLabel))
            .Select(n => Pod(n.Name, NameLabel, n.Labels[IngressLabel], bridges));
        return [Pod(Home, NameLabel, IngressName, bridges), .. labelled];
    }

    /// <summary>Returns this node's DNS server, with the label and port names of CoreDNS.</summary>
    public static KubeObject Dns(string address) => Pod(Home, "k8s-app", "kube-dns", [address],
        new JsonObject { ["name"] = "dns", ["containerPort"] = 53 }, new JsonObject { ["name"] = "dns-tcp", ["containerPort"] = 53 });

    private static string? BridgeOf(string podRange)
    {
        if (AddressRange.Parse(podRange) is not { } range)
        {
            return null;
        }

        byte[] bytes = range.BaseAddress.GetAddressBytes();
        bytes[^1] |= 1;
        return new IPAddress(bytes).ToString();
    }

    private static KubeObject Pod(string space, string label, string value, string[] addresses, params JsonNode[] ports) =>
        KubeObject.From(new JsonObject
        {
            ["metadata"] = new JsonObject { ["namespace"] = space, ["labels"] = new JsonObject { [label] = value } },
            ["spec"] = new JsonObject { ["containers"] = new JsonArray(new JsonObject { ["ports"] = new JsonArray(ports) }) },
            ["status"] = new JsonObject { ["podIPs"] = new JsonArray([.. addresses.Select(static a => new JsonObject { ["ip"] = a })]) },
        });
}
