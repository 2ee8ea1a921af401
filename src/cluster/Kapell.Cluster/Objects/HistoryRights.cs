using Kapell.Component.Pki;

namespace Kapell.Cluster.Objects;

/// <summary>
/// The RBAC rules of the history component, which reads all resources. Every authenticated user may query the history; the API server
/// restricts the search to what that user may list today.
/// </summary>
internal static class HistoryRights
{
    private const string Readers = "kapell:history-readers";

    /// <returns>The error text, or null on success.</returns>
    public static async Task<string?> EnsureAsync(ClusterClient client, CancellationToken stopping) =>
        await ComponentRights.EnsureAsync(client, ClusterUsers.Story,
            ["read * *", "get /kapell/writers", "get /kapell/store", "get /kapell/encrypted"], stopping)
        ?? await ComponentRights.EnsureAsync(client, Readers, "Group", "system:authenticated", ["get /kapell/history/*"], stopping);
}
