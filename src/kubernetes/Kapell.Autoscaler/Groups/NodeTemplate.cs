using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Autoscaler.Groups;

/// <summary>Builds hypothetical nodes for the simulation of a scale-up.</summary>
internal static class NodeTemplate
{
    private const string Host = "kubernetes.io/hostname";

    /// <summary>Prefixes of taints that reflect a node's current state. They are left out of templates.</summary>
    /// <remarks>Kubernetes: cluster-autoscaler/utils/taints</remarks>
    private static readonly string[] Passing =
    [
        NodeTaints.ToBeDeleted, NodeTaints.Candidate, "node.kubernetes.io/", "node.cloudprovider.kubernetes.io/",
        "ignore-taint.cluster-autoscaler.kubernetes.io/",
        "startup-taint.cluster-autoscaler.kubernetes.io/", "status-taint.cluster-autoscaler.kubernetes.io/",
    ];

    /// <summary>Copies a node under a synthetic name, without its transient taints.</summary>
    public static KubeObject Copy(KubeObject node, string group, int number)
    {
        string name = $"template-node-for-{group}-{number}";
        JsonArray taints = [.. node.Spec.Items("taints").Where(static t => !IsPassing(t.Text("key")))
            .Select(static t => JsonNode.Parse(t.GetRawText()))];
        JsonObject labels = new(node.Labels.Select(static l => KeyValuePair.Create(l.Key, (JsonNode?)l.Value))) { [Host] = name };
        return KubeObject.From(new JsonObject
        {
            ["apiVersion"] = "v1", ["kind"] = "Node", ["metadata"] = new JsonObject { ["name"] = name, ["labels"] = labels },
            ["spec"] = new JsonObject { ["taints"] = taints },
            ["status"] = new JsonObject { ["capacity"] = Raw(node, "capacity"), ["allocatable"] = Raw(node, "allocatable") },
        });
    }

    private static bool IsPassing(string taint) => Array.Exists(Passing, p => taint.StartsWith(p, StringComparison.Ordinal));

    private static JsonNode? Raw(KubeObject node, string field) =>
        node.Status.Has(field) ? JsonNode.Parse(node.Status.Get(field).GetRawText()) : null;
}
