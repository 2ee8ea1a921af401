using System.Text.Json.Nodes;
using Kapell.Traffic.Annotations;

namespace Kapell.Cluster.Objects;

/// <summary>Creates the default IngressClass and the ingress controller's RBAC rules.</summary>
internal static class ClusterIngress
{
    private const string Classes = "/apis/networking.k8s.io/v1/ingressclasses";
    private const string Definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> EnsureAsync(ClusterClient client, IReadOnlyList<string> moreClasses, CancellationToken stopping)
    {
        if (await ComponentRights.EnsureAsync(client, Grant.Ingress, stopping) is { } refusal)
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
        if (made && new IngressClasses(moreClasses).HasTraefik)
        {
            (made, text) = await client.TryCreateAsync(Definitions, MiddlewareDefinition(), stopping);
        }

        return made ? null : text;
    }

    /// <summary>Defines Traefik's Middlewares without a schema. A definition that the cluster already has stays as it is.</summary>
    private static JsonObject MiddlewareDefinition()
    {
        JsonObject anything = new() { ["type"] = "object", ["x-kubernetes-preserve-unknown-fields"] = true };
        JsonObject version = new() { ["name"] = TraefikMiddlewares.Version, ["served"] = true, ["storage"] = true };
        version["schema"] = new JsonObject { ["openAPIV3Schema"] = anything };
        return new JsonObject
        {
            ["apiVersion"] = "apiextensions.k8s.io/v1",
            ["kind"] = "CustomResourceDefinition",
            ["metadata"] = new JsonObject { ["name"] = "middlewares." + TraefikMiddlewares.Group },
            ["spec"] = new JsonObject
            {
                ["group"] = TraefikMiddlewares.Group,
                ["scope"] = "Namespaced",
                ["names"] = new JsonObject { ["kind"] = "Middleware", ["plural"] = "middlewares" },
                ["versions"] = new JsonArray(version),
            },
        };
    }
}
