using Kapell.Machinery;

namespace Kapell.Cluster.Migration;

/// <summary>Finds the claims that a cluster deletes as soon as their pod ends. Pure.</summary>
internal static class DoomedClaims
{
    /// <param name="pods">The pods that are about to be stopped.</param>
    public static IEnumerable<KubeObject> Of(IReadOnlyCollection<KubeObject> pods, IEnumerable<KubeObject> claims)
    {
        HashSet<ObjectKey> mounted = [.. pods.SelectMany(PodFence.ClaimsOf)];
        HashSet<string> uids = [.. pods.Select(static pod => pod.Uid)];
        return claims.Where(claim => mounted.Contains(claim.Key) && claim.Spec.Text("volumeName").Length > 0
            && (claim.IsDeleting || claim.Metadata.Items("ownerReferences").Any(owner => uids.Contains(owner.Text("uid")))));
    }

    public static bool KeepsFiles(KubeObject claim, IEnumerable<KubeObject> volumes) => volumes.Any(volume =>
        volume.Name == claim.Spec.Text("volumeName") && volume.Spec.Text("persistentVolumeReclaimPolicy") == "Retain");

    public static string Describe(KubeObject claim) =>
        $"the claim {claim.Key} {(claim.IsDeleting ? "is being deleted" : "belongs to its pod")}, and would end with that pod";

    public static string Advice(KubeObject claim) => $"give the volume {claim.Spec.Text("volumeName")} the reclaim policy Retain";
}
