using System.Text.Json.Nodes;
using Google.Protobuf;
using Kapell.Base;
using Kapell.Kubelet.DevicePlugins.V1Beta1;
using Kapell.Machinery;

namespace Kapell.Kubelet.Allocation;

/// <summary>The allocated devices of one resource, and the container edits from their plugin's Allocate response.</summary>
internal sealed record DeviceShare(string Resource, IReadOnlyList<string> Ids, ContainerAllocateResponse Edits);

/// <summary>The CPUs, memory and devices allocated exclusively to one container.</summary>
/// <param name="MemoryNodes">The NUMA nodes that the memory is pinned to; empty if it is not pinned.</param>
/// <param name="MemoryBytes">The memory allocated on those NUMA nodes.</param>
internal sealed record ContainerShare(
    string Container, IReadOnlyList<int> Cpus, IReadOnlyList<int> MemoryNodes, long MemoryBytes, IReadOnlyList<DeviceShare> Devices)
{
    public static ContainerShare From(JsonObject json)
    {
        int[] Numbers(string name) => [.. (json.Array(name) ?? []).Select(static n => (int)(n.AsLong() ?? 0))];
        return new ContainerShare(json.Text("container"), Numbers("cpus"), Numbers("memoryNodes"), json.Long("memoryBytes"),
        [
            .. json.Items("devices").Select(static d => new DeviceShare(
                d.Text("resource"), [.. d.Texts("ids")],
                ContainerAllocateResponse.Parser.ParseFrom(GoBase64.Decode(d.Text("edits"))))),
        ]);
    }

    public JsonObject ToJson() => new()
    {
        ["container"] = Container, ["cpus"] = new JsonArray([.. Cpus.Select(static c => (JsonNode)c)]),
        ["memoryNodes"] = new JsonArray([.. MemoryNodes.Select(static n => (JsonNode)n)]), ["memoryBytes"] = MemoryBytes,
        ["devices"] = new JsonArray([.. Devices.Select(static d => new JsonObject
        {
            ["resource"] = d.Resource, ["ids"] = new JsonArray([.. d.Ids.Select(static i => (JsonNode)i)]),
            ["edits"] = Convert.ToBase64String(d.Edits.ToByteArray()),
        })]),
    };
}
