using System.Globalization;
using System.Text.Json.Nodes;

namespace Kapell.Bench.Scheduling;

/// <summary>The template of a workload's nodes, which are only API objects and have no kubelet.</summary>
internal sealed record NodeShape
{
    private const string Zone = "topology.kubernetes.io/zone";

    /// <summary>The zones, assigned to the nodes round-robin.</summary>
    public IReadOnlyList<string> Zones { get; init; } = [];

    /// <summary>How many of every five nodes have a NoSchedule taint.</summary>
    public int TaintedOfFive { get; init; }

    /// <summary>The CSI volume limit of each node; 0 for no CSI driver.</summary>
    public int Volumes { get; init; }

    public string Pods { get; init; } = "110";

    public static string NameOf(int number) => "node-" + number.ToString(CultureInfo.InvariantCulture);

    public JsonObject Create(int number)
    {
        JsonObject labels = new() { ["kubernetes.io/hostname"] = NameOf(number) };
        if (Zones.Count > 0)
        {
            labels[Zone] = Zones[number % Zones.Count];
        }

        JsonObject spec = number % 5 < TaintedOfFive
            ? new JsonObject { ["taints"] = new JsonArray(new JsonObject { ["key"] = "closed", ["effect"] = "NoSchedule" }) } : [];
        JsonObject room = new() { ["cpu"] = "4", ["memory"] = "32Gi", ["pods"] = Pods };
        return new JsonObject
        {
            ["apiVersion"] = "v1", ["kind"] = "Node", ["metadata"] = new JsonObject { ["name"] = NameOf(number), ["labels"] = labels },
            ["spec"] = spec,
            ["status"] = new JsonObject
            {
                ["capacity"] = room, ["allocatable"] = room.DeepClone(),
                ["conditions"] = new JsonArray(new JsonObject { ["type"] = "Ready", ["status"] = "True", ["reason"] = "KubeletReady" }),
            },
        };
    }
}
