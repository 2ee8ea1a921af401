using System.Text.Json;
using System.Text.Json.Serialization;
using Kapell.Cluster;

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

    public string ToJson() => JsonSerializer.Serialize(this, StatusJson.Default.StatusReport);
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(StatusReport))]
internal sealed partial class StatusJson : JsonSerializerContext;
