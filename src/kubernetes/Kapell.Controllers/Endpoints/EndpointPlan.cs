using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Endpoints;

/// <summary>One pod as an endpoint of a Service. Equality of entries decides whether a slice must be written.</summary>
internal sealed record EndpointEntry(string Address, string PodName, string PodUid, string PodNamespace, string Node, string Zone,
    string Hostname,
    bool Ready, bool Serving, bool Terminating);

/// <summary>One port of a service as resolved in a set of pods.</summary>
internal sealed record EndpointPort(string Name, string Protocol, int Number, string AppProtocol);

/// <summary>Endpoints that share ports and address family.</summary>
internal sealed record EndpointGroup(string Family, IReadOnlyList<EndpointPort> Ports, IReadOnlyList<EndpointEntry> Endpoints);

/// <summary>Computes a Service's desired endpoints from its pods. Entries are sorted by address, so the result is deterministic.</summary>
/// <remarks>Kubernetes: pkg/controller/util/endpoint, staging/src/k8s.io/endpointslice/utils.go</remarks>
internal static class EndpointPlan
{
    public static IReadOnlyList<EndpointGroup> Of(KubeObject service, IEnumerable<KubeObject> pods, Func<string, string> zoneOf)
    {
        bool publishNotReady = service.Spec.Bool("publishNotReadyAddresses");
        Dictionary<(string Family, string Ports), (string Family, IReadOnlyList<EndpointPort> Ports,
            SortedDictionary<string, EndpointEntry> Entries)> groups = [];

        // Pods with the same named ports resolve the Service's ports alike, so that is done once for them.
        Dictionary<string, (IReadOnlyList<EndpointPort> Ports, string Text)> resolved = new(StringComparer.Ordinal);
        HashSet<string> names = [.. service.Spec.Items("ports").Select(static p => p.Text("targetPort")).Where(static n => n.Length > 0)];
        foreach (KubeObject pod in pods)
        {
            if (pod.IsFinished())
            {
                continue;
            }

            Dictionary<(string, string), int> declared = NamedPortsOf(pod, names);
            string signature = string.Join('|', declared);
            if (!resolved.TryGetValue(signature, out (IReadOnlyList<EndpointPort> Ports, string Text) known))
            {
                List<EndpointPort> own = PortsOf(service, declared);
                resolved[signature] = known = (own, string.Join('|', own));
            }

            (IReadOnlyList<EndpointPort> ports, string text) = known;
            foreach ((string family, string address) in AddressesOf(service, pod))
            {
                (string, string) key = (family, text);
                if (!groups.TryGetValue(key,
                    out (string Family, IReadOnlyList<EndpointPort> Ports, SortedDictionary<string, EndpointEntry> Entries) group))
                {
                    groups.Add(key, group = (family, ports, new SortedDictionary<string, EndpointEntry>(StringComparer.Ordinal)));
                }

                bool serving = pod.IsReady();
                group.Entries[address + " " + pod.Uid] = new EndpointEntry(
                    address, pod.Name, pod.Uid, pod.Namespace, pod.NodeName(), zoneOf(pod.NodeName()), HostnameOf(service, pod),
                    publishNotReady || (serving && !pod.IsDeleting), serving, pod.IsDeleting);
            }
        }

        return [.. groups.OrderBy(g => g.Key.Family, StringComparer.Ordinal).ThenBy(g => g.Key.Ports, StringComparer.Ordinal)
            .Select(g => new EndpointGroup(g.Value.Family, g.Value.Ports, [.. g.Value.Entries.Values]))];
    }

    private static string HostnameOf(KubeObject service, KubeObject pod) =>
        pod.Spec.Text("subdomain") == service.Name && pod.Namespace == service.Namespace ? pod.Spec.Text("hostname") : "";

    private static IEnumerable<(string Family, string Address)> AddressesOf(KubeObject service, KubeObject pod)
    {
        List<string> wanted = [.. service.Spec.Items("ipFamilies").Select(f => f.GetString() ?? "")];
        List<string> ips = [.. pod.Status.Items("podIPs").Select(i => i.Text("ip")).Where(i => i.Length > 0)];
        if (ips.Count == 0 && pod.Status.Text("podIP") is { Length: > 0 } only)
        {
            ips.Add(only);
        }

        foreach (string ip in ips)
        {
            string family = ip.Contains(':', StringComparison.Ordinal) ? "IPv6" : "IPv4";
            if (wanted.Count == 0 || wanted.Contains(family))
            {
                yield return (family, ip);
            }
        }
    }

    private static List<EndpointPort> PortsOf(KubeObject service, Dictionary<(string, string), int> declared)
    {
        List<EndpointPort> ports = [];
        foreach (JsonElement p in service.Spec.Items("ports"))
        {
            string protocol = p.Text("protocol") is { Length: > 0 } text ? text : "TCP";
            if (FindPort(p.Get("targetPort"), p.Long("port"), protocol, declared) is { } number)
            {
                ports.Add(new EndpointPort(p.Text("name"), protocol, number, p.Text("appProtocol")));
            }
        }

        return ports;
    }

    // A numeric targetPort is used as it is; a name is looked up among the container ports of the same protocol.
    // Kubernetes: pkg/api/v1/pod/util.go FindPort
    private static int? FindPort(JsonElement target, long servicePort, string protocol, Dictionary<(string, string), int> declared)
    {
        if (target.ValueKind == JsonValueKind.Number && target.TryGetInt32(out int number))
        {
            return number == 0 ? (int)servicePort : number;
        }

        if (target.ValueKind != JsonValueKind.String)
        {
            return (int)servicePort;
        }

        return declared.TryGetValue((target.ToString(), protocol), out int named) ? named : null;
    }

    private static Dictionary<(string Name, string Protocol), int> NamedPortsOf(KubeObject pod, HashSet<string> names)
    {
        Dictionary<(string, string), int> ports = [];
        IEnumerable<JsonElement> sidecars = pod.Spec.Items("initContainers").Where(c => c.Text("restartPolicy") == "Always");
        foreach (JsonElement port in pod.Spec.Items("containers").Concat(sidecars).SelectMany(c => c.Items("ports")))
        {
            string declared = port.Text("protocol") is { Length: > 0 } text ? text : "TCP";
            if (names.Contains(port.Text("name")))
            {
                ports.TryAdd((port.Text("name"), declared), (int)port.Long("containerPort"));
            }
        }

        return ports;
    }

    public static JsonObject TargetRef(EndpointEntry e) => new()
    {
        ["kind"] = "Pod", ["namespace"] = e.PodNamespace, ["name"] = e.PodName, ["uid"] = e.PodUid,
    };
}
