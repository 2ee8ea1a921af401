using System.Globalization;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.ApiServer.UsageMetrics;

/// <summary>The cumulative CPU time and the working set of a container or node at one time.</summary>
internal readonly record struct UsageReading(DateTimeOffset Time, ulong CpuNanoSeconds, ulong MemoryBytes);

/// <summary>One <c>/stats/summary</c> of a kubelet: the usage of its node and containers.</summary>
internal sealed class NodeSample
{
    private NodeSample(UsageReading node, IReadOnlyDictionary<(ObjectKey Pod, string Container), UsageReading> containers) =>
        (Node, Containers) = (node, containers);

    public UsageReading Node { get; }

    public IReadOnlyDictionary<(ObjectKey Pod, string Container), UsageReading> Containers { get; }

    /// <exception cref="JsonException">The text is not valid JSON.</exception>
    public static NodeSample Parse(ReadOnlyMemory<byte> json)
    {
        using JsonDocument document = JsonDocument.Parse(json);
        JsonElement root = document.RootElement;
        Dictionary<(ObjectKey, string), UsageReading> containers = [];
        foreach (JsonElement pod in root.Items("pods"))
        {
            ObjectKey key = new(pod.Get("podRef").Text("namespace"), pod.Get("podRef").Text("name"));
            foreach (JsonElement container in pod.Items("containers"))
            {
                containers[(key, container.Text("name"))] = Read(container);
            }
        }

        return new NodeSample(Read(root.Get("node")), containers);
    }

    private static UsageReading Read(JsonElement holder)
    {
        JsonElement cpu = holder.Get("cpu");
        _ = DateTimeOffset.TryParse(cpu.Text("time"), CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal,
            out DateTimeOffset time);
        return new UsageReading(time, (ulong)Math.Max(0, cpu.Long("usageCoreNanoSeconds")),
            (ulong)Math.Max(0, holder.Get("memory").Long("workingSetBytes")));
    }
}
