using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Patches;

namespace Kapell.Hosting.Decisions;

/// <summary>
/// The rules for the objects that end with their Cluster: network policies, the disruption budget and the kubeconfig. An object of the same
/// name that is not the cluster's own is neither used nor changed.
/// </summary>
internal static class OwnedObjects
{
    private const string IssuedAnnotation = "kapell.io/issued", DigestAnnotation = "kapell.io/digest";
    private static readonly TimeSpan ReissueAfter = TimeSpan.FromDays(120);

    public static ManagerStep? Ensure(Situation now) => MendPods(now)
        ?? Keep(now, ObjectKind.Policy, NetworkFences.OfControlPlane(now.Cluster))
        ?? ProtectNodes(now)
        ?? EnsureKubeconfig(now)
        ?? EnsureBudget(now);

    /// <summary>Creates an object, or brings back its content, labels and annotations.</summary>
    public static ManagerStep? Keep(Situation now, ObjectKind kind, JsonObject wanted) =>
        Converge(now, kind, wanted) is { } step ? now.Require(step) : null;

    /// <summary>Notes the obstacle of an object that has a name which the cluster needs.</summary>
    public static ManagerStep? BlockByForeign(Situation now, KubeObject other)
    {
        string owner = other.Metadata.Items("ownerReferences").FirstOrDefault(static o => o.Text("kind") == "Cluster").Text("name");
        string subject = $"the {other.Kind} {other.Name} belongs to";
        if (owner.Length == 0)
        {
            return now.Block($"{subject} something else; delete it, or choose another name", other.IsDeleting);
        }

        // No living Cluster has this one's name or volume.
        return now.Block($"{subject} the deleted Cluster {owner}, and is about to go", isPassing: true);
    }

    /// <summary>True also for an orphan with the cluster's label, as a restore of the namespace creates it.</summary>
    private static bool MayChange(HostedCluster cluster, KubeObject other) => cluster.Owns(other)
        || (!other.Metadata.Items("ownerReferences").Any() && other.Labels.GetValueOrDefault(HostedCluster.Label) == cluster.Name);

    private static ManagerStep? Converge(Situation now, ObjectKind kind, JsonObject wanted)
    {
        new TenantObjects(now.Cluster).Own(wanted);
        if (now.Facts.Find(kind, wanted["metadata"].Text("name")) is not { } there)
        {
            return new CreateObject(kind, wanted);
        }

        if (!MayChange(now.Cluster, there))
        {
            return BlockByForeign(now, there);
        }

        if (now.Cluster.Owns(there))
        {
            wanted.ObjectOrNew("metadata").Remove("ownerReferences");
        }

        // The spec is replaced as a whole: an added selector would exempt pods from a policy.
        JsonObject mended = there.ToNode();
        if (wanted.Has("spec"))
        {
            mended.Remove("spec");
        }

        wanted.Remove("apiVersion");
        wanted.Remove("kind");
        JsonObject patch = MergePatch.Diff(there.ToNode(), MergePatch.Apply(mended, JsonBytes.Of(wanted)));
        return patch.Count == 0 ? null : new PatchObject(kind, there, "content", patch);
    }

    /// <summary>Fences the node pods, and keeps drains from those with volumes.</summary>
    private static ManagerStep? ProtectNodes(Situation now)
    {
        if (!now.Cluster.HasNodePods)
        {
            return null;
        }

        if (Keep(now, ObjectKind.Policy, NetworkFences.OfNodes(now.Facts)) is { } fence)
        {
            return fence;
        }

        if (NodeVolumes.Holders(now) is [_, ..] holders)
        {
            return KeepBudget(now, new TenantObjects(now.Cluster).BudgetOfNodes(holders));
        }

        return DeleteBudget(now, now.Cluster.NodePolicy);
    }

    /// <summary>Gives pods back their owner, and the labels by which policies and routers find them.</summary>
    private static ManagerStep? MendPods(Situation now)
    {
        HostedCluster cluster = now.Cluster;
        TenantObjects objects = new(cluster);
        foreach (KubeObject pod in now.Facts.All(ObjectKind.Pod))
        {
            bool isReplica = cluster.ReplicaNames.Contains(pod.Name);
            bool isNode = pod.Name == cluster.PodOfNode(pod.Labels.GetValueOrDefault(TenantObjects.NodeLabel, ""));
            bool isTrial = cluster.ReplicaNames.Any(replica => pod.Name == replica + TrialPods.Suffix);
            if (pod.IsDeleting || !(isReplica || isNode || isTrial) || !MayChange(cluster, pod))
            {
                continue;
            }

            JsonObject wanted = objects.New("v1", "Pod", pod.Name);
            if (Keep(now, ObjectKind.Pod, isReplica ? objects.OfVolume(wanted) : wanted) is { } step)
            {
                return step;
            }
        }

        return null;
    }

    private static ManagerStep? EnsureKubeconfig(Situation now)
    {
        string name = HostedCluster.KubeconfigOf(now.Cluster.Name);
        IssueKubeconfig issue = new(now.Keys, now.Facts.Settings.Endpoint, now.DnsName);
        string DigestOf(string text) =>
            TenantObjects.Digest($"{now.Keys.Authority} {now.Keys.Generation} {issue.Endpoint} {issue.DnsName} {text}");
        if (now.Facts.Find(ObjectKind.Secret, name) is { } there)
        {
            if (!MayChange(now.Cluster, there))
            {
                return BlockByForeign(now, there);
            }

            bool isRecent = KubeTime.TryParse(there.Annotations.GetValueOrDefault(IssuedAnnotation), out DateTimeOffset issued)
                && now.Facts.Now - issued < ReissueAfter;
            string content = TenantKeys.EntryOf(there, HostedCluster.KubeconfigKey);
            if (isRecent && there.Annotations.GetValueOrDefault(DigestAnnotation) == DigestOf(content))
            {
                return Keep(now, ObjectKind.Secret, new TenantObjects(now.Cluster).New("v1", "Secret", name));
            }
        }

        if (now.OutcomeOf(issue) is not { Refusal: null } signed)
        {
            return now.Require(issue);
        }

        string kubeconfig = signed.Answer.Text(HostedCluster.KubeconfigKey);
        JsonObject secret =
            new TenantObjects(now.Cluster).Secret(name, TenantObjects.SecretData((HostedCluster.KubeconfigKey, kubeconfig)));
        secret.ObjectOrNew("metadata")["annotations"] = new JsonObject
        {
            [IssuedAnnotation] = KubeTime.Format(now.Facts.Now),
            [DigestAnnotation] = DigestOf(kubeconfig),
        };
        if (Converge(now, ObjectKind.Secret, secret) is not { } write)
        {
            return null;
        }

        // Kubeconfigs that users have copied still work, so a cluster with data starts without this Secret.
        return now.HasData ? now.Try(write, "kubeconfig") : now.Require(write);
    }

    /// <summary>
    /// Lets a drain evict one of three replicas, and none while another is catching up, which its pod's readiness does not show. A single
    /// replica has a budget only while its pod is all that holds its claim.
    /// </summary>
    private static ManagerStep? EnsureBudget(Situation now)
    {
        bool holdsClaim = now.Members.Any(static r => r is { Pod: not null, Claim.IsDeleting: true });
        if (now.Members.Length > 1 || holdsClaim)
        {
            bool hasSpare = !holdsClaim && !now.ChangesReplicas && now.Members.All(static r => r.Works);
            return KeepBudget(now, new TenantObjects(now.Cluster).Budget(hasSpare ? 2 : 3, evictsUnready: !holdsClaim));
        }

        return DeleteBudget(now, now.Cluster.Volume);
    }

    private static ManagerStep? KeepBudget(Situation now, JsonObject budget) =>
        Converge(now, ObjectKind.Budget, budget) is { } write ? now.Try(write, "disruption budget") : null;

    private static ManagerStep? DeleteBudget(Situation now, string name)
    {
        if (now.Facts.Find(ObjectKind.Budget, name) is { IsDeleting: false } unneeded && now.Cluster.Owns(unneeded))
        {
            return now.Try(new DeleteObject(ObjectKind.Budget, unneeded), "disruption budget");
        }

        return null;
    }
}
