using Kapell.Base;
using Kapell.Cluster.Backups;
using Kapell.Cluster.Objects;
using Kapell.Core.Pods;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster.Volumes;

/// <summary>A checked move of some claims to one node.</summary>
/// <param name="Copies">The copy that stands in for each claim of a lost node.</param>
internal sealed record VolumeMove(ClaimGroup Group, string Target, IReadOnlyDictionary<LocalClaim, SavedCopy> Copies)
{
    /// <summary>The bytes that the target gets.</summary>
    public long Bytes { get; init; }

    /// <summary>The copies on other running servers that are much newer than this server's.</summary>
    public IReadOnlyList<PlacedCopy> NewerElsewhere { get; init; } = [];

    /// <inheritdoc cref="CopyChoice.Doubts"/>
    public IReadOnlyList<string> Doubts { get; init; } = [];

    /// <summary>See <see cref="NodeVolumes.FindErasureAsync"/>.</summary>
    public string? Erasure { get; init; }

    /// <summary>The claims whose files the target has already.</summary>
    public HashSet<LocalClaim> InPlace => [.. Copies.Where(static copy => copy.Value == SavedCopy.Restored).Select(static c => c.Key)];

    /// <summary>True if some claims get a copy, and others a copy of another moment, or keep their newer files.</summary>
    public bool IsMixed
    {
        get
        {
            SavedCopy[] saved = [.. Copies.Values.Where(static copy => copy != SavedCopy.Empty && copy != SavedCopy.Restored)];
            bool keepsFiles = Group.Claims.Any(claim => Copies.GetValueOrDefault(claim, SavedCopy.Restored) == SavedCopy.Restored);
            return saved.Any(copy => !copy.IsBeside(saved[0]) || (keepsFiles && !copy.IsEmpty));
        }
    }

    /// <summary>True if both moves stop ready pods of one controller. Replicas may need each other in order to start.</summary>
    public bool StopsReplicaOf(VolumeMove other) => Copies.Count == 0 && ControllersOf(this).Intersect(ControllersOf(other)).Any();

    public IEnumerable<string> Describe(DateTimeOffset now) => Group.Claims.Select(claim => VisibleText.Line(
        Copies.GetValueOrDefault(claim) switch
        {
            null when claim.Node == Target => $"{claim.Name} stays on {Target}",
            null => $"{claim.Name} goes from {claim.Node} to {Target}",
            var copy when copy == SavedCopy.Empty => $"{claim.Name} has no copy, and starts EMPTY on {Target}",
            var copy when copy == SavedCopy.Restored => $"{claim.Name} goes to {Target} with the files that are there in "
                + $"volumes/{claim.Volume}; anything later that only the disk of {claim.Node} has is lost",
            var copy => $"{claim.Name} goes to {Target} as of {(copy.LeftOn is var (node, _) ? $"its move from {node} at " : "")}"
                + $"{copy.Describe(now)}; what was written on {claim.Node} since then is lost"
                + (copy.Damage is null ? copy.OfferOther(claim.Name, now) : $". Its newest copy is DAMAGED: {copy.Damage}"),
        })).Concat(NewerElsewhere.Select(copy => VisibleText.Line(
            $"warning: {copy.Place} has a newer copy of {copy.Volume}, {SavedCopy.AgeOf(copy.Time, now)} old; run the command there")))
        .Concat(Doubts.Append(Erasure).OfType<string>().Distinct().Select(static line => VisibleText.Line($"warning: {line}")))
        .Concat(WarnOfMix());

    private static IEnumerable<string> ControllersOf(VolumeMove move) => move.Group.Pods.Where(static pod => pod.IsReady())
        .SelectMany(static pod => pod.Metadata.Items("ownerReferences")).Select(static owner => owner.Text("uid"));

    private IEnumerable<string> WarnOfMix()
    {
        if (IsMixed)
        {
            IEnumerable<string> filled = Group.Claims.Where(c => Copies.GetValueOrDefault(c) != SavedCopy.Empty).Select(static c => c.Name);
            yield return VisibleText.Line("warning: these files are of different moments. If they must fit together, as a database and "
                + $"its log, stop their pods first, and run afterwards: kapell volumes restore {string.Join(' ', filled)}");
        }
    }
}
