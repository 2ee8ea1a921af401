using System.Collections.Immutable;
using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>The input of <see cref="Decision.Next"/>: all that the manager knows about one Cluster.</summary>
internal sealed record ClusterFacts(HostedCluster Cluster, HostingSettings Settings, DateTimeOffset Now)
{
    /// <summary>True if the objects were read from the API server in this round, false if from caches that may lag.</summary>
    public bool IsFresh { get; init; }

    /// <summary>The existing ones of <see cref="NamesOf"/>, and the pods and claims of the cluster's nodes.</summary>
    public ImmutableDictionary<(ObjectKind Kind, string Name), KubeObject> Objects { get; init; } = [];

    public KubeObject? Namespace { get; init; }

    public IReadOnlyList<KubeObject> LimitRanges { get; init; } = [];

    /// <summary>The namespace's ResourceQuotas. Only fresh facts have them.</summary>
    public IReadOnlyList<KubeObject> Quotas { get; init; } = [];

    /// <summary>True once this round has created a pod, which <see cref="Quotas"/> do not count.</summary>
    public bool HasNewPod { get; private init; }

    /// <summary>The other Clusters. Only fresh facts have them, and only if <see cref="HostedCluster.NeedsNeighbours"/>.</summary>
    public IReadOnlyList<HostedCluster> Neighbours { get; init; } = [];

    /// <summary>All volumes' Secrets. Only fresh facts have them, and only if <see cref="HostedCluster.IsBeingRestored"/>.</summary>
    public IReadOnlyList<KubeObject> Secrets { get; init; } = [];

    /// <summary>The answers to <see cref="TenantState.StatePath"/>, by the pod's UID.</summary>
    public ImmutableDictionary<string, Outcome> Reports { get; init; } = [];

    /// <summary>The outcomes of this round's steps, by <see cref="ManagerStep.Id"/>.</summary>
    public ImmutableDictionary<string, Outcome> Outcomes { get; init; } = [];

    public TenantKeys? NewKeys { get; init; }

    /// <summary>The keys as this process last saw them, from which a deleted Secret is put back.</summary>
    public TenantKeys? RememberedKeys { get; init; }

    /// <summary>The reasons why names or ports that the cluster was allotted are not served.</summary>
    public IReadOnlyList<string> RouterFaults { get; init; } = [];

    public bool IsAwake { get; init; }

    /// <summary>The time since the last connection ended; zero while one is open.</summary>
    public TimeSpan IdleFor { get; init; }

    public bool HasUpgradeTurn { get; init; }

    /// <summary>False for a while after the managing cluster has refused to resize a pod.</summary>
    public bool MayResize { get; init; } = true;

    /// <summary>The number of consecutive rounds that have ended with an obstacle.</summary>
    public int Setbacks { get; init; }

    /// <summary>True if one of those rounds has stopped a pod that no node had room for.</summary>
    public bool LackedRoom { get; init; }

    /// <summary>The objects that a decision reads by name.</summary>
    public static IEnumerable<(ObjectKind Kind, string Name)> NamesOf(HostedCluster cluster)
    {
        yield return (ObjectKind.Secret, cluster.Volume);
        yield return (ObjectKind.Secret, HostedCluster.KubeconfigOf(cluster.Name));
        yield return (ObjectKind.Policy, cluster.Volume);
        yield return (ObjectKind.Budget, cluster.Volume);
        foreach (string replica in cluster.ReplicaNames)
        {
            yield return (ObjectKind.Pod, replica);
            yield return (ObjectKind.Claim, replica);
            if (cluster.Version.Length > 0)
            {
                yield return (ObjectKind.Pod, replica + TrialPods.Suffix);
            }
        }

        if (cluster.HasNodePods)
        {
            yield return (ObjectKind.Secret, cluster.JoinSecret);
            yield return (ObjectKind.Policy, cluster.NodePolicy);
            yield return (ObjectKind.Budget, cluster.NodePolicy);
        }

        if (cluster.Version.Length == 0 && cluster.Source.Length > 0)
        {
            yield return (ObjectKind.Secret, cluster.Source);
            yield return (ObjectKind.Claim, cluster.SourceClaim);
            yield return (ObjectKind.Pod, cluster.SourceClaim);
        }

        if (cluster.Version.Length == 0 && cluster.From.Has("secret"))
        {
            yield return (ObjectKind.Secret, cluster.From.Text("secret"));
        }
    }

    public KubeObject? Find(ObjectKind kind, string name) => Objects.GetValueOrDefault((kind, name));

    public IEnumerable<KubeObject> All(ObjectKind kind) =>
        Objects.Where(o => o.Key.Kind == kind).Select(static o => o.Value).OrderBy(static o => o.Name, StringComparer.Ordinal);

    /// <param name="value">Null if the object does not exist.</param>
    public ClusterFacts With(ObjectKind kind, string name, KubeObject? value) => (kind, value) switch
    {
        (_, null) => this with { Objects = Objects.Remove((kind, name)) },
        (ObjectKind.Cluster, _) => this with { Cluster = new HostedCluster(value) },
        _ => this with { Objects = Objects.SetItem((kind, name), value) },
    };

    public ClusterFacts After(ManagerStep step, Outcome outcome) => this with
    {
        Outcomes = Outcomes.Add(step.Id, outcome),
        HasNewPod = HasNewPod || (step is CreateObject { Kind: ObjectKind.Pod } && outcome.Refusal is null),
    };
}
