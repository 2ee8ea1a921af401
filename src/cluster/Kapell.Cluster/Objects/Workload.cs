using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Component;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Cluster.Objects;

/// <summary>A Deployment, StatefulSet, DaemonSet, CronJob or lone ReplicaSet, an operator's object or a bare pod, with its pods.</summary>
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
        List<Workload> workloads =
        [
            .. Of("Deployment", deployments), .. Of("ReplicaSet", sets.Where(set => !parents.ContainsKey(set.Uid))),
            .. Of("StatefulSet", await AllAsync(Resources.StatefulSets)), .. Of("DaemonSet", await AllAsync(Resources.DaemonSets)),
            .. Of("CronJob", schedules), .. podsOf[""].Where(IsLasting).Select(static pod => new Workload("Pod", pod, [pod])),
        ];
        foreach (IEnumerable<KubeObject> ofOneOwner in podsOf)
        {
            if (await OfOperatorAsync(client, ofOneOwner, stopping) is { } operated)
            {
                workloads.Add(operated);
            }
        }

        return workloads;
    }

    /// <summary>Stands in for an owner of another kind, known by its pods. Hosted clusters report by themselves.</summary>
    private static async Task<Workload?> OfOperatorAsync(KubeClient client, IEnumerable<KubeObject> pods, CancellationToken stopping)
    {
        KubeObject[] lasting = [.. pods.Where(IsLasting)];
        JsonElement owner = lasting.Length > 0 ? ControllerOf(lasting[0]) : default;
        if (lasting.Length == 0 || !owner.Has("uid") || owner.Text("kind") == "Node"
            || owner.Text("apiVersion").Split('/')[0] is "apps" or "batch" or "kapell.io")
        {
            return null;
        }

        JsonObject metadata = new() { ["name"] = owner.Text("name"), ["namespace"] = lasting[0].Namespace };
        if (!Array.Exists(lasting, static pod => pod.IsReady()))
        {
            KubeObject? found = await FindOwnerAsync(client, owner, lasting[0].Namespace, stopping);
            metadata["creationTimestamp"] = found?.Metadata.Text("creationTimestamp");
        }

        return new Workload(owner.Text("kind"), KubeObject.From(new JsonObject { ["metadata"] = metadata }), lasting);
    }

    /// <returns>Null if the owner or its kind is gone, or its aggregated API server is down.</returns>
    private static async Task<KubeObject?> FindOwnerAsync(KubeClient client, JsonElement owner, string space, CancellationToken stopping)
    {
        GroupVersionKind kind = GroupVersionKind.Of(owner.Text("apiVersion"), owner.Text("kind"));
        GroupVersionResource Id(string plural) => new(kind.Group, kind.Version, plural);
        try
        {
            JsonElement resource = (await client.GetPathAsync(Id("").BasePath, stopping)).Root.Items("resources")
                .FirstOrDefault(r => r.Text("kind") == kind.Kind && !r.Text("name").Contains('/'));
            ObjectKey key = new(resource.Bool("namespaced") ? space : "", owner.Text("name"));
            return resource.Has("name") ? await client.FindAsync(Id(resource.Text("name")), key, stopping) : null;
        }
        catch (StatusException)
        {
            return null;
        }
    }

    private static bool IsLasting(KubeObject pod) => pod.Spec.Text("restartPolicy") == "Always";

    private static JsonElement ControllerOf(KubeObject child) =>
        child.Metadata.Items("ownerReferences").FirstOrDefault(static owner => owner.Bool("controller"));

    private static string OwnerOf(KubeObject child) => ControllerOf(child).Text("uid");
}
