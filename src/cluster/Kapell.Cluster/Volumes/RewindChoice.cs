using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Lifecycle;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Volumes;

/// <summary>Chooses the copies for <c>kapell volumes restore</c>, so that the claims of a pod get files of one moment.</summary>
/// <param name="all">This server's copies of all volumes.</param>
internal sealed class RewindChoice(IReadOnlyList<SavedCopy> all, DateTimeOffset at)
{
    public const string AloneFlag = "alone";

    /// <summary>True takes each claim's last copy, even if it is not whole.</summary>
    public bool AcceptsDamage { get; init; }

    private string Until => at == Timeline.End ? "" : $" from {at.UtcDateTime:yyyy-MM-dd HH:mm:ss}Z or before";

    /// <param name="group">The group of the first claim.</param>
    /// <param name="isAlone">True allows leaving some of the group out.</param>
    /// <exception cref="UpException">A claim is not of the group, or one of the group that has a copy is left out.</exception>
    public void CheckCompanions(LocalClaim[] claims, ClaimGroup group, bool isAlone)
    {
        if (claims.FirstOrDefault(claim => !group.Claims.Contains(claim) || claim.Node != claims[0].Node) is { } stranger)
        {
            throw new UpException($"no pod uses {stranger.Name} together with {claims[0].Name}", "restore each with a command of its own");
        }

        LocalClaim[] others = [.. group.Claims.Except(claims).Where(other => SavedCopy.Best(CopiesOf(other), at) is not null)];
        if (others.Length > 0 && !isAlone)
        {
            throw new UpException(
                $"the pods of {claims[0].Name} also use {NamesOf(others, " and ")}, whose newer files may not fit its copy",
                $"kapell volumes restore {NamesOf([.. claims, .. others], " ")}, with the same flags, gives them files of one moment, "
                    + $"as a database and its log need. If they are independent, add --{AloneFlag}");
        }
    }

    /// <exception cref="UpException">A claim has no copy, or they have none of one moment.</exception>
    public Dictionary<LocalClaim, SavedCopy> Of(LocalClaim[] claims)
    {
        Dictionary<LocalClaim, SavedCopy> last = [];
        foreach (LocalClaim claim in claims)
        {
            SavedCopy copy = SavedCopy.Best(CopiesOf(claim), at) ?? throw new UpException(
                $"this server has no copy of {claim.Name}{Until}", "choose a later moment, or a server that kapell volumes names. For "
                    + "backups elsewhere, or a claim that was created anew: kapell restore SOURCE --at TIME --only "
                    + claim.Name.Replace("/", "/pvc/", StringComparison.Ordinal));
            last[claim] = AcceptsDamage ? copy.Newer ?? copy : copy;
        }

        if (claims.Length == 1 || AcceptsDamage)
        {
            return last;
        }

        SavedCopy[] together = SavedCopy.Together([.. claims.Select(CopiesOf)], at)
            ?? throw new UpException($"this server has no whole copies of {NamesOf(claims, " and ")} of one moment{Until}",
                $"choose another moment; --{ClusterBackup.AcceptDamageFlag} takes the last copy of each");
        return claims.Zip(together).ToDictionary();
    }

    private static string NamesOf(LocalClaim[] claims, string between) => string.Join(between, claims.Select(static claim => claim.Name));

    private SavedCopy[] CopiesOf(LocalClaim claim) => [.. all.Where(copy => copy.Volume == claim.Volume)];
}
