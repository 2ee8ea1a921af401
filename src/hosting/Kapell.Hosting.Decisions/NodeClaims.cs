using System.Text.Json.Nodes;
using Kapell.Machinery;
using static Kapell.Hosting.Decisions.TenantObjects;

namespace Kapell.Hosting.Decisions;

/// <summary>
/// The rules for the claim that holds a node pod's local volumes. The claim has its pod's name, and belongs to the cluster's volume: it
/// outlives the pod and the Cluster.
/// </summary>
internal static class NodeClaims
{
    /// <summary>
    /// The claim has the files of all volumes created since this time. It lacks the annotation until it is filled. Unlike a creation
    /// timestamp, the annotation survives a restore.
    /// </summary>
    public const string SinceAnnotation = "kapell.io/files-since";

    /// <summary>What the status says of a node whose claim was refused.</summary>
    public const string Missing = "has no claim for its volumes";

    private const string Subject = "nodes";

    /// <summary>A claim that is this much older than its pod was bound for an earlier pod.</summary>
    private static readonly TimeSpan EarlierBy = TimeSpan.FromMinutes(1);

    /// <returns>Null unless the node has a claim that a manager has made for this volume.</returns>
    public static KubeObject? Find(ClusterFacts facts, string volume, string node) =>
        facts.Find(ObjectKind.Claim, $"{volume}-{node}") is { } claim && IsOf(claim, volume) ? claim : null;

    public static KubeObject? Find(Situation now, string node) => Find(now.Facts, now.Cluster.Volume, node);

    public static IEnumerable<KubeObject> All(Situation now) => now.Facts.All(ObjectKind.Claim).Where(c => IsOf(c, now.Cluster.Volume));

    public static string? SinceOf(KubeObject? claim) => claim?.Annotations.GetValueOrDefault(SinceAnnotation);

    /// <summary>False for a node pod that keeps its volumes in its emptyDir, as those of earlier releases do.</summary>
    public static bool IsMountedBy(KubeObject pod) =>
        pod.Spec.Items("volumes").Any(volume => volume.Get("persistentVolumeClaim").Text("claimName") == pod.Name);

    public static CreateObject Creation(Situation now, NodeGroupSpec group, string node, KubeObject? source = null)
    {
        long ofSource = source is null ? 0 : PodSize.Amount(source.Spec.Get("resources", "requests"), "storage")?.Value ?? 0;
        long bytes = new NamespaceLimits(now.Facts.LimitRanges).Storage(Math.Max(ofSource, group.Storage));
        JsonObject claim = new TenantObjects(now.Cluster).Claim(now.Cluster.PodOfNode(node), bytes);
        claim.ObjectOrNew("metadata").ObjectOrNew("labels")[NodeLabel] = node;
        return new CreateObject(ObjectKind.Claim, claim);
    }

    public static PatchObject MarkFilled(KubeObject claim, string since)
    {
        JsonObject patch = [];
        patch.ObjectOrNew("metadata").ObjectOrNew("annotations")[SinceAnnotation] = since;
        return new PatchObject(ObjectKind.Claim, claim, "filled", patch);
    }

    /// <summary>Creates the claim of a node without a pod, and fills it if the cluster is a copy.</summary>
    public static ManagerStep? Prepare(Situation now, NodeGroupSpec group, string node)
    {
        KubeObject? source = SourceOf(now, node);
        if (Find(now, node) is not { } claim)
        {
            string result = source is null && !AreRequired(now) ? "" : ", and does not start";
            return now.Try(Creation(now, group, node, source), $"the node {node} {Missing}{result}");
        }

        if (claim.IsDeleting || SinceOf(claim) is not null)
        {
            return null;
        }

        if (source is null || SinceOf(source) is not { } since)
        {
            return now.Try(MarkFilled(claim, KubeTime.Format(now.Facts.Now)), Subject);
        }

        if (now.Cluster.KeepsKeys && now.Facts.Find(ObjectKind.Pod, source.Name) is not null)
        {
            now.Faults.Add($"the node {node} waits for the end of the pod {source.Name}, which still writes to its volumes");
            return null;
        }

        CopyPod copy = new(now, node, source, "copy");
        return copy.HasSucceeded ? now.Try(MarkFilled(claim, since), Subject) : copy.Run();
    }

    /// <summary>True if a node's pod may start: with its filled claim, or without a refused one that is not required.</summary>
    public static bool IsPrepared(Situation now, NodeGroupSpec group, string node)
    {
        if (Find(now, node) is { } claim)
        {
            return !claim.IsDeleting && SinceOf(claim) is not null && CopyPod.All(now.Facts).All(copy => CopyPod.NodeOf(copy) != node);
        }

        bool isRefused = now.OutcomeOf(Creation(now, group, node)) is { Refusal: not null, IsPassing: false };
        return isRefused && SourceOf(now, node) is null && !AreRequired(now);
    }

    /// <summary>Warns of the pods without a claim, also before an application puts a volume there.</summary>
    public static IEnumerable<string> RisksOf(IEnumerable<KubeObject> pods) => pods.Where(static pod => !IsMountedBy(pod)).Take(1)
        .Select(static pod => $"the node {pod.Labels[NodeLabel]} runs without a claim, so its volumes end with its pod; "
            + "spec.nodeClaims: Required starts no further such node");

    /// <summary>Deletes the unused claims in which the control plane confirms that no volume lies.</summary>
    public static ManagerStep? Release(Situation now, IEnumerable<string> wanted)
    {
        if (now.Active is not { Works: true, State.Holders: { } holders })
        {
            return null;
        }

        foreach (KubeObject claim in All(now).Where(c => !c.IsDeleting && !holders.Contains(c.Labels[NodeLabel])))
        {
            KubeObject? pod = now.Facts.Find(ObjectKind.Pod, claim.Name);
            bool isUnused = pod is null ? !wanted.Contains(claim.Labels[NodeLabel]) : MayPin(claim, pod);
            if (isUnused && now.Try(new DeleteObject(ObjectKind.Claim, claim), Subject) is { } step)
            {
                return step;
            }
        }

        return null;
    }

    private static bool AreRequired(Situation now) => now.Cluster.Object.Spec.Text("nodeClaims") switch
    {
        "" => now.Keys.RequiresNodeClaims,
        string chosen => chosen != "Preferred",
    };

    private static bool IsOf(KubeObject claim, string volume) => claim.Labels.GetValueOrDefault(VolumeLabel) == volume
        && claim.Labels.TryGetValue(NodeLabel, out string? node) && claim.Name == $"{volume}-{node}";

    /// <summary>True if the claim may tie a pending pod to a machine that is drained or lost.</summary>
    private static bool MayPin(KubeObject claim, KubeObject pod) =>
        PodFacts.Unschedulable(pod) is not null && PodFacts.CreationOf(pod) - PodFacts.CreationOf(claim) > EarlierBy;

    /// <summary>The claim to copy; null for none. A node that has run with volumes never falls back to its source's files.</summary>
    private static KubeObject? SourceOf(Situation now, string node)
    {
        if (!now.Cluster.CopiesVolumes || now.Cluster.NodesWithVolumes.Contains(node))
        {
            return null;
        }

        KubeObject? source = Find(now.Facts, now.Cluster.Source, node);
        bool isHeldByCopy = CopyPod.All(now.Facts).Any(copy => CopyPod.NodeOf(copy) == node && copy.Spec.Has("nodeName"));
        return source is { IsDeleting: false } || isHeldByCopy ? source : null;
    }
}
