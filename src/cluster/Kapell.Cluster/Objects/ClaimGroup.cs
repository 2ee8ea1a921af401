using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Core.Pods;
using Kapell.Kubelet.LocalPath;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>Local claims that must be on one node, because pods use them together.</summary>
/// <param name="Pods">The pods that use them and have not finished.</param>
internal sealed record ClaimGroup(IReadOnlyList<LocalClaim> Claims, IReadOnlyList<KubeObject> Pods)
{
    /// <summary>The sentence that follows any advice to scale a workload down.</summary>
    public const string ScalingCaveat = "A StatefulSet with whenScaled: Delete would lose its claims, so first set that to Retain";

    /// <summary>Those of <see cref="ClaimUsers.Planned"/> that use the claims.</summary>
    public IReadOnlyList<KubeObject> Planned { get; init; } = [];

    public string Namespace => KeyOf(Claims[0].Name).Namespace;

    /// <summary>True if the claim is a generic ephemeral volume, which goes with its pod.</summary>
    public bool IsEphemeral => Claims is [var only] && Pods.Any(pod => EphemeralOf(pod).Contains(only.Name));

    /// <param name="claim">NAMESPACE/NAME.</param>
    public static ObjectKey KeyOf(string claim) => new(claim.Split('/')[0], claim.Split('/')[^1]);

    /// <summary>Lists the bound volumes that are tied to one node.</summary>
    public static async Task<Dictionary<LocalClaim, KubeObject>> ListAsync(KubeClient client, CancellationToken stopping)
    {
        Dictionary<LocalClaim, KubeObject> found = [];
        foreach (KubeObject volume in (await client.ListAsync(Resources.PersistentVolumes, "", stopping)).Items)
        {
            // A restore into a new claim holds its volume before the two are bound.
            if ((volume.Status.Text("phase") == "Bound" || VolumeHold.Of(volume) is not null) && LocalClaims.Of(volume) is { } claim)
            {
                found[claim] = volume;
            }
        }

        return found;
    }

    /// <exception cref="UpException">There is no such claim, or its volume is not of the storage class local-path.</exception>
    public static LocalClaim Find(IEnumerable<LocalClaim> all, string name) =>
        all.FirstOrDefault(claim => claim.Name == name && claim.IsProvisioned)
        ?? throw new UpException($"there is no claim {name} with a local-path volume",
            "kapell volumes lists them; kapell restore --help shows how --only brings a deleted claim back");

    /// <summary>Finds the claims that are tied to one by their pods, also by those that are <see cref="Planned"/>.</summary>
    public static async Task<ClaimGroup> OfAsync(
        KubeClient client, LocalClaim first, IEnumerable<LocalClaim> all, CancellationToken stopping)
    {
        IEnumerable<string> names = all.Append(first).Select(static claim => claim.Name);
        return Of(first, all, await ClaimUsers.ListAsync(client, KeyOf(first.Name).Namespace, names, stopping));
    }

    /// <inheritdoc cref="OfAsync"/>
    public static ClaimGroup Of(LocalClaim first, IEnumerable<LocalClaim> all, ClaimUsers candidates)
    {
        (IReadOnlyList<KubeObject> pods, IReadOnlyList<KubeObject> planned) = candidates;
        for (ClaimGroup group = new([first], []); ;)
        {
            KubeObject[] users = [.. pods.Where(pod => !HasFinished(pod) && group.IsUsedBy(pod))];
            IEnumerable<string> used =
                users.Concat(planned.Where(group.IsUsedBy)).SelectMany(static pod => ClaimsOf(pod).Except(EphemeralOf(pod)));
            LocalClaim[] claims = [.. group.Claims.Union(all.IntersectBy(used, static claim => claim.Name))];
            if (claims.Length == group.Claims.Count || users.SelectMany(EphemeralOf).Contains(first.Name))
            {
                return group with { Pods = users, Planned = [.. planned.Where(group.IsUsedBy)] };
            }

            group = new ClaimGroup(claims, users);
        }
    }

    public static bool HasFinished(KubeObject pod) => pod.Status.Text("phase") is "Succeeded" or "Failed";

    public bool IsUsedBy(KubeObject pod) => Claims.IntersectBy(ClaimsOf(pod), static claim => claim.Name).Any();

    /// <summary>Lists the pods that use the claims now, also the finished ones.</summary>
    public async Task<KubeObject[]> ListPodsAsync(KubeClient client, CancellationToken stopping) =>
        [.. (await client.ListAsync(Resources.Pods, Namespace, stopping)).Items.Where(IsUsedBy)];

    public override string ToString() => string.Join(" and ", Claims.Select(static claim => claim.Name));

    private static IEnumerable<string> EphemeralOf(KubeObject pod) =>
        pod.Spec.Items("volumes").Where(static v => v.Has("ephemeral")).Select(v => $"{pod.Namespace}/{pod.Name}-{v.Text("name")}");

    private static IEnumerable<string> ClaimsOf(KubeObject pod) => PodReferences.ClaimsOf(pod).Select(claim => $"{pod.Namespace}/{claim}");
}
