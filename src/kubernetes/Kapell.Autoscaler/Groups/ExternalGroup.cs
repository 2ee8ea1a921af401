using System.Text.Json.Nodes;
using Google.Protobuf.WellKnownTypes;
using Grpc.Core;
using Kapell.Autoscaler.Protocol;
using Kapell.Machinery;

namespace Kapell.Autoscaler.Groups;

/// <summary>A node group of an <see cref="ExternalProvider"/>.</summary>
internal sealed class ExternalGroup(ExternalProvider provider, NodeGroup group) : INodeGroup
{
    private KubeObject? _template;

    public string Id => group.Id;

    public int MinSize => group.MinSize;

    public int MaxSize => group.MaxSize;

    public async Task<int> TargetSizeAsync(CancellationToken cancellation) =>
        (await provider.CallAsync("NodeGroupTargetSize",
            (c, o) => c.NodeGroupTargetSizeAsync(new NodeGroupTargetSizeRequest { Id = Id }, o), cancellation)).TargetSize;

    public Task IncreaseAsync(int by, CancellationToken cancellation) => provider.CallAsync(
        "NodeGroupIncreaseSize", (c, o) => c.NodeGroupIncreaseSizeAsync(new NodeGroupIncreaseSizeRequest { Id = Id, Delta = by }, o),
        cancellation);

    public Task GiveUpAsync(int count, CancellationToken cancellation) => provider.CallAsync(
        "NodeGroupDecreaseTargetSize",
        (c, o) => c.NodeGroupDecreaseTargetSizeAsync(new NodeGroupDecreaseTargetSizeRequest { Id = Id, Delta = -count }, o), cancellation);

    public Task DeleteAsync(KubeObject node, CancellationToken cancellation) => provider.CallAsync(
        "NodeGroupDeleteNodes", (c,
            o) => c.NodeGroupDeleteNodesAsync(new NodeGroupDeleteNodesRequest { Id = Id, Nodes = { ExternalProvider.Describe(node) } }, o),
            cancellation);

    public async Task<KubeObject?> TemplateAsync(CancellationToken cancellation)
    {
        if (_template is not null)
        {
            return _template;
        }

        try
        {
            NodeGroupTemplateNodeInfoResponse answer = await provider.CallAsync(
                "NodeGroupTemplateNodeInfo",
                (c, o) => c.NodeGroupTemplateNodeInfoAsync(new NodeGroupTemplateNodeInfoRequest { Id = Id }, o), cancellation);
            Node? node = answer.NodeBytes.Length > 0 ? Node.Parser.ParseFrom(answer.NodeBytes) : answer.NodeInfo;
            return _template = node is null ? null : ToObject(node);
        }
        catch (Google.Protobuf.InvalidProtocolBufferException e)
        {
            throw new ProviderException("NodeGroupTemplateNodeInfo: the node cannot be read: " + e.Message);
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.Unimplemented)
        {
            return null;
        }
    }

    public async Task<ScaleDownSettings> SettingsAsync(ScaleDownSettings usual, CancellationToken cancellation)
    {
        NodeGroupAutoscalingOptions defaults = new()
        {
            ScaleDownUtilizationThreshold = usual.Utilization, ScaleDownUnneededDuration = Duration.FromTimeSpan(usual.UnneededTime),
            ScaleDownUnreadyDuration = Duration.FromTimeSpan(usual.UnreadyTime),
            MaxNodeProvisionDuration = Duration.FromTimeSpan(usual.ProvisionTime),
        };
        try
        {
            NodeGroupAutoscalingOptions? own = (await provider.CallAsync(
                "NodeGroupGetOptions", (c,
                    o) => c.NodeGroupGetOptionsAsync(new NodeGroupAutoscalingOptionsRequest { Id = Id, Defaults = defaults }, o),
                    cancellation)).NodeGroupAutoscalingOptions;
            return own is null ? usual : new ScaleDownSettings(
                own.ScaleDownUtilizationThreshold, Or(own.ScaleDownUnneededDuration, usual.UnneededTime),
                Or(own.ScaleDownUnreadyDuration, usual.UnreadyTime),
                Or(own.MaxNodeProvisionDuration, usual.ProvisionTime));
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.Unimplemented)
        {
            return usual;
        }
    }

    private static TimeSpan Or(Duration? own, TimeSpan usual) => own?.ToTimeSpan() ?? usual;

    private static KubeObject ToObject(Node node)
    {
        JsonArray taints = [.. node.Spec?.Taints.Select(
            static t => (JsonNode)new JsonObject { ["key"] = t.Key, ["value"] = t.Value, ["effect"] = t.Effect }) ?? []];
        return KubeObject.From(new JsonObject
        {
            ["apiVersion"] = "v1", ["kind"] = "Node",
            ["metadata"] = new JsonObject { ["name"] = node.Metadata?.Name ?? "", ["labels"] = Map(node.Metadata?.Labels ?? []),
                ["annotations"] = Map(node.Metadata?.Annotations ?? []) },
            ["spec"] = new JsonObject { ["taints"] = taints },
            ["status"] = new JsonObject
            {
                ["capacity"] = Map(node.Status?.Capacity.Select(static c => KeyValuePair.Create(c.Key, c.Value.String)) ?? []),
                ["allocatable"] = Map((node.Status?.Allocatable.Count > 0 ? node.Status.Allocatable : node.Status?.Capacity ?? []).Select(
                    static c => KeyValuePair.Create(c.Key, c.Value.String))),
            },
        });
    }

    private static JsonObject Map(IEnumerable<KeyValuePair<string, string>> from) =>
        new(from.Select(static p => KeyValuePair.Create(p.Key, (JsonNode?)p.Value)));
}
