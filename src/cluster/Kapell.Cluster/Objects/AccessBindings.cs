using System.Text.Json.Nodes;
using Kapell.Component.Pki;

namespace Kapell.Cluster.Objects;

/// <summary>
/// Creates the ClusterRoleBindings for the cluster's own certificates: cluster-admin for the administrator's kubeconfig, and the kubelet
/// API for the API server. Existing bindings are never overwritten, so an administrator can change them.
/// </summary>
internal static class AccessBindings
{
    private const string Path = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";

    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> EnsureAsync(ClusterClient client, CancellationToken stopping) =>
        await EnsureAsync(client, ClusterUsers.Administrators, "cluster-admin", "Group", ClusterUsers.Administrators, stopping)
        ?? await EnsureAsync(client, "kapell:apiserver-kubelet-client", "system:kubelet-api-admin", "User", ClusterUsers.KubeletClient,
            stopping);

    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> EnsureAsync(ClusterClient client, string name, string role, string kind, string subject,
        CancellationToken stopping)
    {
        JsonObject binding = new()
        {
            ["apiVersion"] = "rbac.authorization.k8s.io/v1", ["kind"] = "ClusterRoleBinding",
            ["metadata"] = new JsonObject { ["name"] = name },
            ["roleRef"] = new JsonObject { ["apiGroup"] = "rbac.authorization.k8s.io", ["kind"] = "ClusterRole", ["name"] = role },
            ["subjects"] = new JsonArray(
                new JsonObject { ["apiGroup"] = "rbac.authorization.k8s.io", ["kind"] = kind, ["name"] = subject }),
        };
        (bool made, string text) = await client.TryCreateAsync(Path, binding, stopping);
        return made ? null : text;
    }
}
