using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.Objects;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster.Volumes;

/// <summary>Finds the claims that get no copies, although their owner has reason to expect some.</summary>
internal static class UncopiedClaims
{
    /// <summary>Describes each claim whose <see cref="CopyPeriod"/> has no effect, because its volume is of another storage.</summary>
    public static async Task<List<ProblemException>> FindIdlePeriodsAsync(KubeClient client, CancellationToken stopping)
    {
        KubeObject[] periodic = [.. (await client.ListAsync(Resources.PersistentVolumeClaims, "", stopping)).Items.Where(HasPeriod)];
        if (periodic.Length == 0)
        {
            return [];
        }

        HashSet<string> foreign = [.. (await client.ListAsync(Resources.PersistentVolumes, "", stopping)).Items
            .Where(static volume => LocalClaims.Of(volume)?.IsProvisioned != true).Select(static volume => volume.Name)];
        return [.. periodic.Where(claim => foreign.Contains(claim.Spec.Text("volumeName"))).Select(static claim => new ProblemException(
            VisibleText.Line($"the claim {claim.Key} asks for copies, but gets none: only volumes of local-path are copied"),
            VisibleText.Line($"kubectl annotate pvc {claim.Name} --namespace {claim.Namespace} {CopyPeriod.Annotation}-; "
                + "and back it up with the tools of its storage")))];
    }

    /// <summary>Describes a claim of <see cref="LocalClaims.ListLostAsync"/>.</summary>
    public static ProblemException Describe(LocalClaim lost)
    {
        ObjectKey key = ClaimGroup.KeyOf(lost.Name);
        return new(VisibleText.Line($"the claim {key} has lost its PersistentVolume, so its files can be neither copied nor moved"),
            VisibleText.Line($"with a TIME before that deletion: kapell restore --at TIME --only {key.Namespace}/pvc/{key.Name}"));
    }

    private static bool HasPeriod(KubeObject claim) =>
        claim.Annotations.GetValueOrDefault(CopyPeriod.Annotation, CopyPeriod.Never) != CopyPeriod.Never;
}
