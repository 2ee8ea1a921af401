using System.Text.Json.Nodes;
using Kapell.Component.Pki;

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
        "read apiextensions.k8s.io customresourcedefinitions", "read core namespaces,configmaps",
        "read gateway.networking.k8s.io gatewayclasses,gateways,httproutes,grpcroutes,tlsroutes,referencegrants,backendtlspolicies",
        "update gateway.networking.k8s.io gatewayclasses/status,gateways/status,httproutes/status,grpcroutes/status,tlsroutes/status,"
            + "backendtlspolicies/status",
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
