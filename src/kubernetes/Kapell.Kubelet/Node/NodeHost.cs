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
/// The environment that a kubelet runs on: container runtime, machine and cgroups. Either the real machine or a
/// <see cref="Simulation.SimulatedNode"/>.
/// </summary>
[SupportedOSPlatform("linux")]
[EditorBrowsable(EditorBrowsableState.Never)]
public abstract class NodeHost
{
    /// <summary>The real machine, with the container runtime that the flags specify.</summary>
    public static NodeHost Machine { get; } = new RealMachine(static () => []);

    /// <summary>The real machine, with <see cref="GarbageSettings.ImportedImages"/>.</summary>
    internal static NodeHost MachineWith(Func<IEnumerable<string>> importedImages) => new RealMachine(importedImages);

    internal abstract CriClient Connect(KubeletOptions options, TimeProvider time);

    /// <summary>Opens the socket of a storage or device driver.</summary>
    internal virtual GrpcChannel ConnectPlugin(string endpoint) => UnixChannel.Open(endpoint);

    internal abstract MachineInfo Look(KubeletOptions options);

    internal abstract ICgroups Cgroups(KubeletOptions options, TimeProvider time);

    /// <summary>Checks that the machine meets the flags' requirements, and adapts the options to the machine.</summary>
    /// <exception cref="KubeletStartException">The machine fails a check.</exception>
    internal virtual Task<KubeletOptions> FitAsync(KubeletOptions options, CriClient cri, ILogger log, CancellationToken cancellation) =>
        Task.FromResult(options);

    internal virtual MachineTopology Topology(MachineInfo machine) => MachineTopology.Flat(machine);

    internal virtual FileSystemUsage? FileSystem(string path) => null;

    /// <summary>True if the host supports device plugins, so <c>kubelet.sock</c> is served.</summary>
    internal virtual bool HasDevicePlugins => false;

    /// <summary>The source of shutdown notifications; null if the host has none.</summary>
    internal virtual IShutdownSignals? Shutdowns(TimeProvider time) => null;

    internal abstract IHandlers Handlers(CriClient cri, TimeProvider time);

    internal abstract bool HasAppArmor();

    internal abstract IHostFiles Files();

    internal abstract NodeUsage Usage(IReadOnlyList<ContainerUsage> containers);

    /// <summary>Measures the node's eviction signals, keyed by upstream's signal names.</summary>
    internal abstract IReadOnlyDictionary<string, NodeSignal> Signals(KubeletOptions options, string imageFolder);

    private sealed class RealMachine(Func<IEnumerable<string>> importedImages) : NodeHost
    {
        internal override CriClient Connect(KubeletOptions options, TimeProvider time) =>
            CriClient.Open(options.RuntimeEndpoint, time, options.ImageEndpoint, options.RuntimeTimeout);

        internal override MachineInfo Look(KubeletOptions options) => MachineInfo.Read(options.RootDir);

        internal override ICgroups Cgroups(KubeletOptions options, TimeProvider time)
        {
            ICgroups files = CgroupPaths.Detect();
            return options.SystemdCgroups ? new SystemdSlices(files, files is CgroupsV2, new HostPrograms("")) : files;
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

            options = new MachineChecks(log).Fit(options, systemd) with
            {
                QuickRelists = 30, Garbage = options.Garbage with { ImportedImages = importedImages },
            };
            if (SharedFolder.Ensure(options.RootDir) is { } fault)
            {
                Log.TaskFailed(log, "making --root-dir a shared mount, which CSI drivers need", fault);
            }

            return options.RegistryAuthFiles.Count > 0 ? options : options with
            {
                RegistryAuthFiles = DockerConfig.UsualFiles(options.RootDir, Environment.GetEnvironmentVariable("HOME") ?? "/root"),
            };
        }

        internal override MachineTopology Topology(MachineInfo machine) => MachineTopology.Read(machine);

        internal override FileSystemUsage? FileSystem(string path) => FileSystemUsage.Of(path);

        internal override bool HasDevicePlugins => true;

        internal override IShutdownSignals Shutdowns(TimeProvider time) => new Logind(new HostPrograms(""));

        internal override IHandlers Handlers(CriClient cri, TimeProvider time) => new Handlers(cri, time);

        internal override bool HasAppArmor() => AppArmor.IsOn();

        internal override IHostFiles Files() => new HostFiles();

        internal override NodeUsage Usage(IReadOnlyList<ContainerUsage> containers) =>
            NodeUsage.Read().Within(new CgroupUsageReader().Read("/"));

        internal override IReadOnlyDictionary<string, NodeSignal> Signals(KubeletOptions options, string imageFolder) =>
            SignalReader.Read(options, imageFolder);
    }
}
