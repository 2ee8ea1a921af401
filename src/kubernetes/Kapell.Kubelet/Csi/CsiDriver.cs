using Grpc.Core;
using Grpc.Net.Client;
using Kapell.Kubelet.Csi.V1;
using Ability = Kapell.Kubelet.Csi.V1.NodeServiceCapability.Types.RPC.Types.Type;

namespace Kapell.Kubelet.Csi;

/// <summary>A CSI driver that is registered on this node.</summary>
internal sealed class CsiDriver : IDisposable
{
    private readonly GrpcChannel _channel;
    private readonly HashSet<Ability> _abilities;

    private CsiDriver(string name, GrpcChannel channel, NodeGetInfoResponse info, HashSet<Ability> abilities)
    {
        (Name, _channel, Info, _abilities) = (name, channel, info, abilities);
        Node = new V1.Node.NodeClient(channel);
    }

    public string Name { get; }

    /// <summary>The socket as the driver has named it at its registration.</summary>
    public string Endpoint { get; set; } = "";

    public V1.Node.NodeClient Node { get; }

    public NodeGetInfoResponse Info { get; private set; }

    /// <summary>The timestamp of the last check whether to refresh the driver's volume limit, and the delay until the next check.</summary>
    public (long At, TimeSpan Wait)? LimitChecked { get; set; }

    /// <summary>True if the driver stages a volume once per node before publishing it to each pod (STAGE_UNSTAGE_VOLUME).</summary>
    public bool Stages => _abilities.Contains(Ability.StageUnstageVolume);

    public bool Expands => _abilities.Contains(Ability.ExpandVolume);

    /// <summary>True if the driver applies the pod's fsGroup itself (VOLUME_MOUNT_GROUP).</summary>
    public bool SetsGroup => _abilities.Contains(Ability.VolumeMountGroup);

    /// <summary>True if the driver distinguishes ReadWriteOncePod from ReadWriteOnce (SINGLE_NODE_MULTI_WRITER).</summary>
    public bool CountsWriters => _abilities.Contains(Ability.SingleNodeMultiWriter);

    public static string Describe(RpcException error) => $"rpc error: code = {error.StatusCode} desc = {error.Status.Detail}";

    /// <summary>True if the call has failed for certain; false if the driver may still be at it.</summary>
    public static bool IsFinal(RpcException error) => error.StatusCode is not (StatusCode.Cancelled or StatusCode.DeadlineExceeded
        or StatusCode.Unavailable or StatusCode.ResourceExhausted or StatusCode.Aborted) && error.Status.DebugException is null;

    /// <param name="channel">Owned by the returned driver; disposed if connecting fails.</param>
    /// <exception cref="RpcException">The driver does not respond.</exception>
    public static async Task<CsiDriver> ConnectAsync(string name, GrpcChannel channel, CancellationToken cancellation)
    {
        try
        {
            V1.Node.NodeClient node = new(channel);
            NodeGetInfoResponse info = await node.NodeGetInfoAsync(new NodeGetInfoRequest(), cancellationToken: cancellation);
            NodeGetCapabilitiesResponse abilities = await node.NodeGetCapabilitiesAsync(new NodeGetCapabilitiesRequest(),
                cancellationToken: cancellation);
            return new CsiDriver(name, channel, info, [.. abilities.Capabilities.Select(static c => c.Rpc?.Type ?? Ability.Unknown)]);
        }
        catch
        {
            channel.Dispose();
            throw;
        }
    }

    /// <summary>Refreshes the node's volume limit with a NodeGetInfo call.</summary>
    /// <returns>True if the limit has changed.</returns>
    public async Task<bool> UpdateLimitAsync(CancellationToken cancellation)
    {
        long before = Info.MaxVolumesPerNode;
        NodeGetInfoResponse answer = await Node.NodeGetInfoAsync(new NodeGetInfoRequest(), cancellationToken: cancellation);
        Info = new NodeGetInfoResponse(Info) { MaxVolumesPerNode = answer.MaxVolumesPerNode };
        return answer.MaxVolumesPerNode != before;
    }

    public void Dispose() => _channel.Dispose();
}
