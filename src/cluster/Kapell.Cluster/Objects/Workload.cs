using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>A Deployment, StatefulSet, DaemonSet, CronJob or lone ReplicaSet, or an operator's object, with all its pods.</summary>
internal sealed record Workload(string Kind, KubeObject Object, KubeObject[] Pods)
{
    /// <summary>True if no pod serves. A StatefulSet needs more than half of its pods, because its program may need a quorum.</summary>
    public bool IsDown
    {
        get
        {
            int ready = Pods.Count(static pod => pod.IsReady() && !pod.IsDeleting);
            long wanted = Kind switch
            {
                "DaemonSet" => Object.Status.Long("desiredNumberScheduled"),
                "CronJob" => Object.Status.Items("active").Count(),
                _ => Object.Spec.Long("replicas", Pods.Length),
            };
            return !Object.IsDeleting && wanted > 0 && (Kind == "StatefulSet" ? 2 * ready <= wanted : ready == 0);
        }
    }

    /// <param name="pods">All pods of the cluster.</param>
    public static async Task<List<Workload>> ListAsync(KubeClient client, IEnumerable<KubeObject> pods, CancellationToken stopping)
    {
        async Task<IReadOnlyList<KubeObject>> AllAsync(GroupVersionResource resource) =>
            (await client.ListAsync(resource, "", stopping)).Items;

        IReadOnlyList<KubeObject> sets = await AllAsync(Resources.ReplicaSets), deployments = await AllAsync(Resources.Deployments);
        IReadOnlyList<KubeObject> schedules = await AllAsync(Resources.CronJobs);
        HashSet<string> tops = [.. deployments.Concat(schedules).Select(static top => top.Uid)];
        Dictionary<string, string> parents = sets.Concat(schedules.Count > 0 ? await AllAsync(Resources.Jobs) : [])
            .Where(child => tops.Contains(OwnerOf(child))).ToDictionary(static child => child.Uid, OwnerOf);
        ILookup<string, KubeObject> podsOf = pods.ToLookup(pod => parents.GetValueOrDefault(OwnerOf(pod), OwnerOf(pod)));
        IEnumerable<Workload> Of(string kind, IEnumerable<KubeObject> all) =>
            all.Select(one => new Workload(kind, one, [.. podsOf[one.Uid]]));
        return
        [
            .. Of("Deployment", deployments), .. Of("ReplicaSet", sets.Where(set => !parents.ContainsKey(set.Uid))),
            .. Of("StatefulSet", await AllAsync(Resources.StatefulSets)), .. Of("DaemonSet", await AllAsync(Resources.DaemonSets)),
            .. Of("CronJob", schedules), .. podsOf.Select(OfOperator).OfType<Workload>(),
        ];
    }

    /// <summary>Stands in for an owner of another kind, known only by its pods. Hosted clusters report by themselves.</summary>
    private static Workload? OfOperator(IEnumerable<KubeObject> pods)
    {
        KubeObject[] lasting = [.. pods.Where(static pod => pod.Spec.Text("restartPolicy") == "Always")];
        JsonElement owner = lasting.Length > 0 ? ControllerOf(lasting[0]) : default;
        if (lasting.Length == 0 || !owner.Has("uid") || owner.Text("kind") == "Node"
            || owner.Text("apiVersion").Split('/')[0] is "apps" or "batch" or "kapell.io")
        {
            return null;
        }

        JsonObject name = new() { ["name"] = owner.Text("name"), ["namespace"] = lasting[0].Namespace };
        return new Workload(owner.Text("kind"), KubeObject.From(new JsonObject { ["metadata"] = name }), lasting);
    }

    private static JsonElement ControllerOf(KubeObject child) =>
        child.Metadata.Items("ownerReferences").FirstOrDefault(static owner => owner.Bool("controller"));

    private static string OwnerOf(KubeObject child) => ControllerOf(child).Text("uid");
}
