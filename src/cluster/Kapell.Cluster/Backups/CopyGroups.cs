using Kapell.Cluster.Objects;
using Kapell.Lifecycle;

namespace Kapell.Cluster.Backups;

/// <summary>
/// Finds the claims of one node that must be copied together, because pods use them together, now or at their next start. Each member of a
/// group finds the same group, so the order in which a backup meets them does not matter.
/// </summary>
/// <param name="Wanted">The claims that may be copied. A released volume still has the name of its claim, as its successor has.</param>
/// <param name="Bound">All bound claims. One that is left out of backups still ties the other claims of its pods together.</param>
/// <param name="MountedWithAsync">Returns the volumes that the kubelet has mounted with a claim; null if its folder is missing.</param>
internal sealed record CopyGroups(
    LocalClaim[] Wanted, LocalClaim[] Bound, ClaimUsers Users, Func<LocalClaim, Task<string[]?>> MountedWithAsync)
{
    /// <summary>True for a claim that this backup has dealt with.</summary>
    public Predicate<LocalClaim> IsSaved { get; init; } = static _ => false;

    /// <summary>Returns a claim and then the others of its group, and whether one is left out because its folder is missing.</summary>
    /// <param name="mounted">What <see cref="MountedWithAsync"/> has returned for the claim.</param>
    public async Task<(LocalClaim[] Claims, bool LacksOne)> OfAsync(LocalClaim first, string[] mounted)
    {
        List<LocalClaim> group = [first];
        HashSet<LocalClaim> seen = [first];
        Queue<LocalClaim> found = new(NeighboursOf(first, mounted).Where(seen.Add));
        while (found.TryDequeue(out LocalClaim? member))
        {
            if (await MountedWithAsync(member) is not { } ofMember)
            {
                continue;
            }

            group.Add(member);
            foreach (LocalClaim other in NeighboursOf(member, ofMember).Where(seen.Add))
            {
                found.Enqueue(other);
            }
        }

        return ([.. group], seen.Count > group.Count);
    }

    private IEnumerable<LocalClaim> NeighboursOf(LocalClaim claim, string[] mounted)
    {
        // An ephemeral volume may be copied apart from its pod's claims. It ends with its pod, so they need not fit each other.
        bool IsSettled(LocalClaim other) => IsSaved(other) && (IsEphemeral(other) || IsEphemeral(claim));
        IEnumerable<LocalClaim> planned = Bound.Contains(claim) ? ClaimGroup.Of(claim, Bound, Users).Claims.Intersect(Wanted) : [];
        return Wanted.Where(other => mounted.Contains(other.Volume) && !IsSettled(other)).Concat(planned);
    }

    private bool IsEphemeral(LocalClaim claim) => ClaimGroup.Of(claim, Bound, Users).IsEphemeral;
}
