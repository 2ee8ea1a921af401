using System.Text.Json.Nodes;
using Kapell.Component.Pki;

namespace Kapell.Cluster.Objects;

/// <summary>
/// Creates the ClusterRoleBindings for the cluster's own certificates: cluster-admin for the administrator's kubeconfig, and the kubelet
/// API for the API server. Existing bindings are never overwritten, so an administrator can change them.
/// </summary>
internal static class AccessBindings
{
    /// <param name="resource"><c>roles</c> or <c>rolebindings</c>.</param>
    /// <param name="space">Null for the cluster-wide form of that resource.</param>
    public static string PathOf(string resource, string? space) =>
        "/apis/rbac.authorization.k8s.io/v1/" + (space is null ? "cluster" : $"namespaces/{space}/") + resource;

    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> EnsureAsync(ClusterClient client, CancellationToken stopping) =>
        await EnsureAsync(client, ClusterUsers.Administrators, "cluster-admin", "Group", ClusterUsers.Administrators, stopping)
        ?? await EnsureAsync(client, "kapell:apiserver-kubelet-client", "system:kubelet-api-admin", "User", ClusterUsers.KubeletClient,
            stopping);

    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> EnsureAsync(ClusterClient client, string name, string role, string kind, string subject,
        CancellationToken stopping, string? space = null)
    {
        string roleKind = space is null ? "ClusterRole" : "Role";
        JsonObject binding = new()
        {
            ["apiVersion"] = "rbac.authorization.k8s.io/v1", ["kind"] = roleKind + "Binding",
            ["metadata"] = new JsonObject { ["name"] = name },
            ["roleRef"] = new JsonObject { ["apiGroup"] = "rbac.authorization.k8s.io", ["kind"] = roleKind, ["name"] = role },
            ["subjects"] = new JsonArray(
                new JsonObject { ["apiGroup"] = "rbac.authorization.k8s.io", ["kind"] = kind, ["name"] = subject }),
        };
        (bool made, string text) = await client.TryCreateAsync(PathOf("rolebindings", space), binding, stopping);
        return made ? null : text;
    }
}
