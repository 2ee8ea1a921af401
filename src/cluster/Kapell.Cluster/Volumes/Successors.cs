using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Cluster.Objects;
using Kapell.Machinery;

namespace Kapell.Cluster.Volumes;

/// <summary>
/// Predicts the pods that must run after a move. The present pods are a poor guide while their node is dead: a rollout cannot end, and
/// the Jobs of a CronJob pile up.
/// </summary>
internal static class Successors
{
    public static IReadOnlyList<KubeObject> Of(ClaimGroup group)
    {
        List<KubeObject> successors = [];
        foreach (IGrouping<KubeObject?, KubeObject> pods in group.Pods.Where(static pod => !IsWaitingJob(pod))
            .GroupBy(pod => TemplateOf(pod, group)))
        {
            if (pods.Key is not { } template)
            {
                successors.AddRange(pods);
                continue;
            }

            // The pods of a rollout replace each other, so those of one ReplicaSet stand for all.
            string owner = OwnerOf(pods.MaxBy(static pod => (!pod.IsDeleting, pod.Metadata.Text("creationTimestamp")))!).Text("uid");
            KubeObject[] current = [.. pods.Where(pod => OwnerOf(pod).Text("uid") == owner)];

            // A ReplicaSet has already replaced a pod that ends. A StatefulSet does so only once it is gone.
            int wanted = Math.Max(1, current.Count(static pod => !pod.IsDeleting));
            successors.AddRange(current.OrderBy(static pod => pod.IsDeleting).Take(wanted).Select(pod => PlacedAs(template, pod)));
        }

        if (successors.Count == 0)
        {
            return group.Planned.Count > 0 ? group.Planned : [.. group.Pods.Take(1)];
        }

        return [.. successors, .. group.Planned.Where(static pod => pod.Spec.Text("restartPolicy") != "Always").Select(SelectorsOf)];
    }

    /// <summary>Finds the current template of a pod's Deployment or StatefulSet among <see cref="ClaimGroup.Planned"/>.</summary>
    /// <returns>Null also if no successor will use it: in a paused Deployment, and for a StatefulSet's pod without a node.</returns>
    public static KubeObject? TemplateOf(KubeObject pod, ClaimGroup group)
    {
        JsonElement owner = OwnerOf(pod);
        string hash = pod.Labels.GetValueOrDefault("pod-template-hash", "");
        return group.Planned.FirstOrDefault(planned => owner.Text("kind") switch
        {
            "ReplicaSet" => planned.Spec.Text("restartPolicy") == "Always" && !planned.Annotations.ContainsKey(ClaimUsers.Paused)
                && $"{planned.Name}-{hash}" == $"of {owner.Text("name")}",
            "StatefulSet" => planned.Name == pod.Name && pod.Spec.Has("nodeName"),
            _ => false,
        });
    }

    private static JsonElement OwnerOf(KubeObject pod) =>
        pod.Metadata.Items("ownerReferences").FirstOrDefault(static owner => owner.Bool("controller"));

    private static bool IsWaitingJob(KubeObject pod) => OwnerOf(pod).Text("kind") == "Job" && !pod.Spec.Has("nodeName");

    /// <summary>A CronJob's next pod must be allowed on the node, but may wait for room.</summary>
    private static KubeObject SelectorsOf(KubeObject planned)
    {
        JsonObject pod = planned.ToNode(), spec = pod.ObjectOrNew("spec");
        pod["spec"] = new JsonObject
        {
            ["nodeSelector"] = spec["nodeSelector"]?.DeepClone(),
            ["affinity"] = new JsonObject { ["nodeAffinity"] = spec["affinity"]?["nodeAffinity"]?.DeepClone() },
            ["tolerations"] = new JsonArray(new JsonObject { ["operator"] = "Exists" }),
        };
        return KubeObject.From(pod);
    }

    /// <summary>The pod keeps what admission has added to it, such as default requests and tolerations.</summary>
    private static KubeObject PlacedAs(KubeObject template, KubeObject pod)
    {
        JsonObject changed = pod.ToNode(), spec = changed.ObjectOrNew("spec"), wanted = template.ToNode().ObjectOrNew("spec");
        changed.ObjectOrNew("metadata").Remove("deletionTimestamp");
        spec["nodeSelector"] = wanted["nodeSelector"]?.DeepClone();
        spec["affinity"] = wanted["affinity"]?.DeepClone();
        spec["tolerations"] = new JsonArray([.. spec.Items("tolerations").Concat(wanted.Items("tolerations")).Select(t => t.DeepClone())]);
        return KubeObject.From(changed);
    }
}
