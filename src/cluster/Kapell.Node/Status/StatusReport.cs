using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using Kapell.Base;
using Kapell.Cluster;
using Kapell.Machinery;

namespace Kapell.Node.Status;

/// <summary>One finding about a part of the machine. Further lines of the text are indented.</summary>
/// <param name="Healthy">False if this finding makes the machine unhealthy.</param>
/// <param name="Lead">The words before the text on a terminal; null for the part's name as a column.</param>
internal sealed record StatusItem(string Part, string Text, bool Healthy = true, [property: JsonIgnore] string? Lead = null);

internal sealed record NodeStatus(string Name, bool Ready, string[] Pressures);

internal sealed record WorkerStatus(string Name, bool Running);

/// <summary>The result of <see cref="StatusCheck"/>, and the format of <c>kapell status -o json</c>. Null stands for unknown.</summary>
internal sealed class StatusReport
{
    public string State => Pid is null ? "not running" : IsHealthy ? "healthy" : "unhealthy";

    public List<StatusItem> Items { get; } = [];

    public required string Folder { get; init; }

    /// <summary>The server's process as its node numbers it; null if none runs.</summary>
    public int? Pid { get; set; }

    public List<NodeStatus>? Nodes { get; set; }

    /// <summary>A named cluster's workers on this machine.</summary>
    public List<WorkerStatus> Workers { get; } = [];

    /// <summary>The number of pods in each phase.</summary>
    public Dictionary<string, int>? Pods { get; set; }

    public Dictionary<string, int>? HostedClusters { get; set; }

    public ConsulStatus? Consul { get; set; }

    [JsonIgnore]
    public bool IsHealthy => Items.TrueForAll(static item => item.Healthy);

    public void Add(string part, string text, bool healthy = true) => Items.Add(new(part, text, healthy));

    public void Add(string part, IEnumerable<string> texts, bool healthy = true) =>
        Items.AddRange(texts.Select(text => new StatusItem(part, text, healthy)));

    /// <summary>Appends a line to the last finding.</summary>
    public void Continue(string line) => Items[^1] = Items[^1] with { Text = $"{Items[^1].Text}\n{line}" };

    public NodeStatus AddNode(JsonObject node)
    {
        JsonObject[] conditions = [.. (node["status"]?["conditions"]?.AsArray() ?? []).OfType<JsonObject>()];
        string[] holding = [.. conditions.Where(static c => c.Text("status") == "True").Select(static c => c.Text("type"))];
        string[] pressures = [.. holding.Where(static type => type.EndsWith("Pressure", StringComparison.Ordinal))];
        NodeStatus status = new($"{node["metadata"]?["name"]}", holding.Contains("Ready"), pressures);
        string room = pressures.Length > 0 ? $", and takes no more pods: {string.Join(", ", pressures)}" : "";
        string why = $"{Array.Find(conditions, static c => c.Text("type") == "Ready")?["message"]}";
        Add("node", VisibleText.Line($"{status.Name} {(status.Ready ? "Ready" + room : "not Ready: " + why)}"), status is (_, true, []));
        if (Array.Exists(conditions, static c => (c.Text("type"), c.Text("status")) is ("Ready", "Unknown")))
        {
            Continue($"  next: start that machine again; if it is lost for good, kapell remove {VisibleText.Line(status.Name)}");
        }
        else if (!status.Ready)
        {
            Continue("  next: on that machine, kapell logs kubelet says more. A restart writes its runtime's settings anew: "
                + "kapell down --keep-containers, and then kapell up, or kapell join on a worker");
        }
        else if (pressures.Contains("DiskPressure"))
        {
            Continue("  next: make room on its disk; a deleted pod frees its emptyDirs, its logs and what its containers wrote. "
                + "It takes pods again five minutes later");
        }
        else if (pressures.Contains("MemoryPressure"))
        {
            Continue("  next: give its pods memory limits; kubectl top pods -A shows their use. It takes pods again five minutes later");
        }

        return status;
    }

    public string ToJson() => JsonSerializer.Serialize(this, StatusJson.Default.StatusReport);
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(StatusReport))]
internal sealed partial class StatusJson : JsonSerializerContext;
