using Kapell.Client;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>A Deployment, StatefulSet, DaemonSet, CronJob or lone ReplicaSet, with all its pods.</summary>
internal sealed record Workload(string Kind, KubeObject Object, KubeObject[] Pods)
{
    /// <summary>True if no pod serves. A StatefulSet needs half of its pods, because its program may need a quorum.</summary>
    public bool IsDown
    {
        get
        {
            int ready = Pods.Count(static pod => pod.IsReady() && !pod.IsDeleting);
            long wanted = Kind switch
            {
                "DaemonSet" => Object.Status.Long("desiredNumberScheduled"),
                "CronJob" => Pods.Count(static pod => !ClaimGroup.HasFinished(pod)),
                _ => Object.Spec.Long("replicas"),
            };
            return !Object.IsDeleting && wanted > 0 && (Kind == "StatefulSet" ? 2 * ready < wanted : ready == 0);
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
            .. Of("CronJob", schedules),
        ];
    }

    private static string OwnerOf(KubeObject child) =>
        child.Metadata.Items("ownerReferences").FirstOrDefault(static owner => owner.Bool("controller")).Text("uid");
}
