using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>The pods of a namespace, and those that its workloads would create. A stopped pod's claims still belong together.</summary>
/// <param name="Planned">The pods of Deployments, StatefulSets, CronJobs and suspended Jobs, whether they exist or not.</param>
internal sealed record ClaimUsers(IReadOnlyList<KubeObject> Pods, IReadOnlyList<KubeObject> Planned)
{
    /// <summary>The annotation of a planned pod whose Deployment is paused.</summary>
    public const string Paused = "paused";

    public static GroupVersionResource[] Kinds { get; } =
        [Resources.Pods, Resources.Deployments, Resources.CronJobs, Resources.StatefulSets, Resources.Jobs];

    /// <param name="claims">Claims as NAMESPACE/NAME. A StatefulSet gets a pod for each ordinal that has one of them.</param>
    public static async Task<ClaimUsers> ListAsync(KubeClient client, string space, IEnumerable<string> claims, CancellationToken stopping)
    {
        Dictionary<GroupVersionResource, IReadOnlyList<KubeObject>> objects = [];
        foreach (GroupVersionResource resource in Kinds)
        {
            objects[resource] = (await client.ListAsync(resource, space, stopping)).Items;
        }

        return Among(objects, space, claims);
    }

    /// <inheritdoc cref="ListAsync"/>
    /// <param name="objects">The namespace's objects of all <see cref="Kinds"/>.</param>
    public static ClaimUsers Among(
        Dictionary<GroupVersionResource, IReadOnlyList<KubeObject>> objects, string space, IEnumerable<string> claims)
    {
        string[] own = [.. claims.Where(claim => claim.StartsWith(space + "/", StringComparison.Ordinal))];
        return new ClaimUsers(objects[Resources.Pods], PlannedAmong(objects, space, own));
    }

    /// <summary>Makes a pod of each template, named after its workload, because that may have no pod at present.</summary>
    private static List<KubeObject> PlannedAmong(
        Dictionary<GroupVersionResource, IReadOnlyList<KubeObject>> objects, string space, string[] claims)
    {
        KubeObject PodOf(KubeObject workload, JsonElement template) => KubeObject.From(new JsonObject
        {
            ["metadata"] = new JsonObject
            {
                ["namespace"] = space,
                ["name"] = $"of {workload.Name}",
                ["uid"] = workload.Uid,
                ["annotations"] = workload.Spec.Bool("paused") ? new JsonObject { [Paused] = "true" } : [],
            },
            ["spec"] = JsonObject.Create(template.Get("spec")),
        });

        IEnumerable<KubeObject> suspended = objects[Resources.Jobs].Where(static job => job.Spec.Bool("suspend"));
        return
        [
            .. objects[Resources.Deployments].Concat(suspended).Select(workload => PodOf(workload, workload.Spec.Get("template"))),
            .. objects[Resources.CronJobs].Select(job => PodOf(job, job.Spec.Get("jobTemplate", "spec").Get("template"))),
            .. objects[Resources.StatefulSets].SelectMany(set => PodsOf(set, claims)),
        ];
    }

    private static IEnumerable<KubeObject> PodsOf(KubeObject set, string[] claims)
    {
        string[] templates = [.. set.Spec.Items("volumeClaimTemplates").Select(static template => template.Get("metadata").Text("name"))];
        IEnumerable<string> ordinals =
            from claim in claims
            let ordinal = claim[(claim.LastIndexOf('-') + 1)..]
            where templates.Any(template => claim == $"{set.Namespace}/{template}-{set.Name}-{ordinal}")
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
}
