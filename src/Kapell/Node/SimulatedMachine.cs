using Kapell.Cluster;
using Kapell.Kubelet.Simulation;
using Kapell.Kubelet.Simulation.Fleet;

namespace Kapell.Cli.Node;

/// <summary>The node on macOS and Windows, where containers are simulated: pods are scheduled to it and reported as running.</summary>
internal sealed class SimulatedMachine(ClusterOptions options) : IClusterNodes
{
    private const string PodNetwork = "10.244.0.0/16";

    public IReadOnlyList<LocalNode> LocalNodes =>
        [new(options.NodeName, options.KubeletPort,
            static (args, time, seed, logs, output,
                stopping) => LoneNode.RunAsync(args, new SimulationRules(), time, seed, logs, output, stopping), [])];

    public int MirrorPort => 0;

    public Task<string>? PreparingImages => null;

    public Task<string> ChoosePodNetworkAsync(string wanted, CancellationToken stopping) =>
        Task.FromResult(wanted.Length > 0 ? wanted : PodNetwork);

    public string Address(string podRange) => HostFacts.NodeAddress("127.0.0.1");

    public string? Gateway(string podRange) => null;

    public Task<string> StartAsync(string podRange, CancellationToken stopping) => Task.FromResult("none: pods only seem to run");

    public ValueTask DisposeAsync() => ValueTask.CompletedTask;
}
