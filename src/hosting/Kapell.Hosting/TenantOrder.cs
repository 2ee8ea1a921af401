using System.Net;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Hosting;

/// <summary>The manager's message to each replica, as the body of a request for <see cref="TenantState.StatePath"/>.</summary>
/// <param name="Peers">The <see cref="TenantState.Port"/> of each replica; null for one without a running pod.</param>
/// <param name="HasData">True once the cluster has served. No replica founds a store from then on.</param>
/// <param name="Nodes">The nodes that run as pods, for the replica that takes over.</param>
internal sealed record TenantOrder(IReadOnlyList<IPEndPoint?> Peers, bool HasData, IReadOnlyList<string> Nodes)
{
    public static TenantOrder Read(JsonElement json) => new(
        [.. json.Items("peers").Select(static p => IPEndPoint.TryParse(p.ToString(), out IPEndPoint? peer) ? peer : null)],
        json.Bool("hasData"), [.. json.Items("nodes").Select(static n => n.ToString())]);

    public JsonObject ToJson() => new()
    {
        ["peers"] = new JsonArray([.. Peers.Select(static p => (JsonNode)$"{p}")]),
        ["hasData"] = HasData,
        ["nodes"] = new JsonArray([.. Nodes.Select(static n => (JsonNode)n)]),
    };
}
