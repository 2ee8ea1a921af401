using System.Net;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>The manager's message to each replica, as the body of a request for <see cref="TenantState.StatePath"/>.</summary>
/// <param name="Peers">The <see cref="TenantState.Port"/> of each replica; null for one without a running pod.</param>
/// <param name="HasData">True once the cluster has served. No replica founds a store from then on.</param>
/// <param name="Nodes">The nodes that run as pods, for the replica that takes over.</param>
internal sealed record TenantOrder(IReadOnlyList<IPEndPoint?> Peers, bool HasData, IReadOnlyList<string> Nodes)
{
    /// <summary>True if a router sends the order. Its caches may be old, so a replica takes it only for want of another.</summary>
    public bool IsOfRouter { get; init; }

    /// <summary>True if <see cref="PodTls.IsOn"/> for all <see cref="Peers"/>.</summary>
    public bool PeersUseTls { get; init; }

    /// <summary>See <see cref="TenantKeys.Spec"/>. Backups in a bucket hold it.</summary>
    public string Spec { get; init; } = "";

    /// <summary>The routers' address and port, for the status of Ingresses and Services; null while it is unknown.</summary>
    public IPEndPoint? Router { get; init; }

    /// <summary>The routers' ports that lead to this cluster's LoadBalancer Services.</summary>
    public IReadOnlyList<int> Ports { get; init; } = [];

    /// <summary>The host names outside the cluster's own domain that lead to its ingress.</summary>
    public IReadOnlyList<string> Hosts { get; init; } = [];

    /// <summary>See <see cref="TenantKeys.Generation"/>.</summary>
    public long Generation { get; init; }

    public static TenantOrder Read(JsonElement json) => new(
        [.. json.Items("peers").Select(static p => IPEndPoint.TryParse(p.ToString(), out IPEndPoint? peer) ? peer : null)],
        json.Bool("hasData"), [.. json.Items("nodes").Select(static n => n.ToString())])
    {
        IsOfRouter = json.Bool("ofRouter"),
        PeersUseTls = json.Bool("peersUseTls"),
        Generation = json.Long("generation"),
        Spec = json.Text("spec"),
        Router = IPEndPoint.TryParse(json.Text("router"), out IPEndPoint? router) ? router : null,
        Hosts = [.. json.Items("hosts").Select(static host => host.ToString())],
        Ports = [.. json.Items("ports").Select(static p => p.GetInt32())],
    };

    public JsonObject ToJson() => new()
    {
        ["peers"] = new JsonArray([.. Peers.Select(static p => (JsonNode)$"{p}")]),
        ["hasData"] = HasData,
        ["nodes"] = TenantObjects.Texts(Nodes),
        ["ofRouter"] = IsOfRouter,
        ["peersUseTls"] = PeersUseTls,
        ["generation"] = Generation,
        ["spec"] = Spec,
        ["router"] = $"{Router}",
        ["hosts"] = TenantObjects.Texts(Hosts),
        ["ports"] = new JsonArray([.. Ports.Select(static p => (JsonNode)p)]),
    };
}
