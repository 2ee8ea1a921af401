using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>
/// Decides whether the manager calls a pod with TLS. The pod's command tells, and never its answer on the network, which could be forged.
/// A tag does not tell an image's release, so each pod first gets <see cref="Flag"/>, at which an earlier release exits.
/// </summary>
internal static class PodTls
{
    public const string Flag = "--tls", StatusField = "versionWithoutTls";

    public static bool IsOn(KubeObject pod) => ControlPlanePod.ContainerOf(pod).Items("command").Any(static word => $"{word}" == Flag);

    public static bool IsKnownTo(HostedCluster cluster, string version) => cluster.Object.Status.Text(StatusField) != version;

    /// <summary>True once the image of <see cref="StatusField"/> was replaced, or built again under its tag.</summary>
    public static bool IsKnownToAll(Situation now) =>
        now.Members.All(r => r.State is { HasTls: true } && r.Version == now.Version) && !now.ChangesReplicas;

    /// <summary>Notes a version that has refused the flag, and replaces its pod.</summary>
    public static ManagerStep? FallBack(Situation now)
    {
        if (Array.Find(now.Replicas, static r => r is { Pod.IsDeleting: false, HasLastingClaim: true } && HasRefused(r.Pod)) is not { } old)
        {
            return null;
        }

        if (old.Version != now.Version || !IsKnownTo(now.Cluster, old.Version))
        {
            return ReplicaPods.Stop(now, [old], $"version {old.Version} has no TLS for the manager's calls");
        }

        JsonObject patch = new() { ["status"] = new JsonObject { [StatusField] = old.Version } };
        return now.Require(new PatchObject(ObjectKind.Cluster, now.Cluster.Object, "tls", patch) { Subresource = "status" })
            ?? now.Block("the definition of the kind Cluster is outdated; apply kapell cluster manifest");
    }

    public static IEnumerable<string> FaultsOf(Situation now)
    {
        foreach (Replica replica in now.Members)
        {
            if (replica is { Pod: { } pod, State: { } state } && !IsOn(pod))
            {
                string remedy = state.HasTls ? "its next start, as after kapell cluster sleep, ends that" : "raise spec.version";
                yield return $"the manager calls the control plane without TLS; {remedy}";
            }
        }
    }

    private static bool HasRefused(KubeObject pod)
    {
        static bool IsRefusal(JsonElement end) =>
            end.Long("exitCode") == 2 && end.Text("message").Contains("unknown flag: " + Flag, StringComparison.Ordinal);
        return IsOn(pod) && pod.Status.Items("initContainerStatuses").Concat(pod.Status.Items("containerStatuses"))
            .Any(static c => IsRefusal(c.Get("state", "terminated")) || IsRefusal(c.Get("lastState", "terminated")));
    }
}
