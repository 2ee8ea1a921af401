using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Autoscaler.ScaleUp;

/// <summary>Builds the DaemonSet pods that would run on a new node and use part of its resources.</summary>
internal static class DaemonPods
{
    /// <summary>The node.kubernetes.io taints that every DaemonSet pod tolerates.</summary>
    /// <remarks>Kubernetes: pkg/controller/daemon/util AddOrUpdateDaemonPodTolerations</remarks>
    private static readonly string[] Borne = ["not-ready", "unreachable", "disk-pressure", "memory-pressure", "pid-pressure",
        "unschedulable"];

    public static IEnumerable<PodInfo> On(string node, IReadOnlyList<KubeObject> daemonSets)
    {
        foreach (KubeObject set in daemonSets.Where(static s => !s.IsDeleting))
        {
            JsonObject template = JsonNode.Parse(set.Spec.Get("template").GetRawText())!.AsObject(); // validation guarantees a template
            JsonObject spec = template["spec"]!.AsObject();
            JsonArray tolerations = spec["tolerations"] as JsonArray ?? [];
            foreach (string key in Borne)
            {
                tolerations.Add((JsonNode)new JsonObject { ["key"] = "node.kubernetes.io/" + key, ["operator"] = "Exists" });
            }

            if (tolerations.Parent is null)
            {
                spec["tolerations"] = tolerations;
            }

            JsonObject metadata = template["metadata"] as JsonObject ?? [];
            yield return new PodInfo(KubeObject.From(new JsonObject
            {
                ["apiVersion"] = "v1", ["kind"] = "Pod", ["spec"] = spec.DeepClone(),
                ["metadata"] = new JsonObject { ["name"] = set.Name, ["namespace"] = set.Namespace, ["uid"] = $"{set.Uid}/{node}",
                    ["labels"] = metadata["labels"]?.DeepClone() },
            }));
        }
    }
}
