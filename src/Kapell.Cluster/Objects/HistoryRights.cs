using Kapell.Cluster.Pki;

namespace Kapell.Cluster.Objects;

/// <summary>
/// The RBAC rules of the history component, which reads all resources (of secrets only the names). Every authenticated user may query the
/// history; the API server filters out what that user may not list today.
/// </summary>
internal static class HistoryRights
{
    private const string Readers = "kapell:history-readers";

    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> EnsureAsync(ClusterClient client, CancellationToken stopping) =>
        await ComponentRights.EnsureAsync(client, ClusterUsers.Story, ["read * *", "get /kapell/writers", "get /kapell/store"], stopping)
        ?? await ComponentRights.EnsureAsync(client, Readers, "Group", "system:authenticated", ["get /kapell/history/*"], stopping);
}
