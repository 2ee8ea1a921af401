using System.Text.Json.Nodes;
using Kapell.Machinery;
using static Kapell.Hosting.Decisions.TenantObjects;

namespace Kapell.Hosting.Decisions;

/// <summary>
/// Proves a new version or placement with a short-lived pod for each replica, before a control plane gets it. A dry run finds neither a
/// missing image nor a node selector that fits no machine.
/// </summary>
internal static class TrialPods
{
    public const string Suffix = ".trial", PlacementField = "placement";
    private const string VersionField = "triedVersion";
    private const string Subject = "the version and placement stay until a trial pod has run, or spec.skipTrial is true";
    private static readonly PodSize Limits = new(250, 256 << 20);
    private static readonly TimeSpan LookEvery = TimeSpan.FromSeconds(30);

    /// <summary>Takes an untried <see cref="Situation.Version"/> back, and sets <see cref="Situation.VersionOnTrial"/>.</summary>
    /// <returns>The step that records a passed trial.</returns>
    public static ManagerStep? HoldBack(Situation now)
    {
        HostedCluster cluster = now.Cluster;
        string wanted = now.Version;
        bool isTried = wanted == cluster.Version || wanted == cluster.Object.Status.Text(VersionField)
            || now.Members.Any(r => r.Version == wanted);
        if (!cluster.NeedsTrials || (isTried && cluster.Placement.SameAs(cluster.WantedPlacement)))
        {
            return null;
        }

        now.VersionOnTrial = wanted;
        now.UntilUpgrade = now.UntilUpgrade < LookEvery ? now.UntilUpgrade : LookEvery;
        if (!isTried)
        {
            // An unfinished upgrade keeps its version, which may have changed the data.
            now.Version = now.Members.Select(static r => r.Version).Except(["", cluster.Version]).FirstOrDefault(cluster.Version);
        }

        // Replicas that no machine takes have nothing to lose by a new placement, and may hold the quota that a trial pod needs.
        bool isStranded = isTried && now.Members.All(static r => r.Pod is { } pod && PodFacts.Unschedulable(pod) is not null);
        int passed = now.Members.Count(r => Find(now, r) is { } pod && IsCurrent(now, pod) && pod.Status.Text("phase") == "Succeeded");
        if (!isStranded && 2 * passed <= now.Members.Length)
        {
            return null;
        }

        JsonObject status = new() { [VersionField] = wanted, [PlacementField] = cluster.WantedPlacement.ToJsonString() };
        PatchObject record = new(ObjectKind.Cluster, cluster.Object, "trial", new() { ["status"] = status }) { Subresource = "status" };
        if (now.HasSucceeded(record))
        {
            now.Faults.Add("the definition of the kind Cluster is outdated; apply kapell cluster manifest");
        }

        return now.Once(record);
    }

    public static ManagerStep? Follow(Situation now) =>
        now.Replicas.Select(replica => Follow(now, replica)).FirstOrDefault(static step => step is not null);

    private static ManagerStep? Follow(Situation now, Replica replica)
    {
        // A trial pod must not take a quota's last room from a replica, nor hold a deleted claim.
        bool isWanted = now.VersionOnTrial is not null && replica.Number < now.Members.Length && replica.HasLastingClaim
            && !RestartCheck.IsOfQuota(now.Obstacle?.Refusal);
        if (Find(now, replica) is not { } pod)
        {
            return isWanted ? now.Try(new CreateObject(ObjectKind.Pod, Build(now, replica)), Subject) : null;
        }

        if (pod.IsDeleting)
        {
            return null;
        }

        if (!isWanted || !IsCurrent(now, pod) || pod.Status.Text("phase") == "Failed")
        {
            return now.Try(new DeleteObject(ObjectKind.Pod, pod), $"the pod {pod.Name}");
        }

        if (!PodFacts.HasEnded(pod) && PodFacts.WhyNotRunning(pod, now.Facts.Now) is { } why)
        {
            now.Faults.Add($"{Subject}: {why}");
        }

        return null;
    }

    private static KubeObject? Find(Situation now, Replica replica) =>
        now.Facts.Find(ObjectKind.Pod, replica.Name + Suffix) is { } pod && now.Cluster.Owns(pod) ? pod : null;

    private static string ImageOf(Situation now) => $"{now.Facts.Settings.Repository}:{now.VersionOnTrial}";

    private static string HashOf(Situation now) => Digest(ImageOf(now) + now.Cluster.WantedPlacement.ToJsonString());

    private static bool IsCurrent(Situation now, KubeObject pod) => pod.Annotations.GetValueOrDefault(SettingsAnnotation) == HashOf(now);

    private static JsonObject Build(Situation now, Replica replica)
    {
        JsonObject container = Container("trial", ImageOf(now), secret: null);
        container["command"] = Texts("kapell", "version");
        container["resources"] = new NamespaceLimits(now.Facts.LimitRanges).Resources(Sizing.Least, Limits);
        container["volumeMounts"] = new JsonArray(Mount("tmp", "/tmp"));
        container["securityContext"] = ControlPlanePod.Restrictions();

        // The container does not mount the claim, which only makes the scheduler choose a machine that reaches the volume.
        JsonObject claim = Volume("data", "persistentVolumeClaim", new() { ["claimName"] = replica.Name });
        JsonObject pod = new TenantObjects(now.Cluster)
            .Pod(replica.Name + Suffix, container, [claim, Volume("tmp", "emptyDir", [])], now.Cluster.WantedPlacement);
        pod.ObjectOrNew("metadata").ObjectOrNew("annotations")[SettingsAnnotation] = HashOf(now);
        JsonObject spec = pod.ObjectOrNew("spec");
        (spec["hostname"], spec["restartPolicy"]) = ("trial", "OnFailure");
        spec["securityContext"] = ControlPlanePod.AsUser(now.Keys.User);
        spec.ObjectOrNew("affinity")["podAffinity"] = ControlPlanePod.Preference(now.Cluster.Volume);
        return pod;
    }
}
