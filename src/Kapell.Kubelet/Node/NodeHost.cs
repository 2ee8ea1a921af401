using System.Runtime.Versioning;
using Grpc.Net.Client;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Node;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Usage;

namespace Kapell.Kubelet;

/// <summary>
/// What a kubelet stands on: a container runtime, a machine, its cgroups. Real, or a <see cref="Simulation.SimulatedNode"/>.
/// </summary>
[SupportedOSPlatform("linux")]
public abstract class NodeHost
{
    /// <summary>This machine, with the runtime that the flags name.</summary>
    public static NodeHost Machine { get; } = new RealMachine();

    internal abstract CriClient Connect(KubeletOptions options, TimeProvider time);

    /// <summary>Opens the socket of a storage or device driver.</summary>
    internal virtual GrpcChannel ConnectPlugin(string endpoint) => UnixChannel.Open(endpoint);

    internal abstract MachineInfo Look(KubeletOptions options);

    internal abstract ICgroups Cgroups();

    internal abstract IHandlers Handlers(CriClient cri, TimeProvider time);

    internal abstract bool HasAppArmor();

    internal abstract IHostFiles Files();

    internal abstract NodeUsage Usage(IReadOnlyList<ContainerUsage> containers);

    /// <summary>What is left of the node's resources, by upstream's eviction signals.</summary>
    internal abstract IReadOnlyDictionary<string, NodeSignal> Signals(KubeletOptions options, string imageFolder);

    private sealed class RealMachine : NodeHost
    {
        internal override CriClient Connect(KubeletOptions options, TimeProvider time) => CriClient.Open(options.RuntimeEndpoint, time);

        internal override MachineInfo Look(KubeletOptions options) => MachineInfo.Read(options.RootDir);

        internal override ICgroups Cgroups() => CgroupPaths.Detect();

        internal override IHandlers Handlers(CriClient cri, TimeProvider time) => new Handlers(cri, time);

        internal override bool HasAppArmor() => AppArmor.IsOn();

        internal override IHostFiles Files() => new HostFiles();

        internal override NodeUsage Usage(IReadOnlyList<ContainerUsage> containers) => NodeUsage.Read();

        internal override IReadOnlyDictionary<string, NodeSignal> Signals(KubeletOptions options, string imageFolder) =>
            SignalReader.Read(options.RootDir, imageFolder);
    }
}
