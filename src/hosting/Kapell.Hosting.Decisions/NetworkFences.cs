using System.Net;
using System.Text.Json.Nodes;
using Kapell.Machinery;
using static Kapell.Hosting.Decisions.TenantObjects;

namespace Kapell.Hosting.Decisions;

/// <summary>Builds the network policies of a hosted cluster, with all defaults, so that they equal the stored ones.</summary>
internal static class NetworkFences
{
    /// <summary>The namespace's annotation with further CIDRs that node pods may exchange traffic with.</summary>
    public const string Annotation = "kapell.io/node-networks";

    /// <summary>The ranges in which a managing cluster has its pods, Services and machines, and a cloud its metadata.</summary>
    private static readonly string[] PrivateRanges =
        ["10.0.0.0/8", "100.64.0.0/10", "169.254.0.0/16", "172.16.0.0/12", "192.168.0.0/16", "198.18.0.0/15", "240.0.0.0/4"];

    /// <summary>The control plane connects only to its own replicas. Its open ports ask for credentials.</summary>
    public static JsonObject OfControlPlane(HostedCluster cluster)
    {
        JsonArray Replicas() => new(new JsonObject { ["podSelector"] = Selector(VolumeLabel, cluster.Volume) });
        JsonArray open = new(Port(TenantState.ApiPort), Port(TenantState.Port), Port(TenantState.EgressPort));
        return Policy(cluster, cluster.Volume, Selector(VolumeLabel, cluster.Volume),
            ingress: [new() { ["ports"] = open }, new() { ["from"] = Replicas() }], egress: [new() { ["to"] = Replicas() }]);
    }

    /// <summary>Node pods reach each other, the routers, DNS, and public IPv4 addresses.</summary>
    public static JsonObject OfNodes(ClusterFacts facts)
    {
        JsonObject Nodes()
        {
            JsonObject selector = Selector(HostedCluster.Label, facts.Cluster.Name);
            selector["matchExpressions"] = new JsonArray(new JsonObject { ["key"] = NodeLabel, ["operator"] = "Exists" });
            return selector;
        }

        IEnumerable<string> allowed = NetworksOf(facts).Where(IsNetwork);
        JsonArray Peers() => new([new JsonObject { ["podSelector"] = Nodes() }, .. allowed.Select(Block)]);
        JsonObject internet = Block("0.0.0.0/0");
        internet.ObjectOrNew("ipBlock")["except"] = Texts(PrivateRanges);
        List<JsonObject> egress =
        [
            new() { ["to"] = Peers() },
            new() { ["to"] = new JsonArray(internet, SystemPods("app", HostingSettings.App)) },
            new() { ["to"] = new JsonArray(SystemPods("k8s-app", "kube-dns")), ["ports"] = new JsonArray(Port(53), Port(53, "UDP")) },
        ];
        foreach (IPEndPoint router in RoutersOf(facts).Distinct().OrderBy(static r => $"{r}", StringComparer.Ordinal))
        {
            string host = $"{router.Address}/{8 * router.Address.GetAddressBytes().Length}";
            egress.Add(new JsonObject { ["to"] = new JsonArray(Block(host)), ["ports"] = new JsonArray(Port(router.Port)) });
        }

        return Policy(facts.Cluster, facts.Cluster.NodePolicy, Nodes(), ingress: [new() { ["from"] = Peers() }], egress);
    }

    public static IEnumerable<string> FaultsOf(ClusterFacts facts) =>
        NetworksOf(facts).Where(static n => !IsNetwork(n)).Select(static n => $"the namespace's {Annotation}: \"{n}\" is no CIDR");

    private static bool IsNetwork(string text) => IPNetwork.TryParse(text, out IPNetwork network) && network.ToString() == text;

    private static string[] NetworksOf(ClusterFacts facts) => (facts.Namespace?.Annotations.GetValueOrDefault(Annotation) ?? "")
        .Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);

    /// <summary>The present endpoint, and those with which running nodes have joined.</summary>
    private static IEnumerable<IPEndPoint> RoutersOf(ClusterFacts facts)
    {
        foreach (IPAddress address in facts.Settings.Addresses)
        {
            yield return new IPEndPoint(address, new Uri(facts.Settings.Endpoint).Port);
        }

        foreach (KubeObject pod in NodePods.Of(facts))
        {
            string joined = NodePods.EndpointOf(pod);
            if (Uri.TryCreate(joined, UriKind.Absolute, out Uri? url) && url.Port > 0 && IPAddress.TryParse(url.Host, out IPAddress? host))
            {
                yield return new IPEndPoint(host, url.Port);
            }
        }
    }

    private static JsonObject Port(int port, string protocol = "TCP") => new() { ["port"] = port, ["protocol"] = protocol };

    private static JsonObject Block(string cidr) => new() { ["ipBlock"] = new JsonObject { ["cidr"] = cidr } };

    private static JsonObject SystemPods(string label, string value) =>
        new() { ["namespaceSelector"] = Selector("kubernetes.io/metadata.name", "kube-system"), ["podSelector"] = Selector(label, value) };

    private static JsonObject Policy(HostedCluster cluster, string name, JsonObject pods, List<JsonObject> ingress, List<JsonObject> egress)
    {
        JsonObject policy = new TenantObjects(cluster).New("networking.k8s.io/v1", "NetworkPolicy", name);
        policy["spec"] = new JsonObject
        {
            ["podSelector"] = pods,
            ["policyTypes"] = Texts("Ingress", "Egress"),
            ["ingress"] = new JsonArray([.. ingress]),
            ["egress"] = new JsonArray([.. egress]),
        };
        return policy;
    }
}
