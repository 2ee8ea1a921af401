using System.Text.Json.Nodes;

namespace Kapell.Bench.Scheduling;

/// <summary>The template of a workload's pods: label, resource requests and scheduling constraints.</summary>
/// <param name="Label">One label, <c>key=value</c>; empty for none.</param>
/// <param name="Cpu">The CPU request; empty for a pod without requests.</param>
/// <param name="Spec">Additional fields of the pod spec, as JSON.</param>
internal sealed record PodShape(string Label = "", string Cpu = "100m", string Spec = "{}")
{
    private const string Memory = "500Mi";

    public static PodShape Plain { get; } = new();

    /// <summary>Whether each pod has its own PersistentVolume and claim.</summary>
    public bool HasVolume { get; init; }

    public JsonObject Create(string ns, string name)
    {
        JsonObject spec = JsonNode.Parse(Spec)!.AsObject();
        JsonObject container = new() { ["name"] = "main", ["image"] = "pause",
            ["ports"] = new JsonArray(new JsonObject { ["containerPort"] = 80 }) };
        if (Cpu.Length > 0)
        {
            container["resources"] = new JsonObject { ["requests"] = new JsonObject { ["cpu"] = Cpu, ["memory"] = Memory } };
        }

        spec["containers"] = new JsonArray(container);
        if (HasVolume)
        {
            spec["volumes"] = new JsonArray(
                new JsonObject { ["name"] = "data", ["persistentVolumeClaim"] = new JsonObject { ["claimName"] = name } });
        }

        JsonObject metadata = new() { ["name"] = name, ["namespace"] = ns };
        if (Label.Split('=') is [string key, string value])
        {
            metadata["labels"] = new JsonObject { [key] = value };
        }

        return new JsonObject { ["apiVersion"] = "v1", ["kind"] = "Pod", ["metadata"] = metadata, ["spec"] = spec };
    }
}
