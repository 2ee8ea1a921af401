using System.Text.Json.Nodes;

namespace Kapell.Cluster.Objects;

/// <summary>
/// Creates the RBAC rules for simulated nodes and the autoscaler, and a namespace whose pods run only on simulated nodes.
/// </summary>
internal static class ClusterSimulation
{
    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> EnsureRightsAsync(ClusterClient client, CancellationToken stopping) =>
        await ComponentRights.EnsureAsync(client, Grant.SimulatedNodes, stopping)
        ?? await ComponentRights.EnsureAsync(client, Grant.Autoscaler, stopping);

    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> EnsureAsync(ClusterClient client, CancellationToken stopping)
    {
        if (await EnsureRightsAsync(client, stopping) is { } refusal)
        {
            return refusal;
        }

        (bool made, string text) = await client.TryCreateAsync("/api/v1/namespaces", new JsonObject
        {
            ["apiVersion"] = "v1", ["kind"] = "Namespace",
            ["metadata"] = new JsonObject
            {
                ["name"] = "simulated",
                ["annotations"] = new JsonObject
                {
                    ["scheduler.alpha.kubernetes.io/node-selector"] = "kapell.io/simulated=true",
                    ["scheduler.alpha.kubernetes.io/defaultTolerations"] = """[{"key":"kapell.io/simulated","operator":"Exists"}]""",
                },
            },
        }, stopping);
        return made ? null : text;
    }

    /// <returns>The number of nodes; 0 while the API server is unreachable.</returns>
    public static async Task<int> CountNodesAsync(ClusterClient client, CancellationToken stopping)
    {
        // With limit=1, remainingItemCount gives the total without transferring all nodes.
        (bool good, string text) = await client.TryGetAsync("/api/v1/nodes?limit=1", stopping);
        // A NodeList always has the field items.
        return good && JsonNode.Parse(text) is JsonObject list
            ? (list["items"] as JsonArray)!.Count + ((int?)list["metadata"]?["remainingItemCount"] ?? 0) : 0;
    }
}
