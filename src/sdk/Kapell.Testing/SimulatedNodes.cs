using System.Net;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Cluster;
using Kapell.Kubelet;
using Kapell.Kubelet.Simulation;
using Kapell.Kubelet.Simulation.Fleet;

namespace Kapell.Testing;

/// <summary>Nodes with simulated containers, which need no privileges and no container runtime.</summary>
internal sealed class SimulatedNodes(IReadOnlyList<int> ports, SimulationRules rules, TimeProvider time) : IClusterNodes
{
    private const string PodNetwork = "10.200.0.0/16";

    public IReadOnlyList<LocalNode> LocalNodes { get; } = [.. ports.Select((port, i) => Seat(i, port, rules, time))];

    public int MirrorPort => 0;

    public Task<string>? PreparingImages => null;

    public static string NameOf(int index) => $"node-{index + 1}";

    public Task<string> ChoosePodNetworkAsync(string wanted, CancellationToken stopping) => Task.FromResult(PodNetwork);

    public string Address(string podRange) => "127.0.0.1";

    public string? Gateway(string podRange) => null;

    public Task<string> StartAsync(string podRange, CancellationToken stopping) => Task.FromResult("simulated");

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    private static LocalNode Seat(int index, int port, SimulationRules rules, TimeProvider time) => Platform.IsLinux
        ? KubeletSeat(index, port, rules, time)
        : new LocalNode(NameOf(index), port,
            (args, clock, seed, logs, output, stopping) => LoneNode.RunAsync(args, rules, clock, seed, logs, output, stopping), []);

    [SupportedOSPlatform("linux")]
    private static LocalNode KubeletSeat(int index, int port, SimulationRules rules, TimeProvider time)
    {
        SimulatedNode node = new(rules, IPNetwork.Parse($"10.200.{index}.0/24"), time);
        return new LocalNode(NameOf(index), port,
            (args, clock, seed, logs, output, stopping) => KubeletCommand.RunAsync(args, node, clock, seed, logs, output, stopping), []);
    }
}
