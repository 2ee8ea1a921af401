using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;
using Kapell.Network.Dns;
using Kapell.Network.Policies;

namespace Kapell.Cluster.Objects;

/// <summary>
/// Creates the service <c>kube-dns</c> for the built-in DNS server, and that server's RBAC rules. An existing service of that name with a
/// selector belongs to a DNS server that the user installed, and is not changed.
/// </summary>
internal static class ClusterDns
{
    private const string Services = "/api/v1/namespaces/kube-system/services";
    private const string Slices = "/apis/discovery.k8s.io/v1/namespaces/kube-system/endpointslices";

    /// <summary>The DNS service's cluster IP: the tenth address of the service CIDR, as with kubeadm.</summary>
    public static string Address(string serviceCidr) => Cidr.Address(serviceCidr, 10);

    /// <param name="server">The address on which the DNS server listens.</param>
    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> EnsureAsync(ClusterClient client, string serviceCidr, string server, CancellationToken stopping)
    {
        if (await ComponentRights.EnsureAsync(client, Grant.Dns, stopping) is { } refusal)
        {
            return refusal;
        }

        // Read first: creating the service again would fail, because its cluster IP is allocated.
        JsonNode? service = await client.TryReadAsync(Services + "/kube-dns", stopping);
        if (service is null)
        {
            (bool made, string refused) = await client.TryCreateAsync(Services, Service(Address(serviceCidr)), stopping);
            if (!made)
            {
                return refused;
            }
        }

        if (service?["spec"]?["selector"] is JsonObject { Count: > 0 })
        {
            return null;
        }

        (bool isThere, string text) = await client.TryCreateAsync(Slices, Slice(server), stopping);
        if (isThere && JsonNode.Parse(text) is JsonObject slice
            && !JsonNode.DeepEquals(slice["endpoints"]?[0]?["addresses"], new JsonArray(server)))
        {
            // The node's pod CIDR has changed. Update the endpoint, or nodes without their own DNS server would query a dead address.
            slice["endpoints"] = Slice(server)["endpoints"]!.DeepClone();
            (isThere, text) = await client.TryReplaceAsync(Slices, slice, stopping);
        }

        return isThere ? null : text;
    }

    /// <summary>Makes egress policies apply to DNS. Where a policy exists, that could cut pods off, so the owner decides.</summary>
    public static async Task MakeStrictAsync(KubeClient client, CancellationToken stopping)
    {
        GroupVersionResource policies = new("networking.k8s.io", "v1", "networkpolicies");
        if ((await client.ListAsync(policies, "", stopping)).Items.Count > 0)
        {
            return;
        }

        JsonObject patch = [];
        patch.ObjectOrNew("metadata").ObjectOrNew("labels")[BuiltInPeers.StrictDnsLabel] = "true";
        await client.PatchAsync(Resources.Namespaces, new ObjectKey("", BuiltInPeers.Home), PatchKind.Merge, patch, stopping);
    }

    /// <summary>Lists the keys of <c>coredns-custom</c> that the DNS servers leave out.</summary>
    public static async Task<List<string>> CustomFaultsAsync(ClusterClient client, CancellationToken stopping) =>
        await client.TryReadAsync("/api/v1/namespaces/kube-system/configmaps/coredns-custom", stopping) is JsonObject map
            ? new CustomZones(KubeObject.From(map)).Faults : [];

    private static JsonObject Service(string address) => new()
    {
        ["apiVersion"] = "v1", ["kind"] = "Service",
        ["metadata"] = new JsonObject
        {
            ["name"] = "kube-dns", ["namespace"] = "kube-system",
            ["labels"] = new JsonObject { ["k8s-app"] = "kube-dns", ["kubernetes.io/cluster-service"] = "true",
                ["kubernetes.io/name"] = "KapellDNS" },
        },
        ["spec"] = new JsonObject { ["clusterIP"] = address,
            ["ports"] = new JsonArray(Port("dns", "UDP", 53), Port("dns-tcp", "TCP", 53), Port("metrics", "TCP", 9153)) },
    };

    private static JsonObject Slice(string server) => new()
    {
        ["apiVersion"] = "discovery.k8s.io/v1", ["kind"] = "EndpointSlice", ["addressType"] = DualStack.FamilyOf(server),
        ["metadata"] = new JsonObject
        {
            ["name"] = "kube-dns-kapell", ["namespace"] = "kube-system",
            ["labels"] = new JsonObject { ["kubernetes.io/service-name"] = "kube-dns",
                ["endpointslice.kubernetes.io/managed-by"] = "kapell" },
        },
        ["endpoints"] = new JsonArray(
            new JsonObject { ["addresses"] = new JsonArray(server), ["conditions"] = new JsonObject { ["ready"] = true } }),
        ["ports"] = new JsonArray(Port("dns", "UDP", 53), Port("dns-tcp", "TCP", 53), Port("metrics", "TCP", 9153)),
    };

    private static JsonObject Port(string name, string protocol, int number) =>
        new() { ["name"] = name, ["protocol"] = protocol, ["port"] = number };
}
