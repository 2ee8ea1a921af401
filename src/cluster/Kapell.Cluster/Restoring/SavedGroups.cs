using Kapell.Client;
using Kapell.Cluster.Objects;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster.Restoring;

/// <summary>Finds the claims that shared a pod in a backup. A database with its log on a second claim needs both of one moment.</summary>
/// <param name="backup">The client of the temporary cluster that serves the backup.</param>
internal sealed class SavedGroups(KubeClient backup, BackupVolumes files)
{
    private Dictionary<LocalClaim, KubeObject>? _volumes;

    /// <summary>Returns the volumes of a claim's companions, as far as the backup has their files.</summary>
    public async Task<KubeObject[]> SavedCompanionsAsync(LocalClaim claim, CancellationToken stopping) =>
        Array.FindAll(await CompanionsAsync(claim, stopping), volume => files.IsSaved(volume.Name));

    public async Task<KubeObject[]> CompanionsAsync(LocalClaim claim, CancellationToken stopping)
    {
        Dictionary<LocalClaim, KubeObject> volumes = _volumes ??= await ClaimGroup.ListAsync(backup, stopping);
        ClaimGroup group = await ClaimGroup.OfAsync(backup, claim, volumes.Keys, stopping);
        return [.. group.Claims.Where(other => other.Volume != claim.Volume).Select(other => volumes[other])];
    }
}
