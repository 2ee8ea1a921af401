using System.Text.Json.Nodes;
using Kapell.Core.Tokens;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>The RBAC roles and bindings for joining machines and worker nodes. They exist only after the first invitation.</summary>
internal static class JoinRights
{
    /// <summary>The group of the bootstrap tokens for worker nodes.</summary>
    public const string Newcomers = "system:bootstrappers:kapell";

    /// <summary>The group of the bootstrap tokens for servers. It may create certificate requests, but gets no node certificate.</summary>
    public const string NewServers = "system:bootstrappers:kapell-servers";

    private const string Nodes = "system:nodes";
    private const string Approver = "system:serviceaccount:kube-system:certificate-controller";
    private const string ReaderRole = "kapell:cluster-info";
    private const string Requests = "system:certificates.k8s.io:certificatesigningrequests";
    private const string Rbac = "rbac.authorization.k8s.io";

    /// <summary>The ConfigMap with the time of each removal, from which on the API server refuses a machine's certificates.</summary>
    public static readonly ObjectKey RemovedNodes = new("kube-system", "kapell-removed-nodes");

    /// <param name="disabled">The components that are disabled in the cluster.</param>
    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> EnsureAsync(ClusterClient client, IReadOnlyList<string> disabled, CancellationToken stopping) =>
        await EnsureReadersAsync(client, stopping)
        ?? await AccessBindings.EnsureAsync(client, "kapell:newcomers-ask", "system:node-bootstrapper", "Group", Newcomers, stopping)
        ?? await AccessBindings.EnsureAsync(client, "kapell:new-servers-ask", "system:node-bootstrapper", "Group", NewServers,
            stopping)
        ?? await AccessBindings.EnsureAsync(client, "kapell:newcomers-become-nodes", Requests + ":nodeclient", "Group", Newcomers, stopping)
        ?? await AccessBindings.EnsureAsync(client, "kapell:nodes-renew", Requests + ":selfnodeclient", "Group", Nodes, stopping)
        ?? await AccessBindings.EnsureAsync(client, "kapell:kubelet-serving-approver",
            "system:certificates.k8s.io:kubelet-serving-approver", "User", Approver, stopping)
        ?? await ComponentRights.EnsureAsync(client, Grant.Workers(disabled), stopping);

    /// <summary>Gives worker nodes the rules of this release, if machines were invited before.</summary>
    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> RenewAsync(ClusterClient client, IReadOnlyList<string> disabled, CancellationToken stopping) =>
        await ExistAsync(client, stopping) ? await ComponentRights.EnsureAsync(client, Grant.Workers(disabled), stopping) : null;

    public static async Task<bool> ExistAsync(ClusterClient client, CancellationToken stopping) =>
        await client.TryReadAsync($"/apis/{Rbac}/v1/clusterroles/{Grant.Workers([]).Role}", stopping) is not null;

    /// <summary>Lets all users read cluster-info, including anonymous ones.</summary>
    private static async Task<string?> EnsureReadersAsync(ClusterClient client, CancellationToken stopping)
    {
        string path = $"/apis/{Rbac}/v1/namespaces/{ClusterInfo.Key.Namespace}/";
        (bool made, string text) = await client.TryCreateAsync(path + "roles", new JsonObject
        {
            ["apiVersion"] = Rbac + "/v1", ["kind"] = "Role", ["metadata"] = new JsonObject { ["name"] = ReaderRole },
            ["rules"] = new JsonArray(new JsonObject
            {
                ["apiGroups"] = new JsonArray(""), ["resources"] = new JsonArray("configmaps"),
                ["resourceNames"] = new JsonArray(ClusterInfo.Key.Name), ["verbs"] = new JsonArray("get"),
            }),
        }, stopping);
        if (made)
        {
            (made, text) = await client.TryCreateAsync(path + "rolebindings", new JsonObject
            {
                ["apiVersion"] = Rbac + "/v1", ["kind"] = "RoleBinding", ["metadata"] = new JsonObject { ["name"] = ReaderRole },
                ["roleRef"] = new JsonObject { ["apiGroup"] = Rbac, ["kind"] = "Role", ["name"] = ReaderRole },
                ["subjects"] = new JsonArray([.. new[] { "system:authenticated", "system:unauthenticated" }.Select(static g =>
                    (JsonNode)new JsonObject { ["apiGroup"] = Rbac, ["kind"] = "Group", ["name"] = g })]),
            }, stopping);
        }

        return made ? null : text;
    }
}
