using Kapell.Client;
using Kapell.Component;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;

namespace Kapell.Hosting;

/// <summary>Performs <see cref="Refresh"/>.</summary>
internal static class LiveFacts
{
    public static readonly GroupVersionResource LimitRanges = new("", "v1", "limitranges"), Quotas = new("", "v1", "resourcequotas");

    public static GroupVersionResource ResourceOf(ObjectKind kind) => kind switch
    {
        ObjectKind.Pod => Resources.Pods,
        ObjectKind.Claim => Resources.PersistentVolumeClaims,
        ObjectKind.Secret => Resources.Secrets,
        ObjectKind.Policy => new("networking.k8s.io", "v1", "networkpolicies"),
        ObjectKind.Budget => Resources.PodDisruptionBudgets,
        _ => HostedCluster.Resource,
    };

    /// <returns>Null if the cached Cluster is outdated. The informer then asks for another round.</returns>
    public static async Task<ClusterFacts?> ReadAsync(KubeClient client, ClusterFacts cached, CancellationToken cancellation)
    {
        HostedCluster cluster = cached.Cluster;
        async Task<IReadOnlyList<KubeObject>> ListAsync(GroupVersionResource resource, string labels = "") =>
            (await client.ListAsync(resource, cluster.Object.Namespace, new ListOptions { LabelSelector = labels }, cancellation)).Items;

        (ObjectKind Kind, string Name)[] names = [.. ClusterFacts.NamesOf(cluster)];
        Task<KubeObject?[]> named =
            Task.WhenAll(names.Select(n => client.FindAsync(ResourceOf(n.Kind), cluster.Named(n.Name), cancellation)));
        Task<KubeObject?> space = client.FindAsync(Resources.Namespaces, new ObjectKey("", cluster.Object.Namespace), cancellation);
        Task<IReadOnlyList<KubeObject>> ranges = ListAsync(LimitRanges), quotas = ListAsync(Quotas);
        await Task.WhenAll(named, space, ranges, quotas);
        ClusterFacts facts = cached with
        {
            IsFresh = true,
            Objects = [],
            Namespace = await space,
            LimitRanges = await ranges,
            Quotas = await quotas,
        };
        if (cluster.HasNodePods || NodePods.Of(cached).Any() || CopyPod.All(cached).Any())
        {
            foreach (KubeObject pod in await ListAsync(Resources.Pods, $"{HostedCluster.Label}={cluster.Name}"))
            {
                facts = facts.With(ObjectKind.Pod, pod.Name, pod);
            }
        }

        if (cluster.HasNodePods || cached.All(ObjectKind.Claim).Any(static claim => claim.Labels.ContainsKey(TenantObjects.NodeLabel)))
        {
            string labels = $"{TenantObjects.VolumeLabel} in ({string.Join(',', cluster.VolumesOfNodes)}),{TenantObjects.NodeLabel}";
            foreach (KubeObject claim in await ListAsync(Resources.PersistentVolumeClaims, labels))
            {
                facts = facts.With(ObjectKind.Claim, claim.Name, claim);
            }
        }

        foreach (((ObjectKind kind, string name), KubeObject? value) in names.Zip(await named))
        {
            facts = facts.With(kind, name, value);
        }

        if (cluster.IsBeingRestored)
        {
            facts = facts with { Secrets = await ListAsync(Resources.Secrets, HostedCluster.Label) };
        }

        if (cluster.NeedsNeighbours)
        {
            IEnumerable<KubeObject> others = (await ListAsync(HostedCluster.Resource)).Where(c => c.Uid != cluster.Object.Uid);
            facts = facts with { Neighbours = [.. others.Select(static c => new HostedCluster(c))] };
        }

        // The Cluster is read last. A purge deletes it before its keys, so purged keys are never put back.
        KubeObject? live = await client.FindAsync(HostedCluster.Resource, cluster.Object.Key, cancellation);
        return live?.ResourceVersion == cluster.Object.ResourceVersion ? facts : null;
    }
}
