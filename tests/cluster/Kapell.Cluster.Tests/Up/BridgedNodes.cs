using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Kubelet.Simulation;
using Kapell.Testing;

namespace Kapell.Cluster.Tests.Up;

/// <summary>A simulated node whose pods are on a bridge, as on a real machine. The test controls the machine's state.</summary>
internal sealed class BridgedNodes(ClusterOptions options, TimeProvider time) : IClusterNodes
{
    private readonly SimulatedNodes _nodes = new([options.KubeletPort], new SimulationRules(), time);

    public List<string> Calls { get; } = [];

    public string MachineAddress { get; set; } = "127.0.0.1";

    public DiskSpace Room { get; set; } = new("/data", 50L << 30, 100L << 30);

    public IReadOnlyList<LocalNode> LocalNodes => [_nodes.LocalNodes[0] with { Name = options.NodeName }];

    public int MirrorPort => 0;

    public Task<string>? PreparingImages => null;

    public Task<string> ChoosePodNetworkAsync(string wanted, CancellationToken stopping) => _nodes.ChoosePodNetworkAsync(wanted, stopping);

    public string Address(string podRange) => MachineAddress;

    public string? Gateway(string podRange) => Cidr.Address(podRange, 1);

    public DiskSpace RoomOf(ClusterLayout layout) => Room;

    public Task<string> StartAsync(string podRange, CancellationToken stopping)
    {
        Calls.Add("start " + podRange);
        return Task.FromResult("");
    }

    public Task MoveAsync(string podRange, CancellationToken stopping)
    {
        Calls.Add("move " + podRange);
        return Task.CompletedTask;
    }

    public ValueTask DisposeAsync() => _nodes.DisposeAsync();
}
