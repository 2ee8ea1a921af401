using System.Text.Json.Nodes;
using Kapell.Kubelet.LocalPath;

namespace Kapell.Cluster.Objects;

/// <summary>Creates the default StorageClass and the local-path provisioner's RBAC rules.</summary>
internal static class ClusterStorage
{
    private const string Classes = "/apis/storage.k8s.io/v1/storageclasses";

    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> EnsureAsync(ClusterClient client, CancellationToken stopping)
    {
        if (await ComponentRights.EnsureAsync(client, Grant.LocalPath, stopping) is { } refusal)
        {
            return refusal;
        }

        return await EnsureClassAsync(client, "local-path", isDefault: true, stopping);
    }

    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> EnsureClassAsync(ClusterClient client, string name, bool isDefault, CancellationToken stopping)
    {
        (bool made, string text) = await client.TryCreateAsync(Classes, new JsonObject
        {
            ["apiVersion"] = "storage.k8s.io/v1", ["kind"] = "StorageClass",
            ["metadata"] = new JsonObject { ["name"] = name,
                ["annotations"] = new JsonObject { ["storageclass.kubernetes.io/is-default-class"] = isDefault ? "true" : "false" } },
            ["provisioner"] = LocalPathName.Provisioner, ["reclaimPolicy"] = "Delete",
            ["volumeBindingMode"] = "WaitForFirstConsumer", ["allowVolumeExpansion"] = true,
        }, stopping);
        return made ? null : text;
    }
}
