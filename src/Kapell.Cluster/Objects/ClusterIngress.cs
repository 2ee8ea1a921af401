using System.Text.Json.Nodes;
using Kapell.Cluster.Pki;

namespace Kapell.Cluster.Objects;

/// <summary>Creates the default IngressClass and the ingress controller's RBAC rules.</summary>
internal static class ClusterIngress
{
    private const string Classes = "/apis/networking.k8s.io/v1/ingressclasses";

    private static readonly string[] Rules =
    [
        "read networking.k8s.io ingresses,ingressclasses", "update networking.k8s.io ingresses/status", "read core services,secrets",
        "read discovery.k8s.io endpointslices",
        "create,patch,update core,events.k8s.io events",
    ];

    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> EnsureAsync(ClusterClient client, CancellationToken stopping)
    {
        if (await ComponentRights.EnsureAsync(client, ClusterUsers.Ingress, Rules, stopping) is { } refusal)
        {
            return refusal;
        }

        (bool made, string text) = await client.TryCreateAsync(Classes, new JsonObject
        {
            ["apiVersion"] = "networking.k8s.io/v1", ["kind"] = "IngressClass",
            ["metadata"] = new JsonObject { ["name"] = "kapell",
                ["annotations"] = new JsonObject { ["ingressclass.kubernetes.io/is-default-class"] = "true" } },
            ["spec"] = new JsonObject { ["controller"] = "kapell.io/ingress" },
        }, stopping);
        return made ? null : text;
    }
}
