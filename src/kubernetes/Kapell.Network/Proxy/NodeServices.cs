using System.Net;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Network.Proxy;

/// <summary>
/// Redirects two services to this node: <c>kube-dns</c> to its DNS server, and <c>kubernetes</c> to its API server balancer. So neither
/// service depends on a single other machine.
/// </summary>
/// <param name="dns">The address of this node's DNS server; empty if it has no such server.</param>
/// <param name="apiServer">The address of this node's API server balancer; null if it has no balancer.</param>
internal sealed class NodeServices(string dns, IPEndPoint? apiServer)
{
    private const string ManagedBy = "endpointslice.kubernetes.io/managed-by";
    private static readonly ObjectKey Dns = new("kube-system", "kube-dns");

    public static ObjectKey ApiServer { get; } = new("default", "kubernetes");

    /// <returns>The service's EndpointSlices, with node-local endpoints substituted where they apply.</returns>
    public IReadOnlyList<KubeObject> Slices(ObjectKey service, IReadOnlyList<KubeObject> slices) =>
        service == ApiServer && apiServer is not null
            ? [.. slices.Take(1).Select(s => Own(s, apiServer.Address.ToString(), apiServer.Port))]
        // Slices that Kapell does not manage belong to a user-installed DNS server, and stay unchanged.
        : service == Dns && dns.Length > 0
        ? [.. slices.Select(s => s.Labels.GetValueOrDefault(ManagedBy) == "kapell" ? Own(s, dns, null) : s)]
        : slices;

    private static KubeObject Own(KubeObject slice, string address, int? port)
    {
        JsonObject json = slice.ToNode();
        json["endpoints"] = new JsonArray(
            new JsonObject { ["addresses"] = new JsonArray(address), ["conditions"] = new JsonObject { ["ready"] = true } });
        foreach (JsonNode? each in port is null ? [] : json["ports"] as JsonArray ?? [])
        {
            each!["port"] = port;
        }

        return KubeObject.From(json);
    }
}
