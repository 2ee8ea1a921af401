using Kapell.Cluster.Pki;

namespace Kapell.Cluster.Objects;

/// <summary>
/// The part that keeps the history reads all resources, of secrets only the names. Everybody who is known may ask about the past; the API
/// server leaves out what they may not list today.
/// </summary>
internal static class HistoryRights
{
    private const string Readers = "kapell:history-readers";

    /// <returns>Why it could not be done, or null.</returns>
    public static async Task<string?> EnsureAsync(ClusterClient client, CancellationToken stopping) =>
        await ComponentRights.EnsureAsync(client, ClusterUsers.Story, ["read * *", "get /kapell/writers", "get /kapell/store"], stopping)
        ?? await ComponentRights.EnsureAsync(client, Readers, "Group", "system:authenticated", ["get /kapell/history/*"], stopping);
}
