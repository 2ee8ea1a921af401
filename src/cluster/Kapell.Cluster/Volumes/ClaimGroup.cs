using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Core.Pods;
using Kapell.Kubelet.LocalPath;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster.Volumes;

/// <summary>Local claims that must be on one node, because pods use them together.</summary>
/// <param name="Pods">The pods that use them and have not finished.</param>
internal sealed record ClaimGroup(IReadOnlyList<LocalClaim> Claims, IReadOnlyList<KubeObject> Pods)
{
    /// <summary>The pods that a Deployment, a StatefulSet, a CronJob or a suspended Job would create for the claims.</summary>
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
        IReadOnlyList<KubeObject> pods = (await client.ListAsync(Resources.Pods, KeyOf(first.Name).Namespace, stopping)).Items;
        List<KubeObject> planned = await ListPlannedAsync(client, [first, .. all], stopping);
        for (ClaimGroup group = new([first], []); ;)
        {
            KubeObject[] users = [.. pods.Where(pod => !HasFinished(pod) && group.IsUsedBy(pod))];
            IEnumerable<string> used = users.SelectMany(static pod => ClaimsOf(pod).Except(EphemeralOf(pod)))
                .Concat(planned.Where(group.IsUsedBy).SelectMany(ClaimsOf));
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

    /// <summary>Makes a pod of each template, named after its workload, because that may have no pod at present.</summary>
    /// <param name="claims">The first names the namespace. A StatefulSet gets a pod for each ordinal that has one of them.</param>
    private static async Task<List<KubeObject>> ListPlannedAsync(KubeClient client, LocalClaim[] claims, CancellationToken stopping)
    {
        string space = KeyOf(claims[0].Name).Namespace;
        KubeObject PodOf(KubeObject workload, JsonElement template) => KubeObject.From(new JsonObject
        {
            ["metadata"] = new JsonObject { ["namespace"] = space, ["name"] = $"of {workload.Name}", ["uid"] = workload.Uid },
            ["spec"] = JsonObject.Create(template.Get("spec")),
        });

        IReadOnlyList<KubeObject> deployments = (await client.ListAsync(Resources.Deployments, space, stopping)).Items;
        IReadOnlyList<KubeObject> jobs = (await client.ListAsync(Resources.CronJobs, space, stopping)).Items;
        IReadOnlyList<KubeObject> sets = (await client.ListAsync(Resources.StatefulSets, space, stopping)).Items;
        IEnumerable<KubeObject> suspended =
            (await client.ListAsync(Resources.Jobs, space, stopping)).Items.Where(static job => job.Spec.Bool("suspend"));
        return
        [
            .. deployments.Concat(suspended).Select(workload => PodOf(workload, workload.Spec.Get("template"))),
            .. jobs.Select(job => PodOf(job, job.Spec.Get("jobTemplate", "spec").Get("template"))),
            .. sets.SelectMany(set => PodsOf(set, claims)),
        ];
    }

    private static IEnumerable<KubeObject> PodsOf(KubeObject set, LocalClaim[] claims)
    {
        string[] templates = [.. set.Spec.Items("volumeClaimTemplates").Select(static template => template.Get("metadata").Text("name"))];
        IEnumerable<string> ordinals =
            from claim in claims
            let ordinal = claim.Name[(claim.Name.LastIndexOf('-') + 1)..]
            where templates.Any(template => claim.Name == $"{set.Namespace}/{template}-{set.Name}-{ordinal}")
            select ordinal;
        foreach (string ordinal in ordinals.Distinct())
        {
            JsonObject spec = JsonNode.Parse(set.Spec.Get("template", "spec").GetRawText())!.AsObject();
            JsonArray volumes = spec["volumes"] as JsonArray ?? [];
            foreach (string template in templates)
            {
                JsonObject source = new() { ["claimName"] = $"{template}-{set.Name}-{ordinal}" };
                volumes.Add((JsonNode)new JsonObject { ["name"] = template, ["persistentVolumeClaim"] = source });
            }

            spec["volumes"] ??= volumes;
            JsonObject metadata = new() { ["namespace"] = set.Namespace, ["name"] = $"{set.Name}-{ordinal}", ["uid"] = set.Uid };
            yield return KubeObject.From(new JsonObject { ["metadata"] = metadata, ["spec"] = spec });
        }
    }

    private static IEnumerable<string> EphemeralOf(KubeObject pod) =>
        pod.Spec.Items("volumes").Where(static v => v.Has("ephemeral")).Select(v => $"{pod.Namespace}/{pod.Name}-{v.Text("name")}");

    private static IEnumerable<string> ClaimsOf(KubeObject pod) => PodReferences.ClaimsOf(pod).Select(claim => $"{pod.Namespace}/{claim}");
}
