using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Hosting.Decisions;

/// <summary>
/// Moves the volumes of a node pod from its emptyDir into a claim, one node at a time. A trial copy beside the running node proves the
/// image, the rights and the room. Then the node's container is stopped, the files are copied again, and the pod is replaced.
/// </summary>
internal static class NodeMigration
{
    /// <summary>An invalid image name, for which the kubelet stops the container, keeps the emptyDir, and asks no registry.</summary>
    public const string StoppedImage = "localhost/STOPPED-while-its-volumes-are-copied";

    /// <summary>The claim's annotation with the UID of the pod whose last files it has.</summary>
    private const string CopiedAnnotation = "kapell.io/copied-from";

    private const string Subject = "nodes";

    public static bool IsStopped(KubeObject pod) => pod.Spec.Items("containers").First().Text("image") == StoppedImage;

    public static ManagerStep? Next(Situation now)
    {
        string[] holders = NodeVolumes.Holders(now);
        bool IsDue(KubeObject pod) => !NodeClaims.IsMountedBy(pod) && pod.Status.Text("phase") == "Running"
            && holders.Contains(pod.Labels[TenantObjects.NodeLabel]);
        KubeObject[] pods = [.. NodePods.Of(now.Facts).Where(static p => !p.IsDeleting)];
        if (now.Obstacle is not null || (Array.Find(pods, IsStopped) ?? Array.Find(pods, IsDue)) is not { } old)
        {
            return null;
        }

        string node = old.Labels[TenantObjects.NodeLabel];
        if (NodeClaims.Find(now, node) is not { } claim)
        {
            NodeGroupSpec? group = now.Cluster.NodeGroups.FirstOrDefault(g => g.Name == NodePods.GroupOf(node));
            return group is null ? null : now.Try(NodeClaims.Creation(now, group, node), $"the volumes of {node} end with its pod");
        }

        if (claim.IsDeleting)
        {
            return null;
        }

        return IsStopped(old) ? Finish(now, node, old, claim) : Begin(now, node, old);
    }

    private static ManagerStep? Begin(Situation now, string node, KubeObject old)
    {
        CopyPod trial = new(now, node, old, "trial");
        if (!trial.HasSucceeded)
        {
            return trial.Run();
        }

        if (Upgrade.UntilWindow(now) != TimeSpan.Zero)
        {
            now.Faults.Add($"the volumes of the node {node} are in no backup until it restarts, in spec.maintenanceWindow");
            return null;
        }

        JsonObject spec = [];
        spec.TakeFrom("containers", old.ToNode().ObjectOrNew("spec"));
        spec.Items("containers").First()["image"] = StoppedImage;
        return now.Try(new PatchObject(ObjectKind.Pod, old, "stop", new() { ["spec"] = spec })
        {
            Event = ("NodeStopped", $"stopped the node {node}, to move its volumes into a claim"),
        }, Subject);
    }

    private static ManagerStep? Finish(Situation now, string node, KubeObject old, KubeObject claim)
    {
        if (claim.Annotations.GetValueOrDefault(CopiedAnnotation) == old.Uid)
        {
            return NodePods.Delete(now, [old], "its volumes have moved into a claim");
        }

        now.Faults.Add($"do not delete the stopped pod {old.Name}: it has the only whole copy of its volumes");
        if (!old.Status.Items("containerStatuses").Any(static c => c.Get("state", "waiting").Text("reason") == "InvalidImageName"))
        {
            now.Faults.Add($"the node {node} stops, so that its volumes can move into a claim");
            return null;
        }

        CopyPod copy = new(now, node, old, "copy");
        if (!copy.HasSucceeded)
        {
            return copy.Run();
        }

        // After a downgrade and a second upgrade, the claim also has older volumes.
        PatchObject filled = NodeClaims.MarkFilled(claim, NodeClaims.SinceOf(claim) ?? old.Metadata.Text("creationTimestamp"));
        filled.Patch.ObjectOrNew("metadata").ObjectOrNew("annotations")[CopiedAnnotation] = old.Uid;
        return now.Try(filled, Subject);
    }
}
