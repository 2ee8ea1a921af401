using System.Runtime.Versioning;
using Grpc.Core;
using Grpc.Net.Client;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Node;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Shutdown;
using Kapell.Kubelet.Usage;
using Microsoft.Extensions.Logging;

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

    internal abstract ICgroups Cgroups(KubeletOptions options, TimeProvider time);

    /// <summary>Checks that the machine is as the flags demand, and adapts the options to it.</summary>
    /// <exception cref="KubeletStartException">It is not.</exception>
    internal virtual Task<KubeletOptions> FitAsync(KubeletOptions options, CriClient cri, ILogger log, CancellationToken cancellation) =>
        Task.FromResult(options);

    internal virtual MachineTopology Topology(MachineInfo machine) => MachineTopology.Flat(machine);

    internal virtual FileSystemUsage? FileSystem(string path) => null;

    /// <summary>Device plugins can run on it, and find <c>kubelet.sock</c>.</summary>
    internal virtual bool HasDevicePlugins => false;

    /// <summary>Null for a machine that never announces a shutdown.</summary>
    internal virtual IShutdownSignals? Shutdowns(TimeProvider time) => null;

    internal abstract IHandlers Handlers(CriClient cri, TimeProvider time);

    internal abstract bool HasAppArmor();

    internal abstract IHostFiles Files();

    internal abstract NodeUsage Usage(IReadOnlyList<ContainerUsage> containers);

    /// <summary>What is left of the node's resources, by upstream's eviction signals.</summary>
    internal abstract IReadOnlyDictionary<string, NodeSignal> Signals(KubeletOptions options, string imageFolder);

    private sealed class RealMachine : NodeHost
    {
        internal override CriClient Connect(KubeletOptions options, TimeProvider time) =>
            CriClient.Open(options.RuntimeEndpoint, time, options.ImageEndpoint, options.RuntimeTimeout);

        internal override MachineInfo Look(KubeletOptions options) => MachineInfo.Read(options.RootDir);

        internal override ICgroups Cgroups(KubeletOptions options, TimeProvider time)
        {
            ICgroups files = CgroupPaths.Detect();
            return options.SystemdCgroups ? new SystemdSlices(files, files is CgroupsV2, new HostPrograms("", time)) : files;
        }

        internal override async Task<KubeletOptions> FitAsync(KubeletOptions options, CriClient cri, ILogger log,
            CancellationToken cancellation)
        {
            bool? systemd;
            try
            {
                RuntimeConfigResponse config = await cri.Runtime.RuntimeConfigAsync(new RuntimeConfigRequest(),
                    cancellationToken: cancellation);
                systemd = config.Linux is { } linux ? linux.CgroupDriver == CgroupDriver.Systemd : null;
            }
            catch (RpcException e) when (e.StatusCode == StatusCode.Unimplemented)
            {
                systemd = null; // containerd before version 2
            }

            return new MachineChecks(log).Fit(options, systemd);
        }

        internal override MachineTopology Topology(MachineInfo machine) => MachineTopology.Read(machine);

        internal override FileSystemUsage? FileSystem(string path) => Native.Room(path) is { } room
            ? new FileSystemUsage((long)room.BytesFree, (long)room.Bytes, (long)room.BytesUsed, (long)room.FilesFree, (long)room.Files)
            : null;

        internal override bool HasDevicePlugins => true;

        internal override IShutdownSignals Shutdowns(TimeProvider time) => new Logind(new HostPrograms("", time));

        internal override IHandlers Handlers(CriClient cri, TimeProvider time) => new Handlers(cri, time);

        internal override bool HasAppArmor() => AppArmor.IsOn();

        internal override IHostFiles Files() => new HostFiles();

        internal override NodeUsage Usage(IReadOnlyList<ContainerUsage> containers) => NodeUsage.Read();

        internal override IReadOnlyDictionary<string, NodeSignal> Signals(KubeletOptions options, string imageFolder) =>
            SignalReader.Read(options, imageFolder);
    }
}
