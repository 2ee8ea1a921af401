using System.Runtime.Versioning;
using Kapell.Client;
using Kapell.Kubelet.Allocation;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Csi;
using Kapell.Kubelet.DevicePlugins;
using Kapell.Kubelet.Devices;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Plugins;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Volumes;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Node;

/// <summary>Builds the <see cref="PodServices"/> that all pod workers share.</summary>
[SupportedOSPlatform("linux")]
internal static class PodServicesFactory
{
    private static readonly GroupVersionResource Claims = new("resource.k8s.io", "v1", "resourceclaims");

    /// <param name="client">Null in standalone mode, where only static pods run.</param>
    public static PodServices Create(
        KubeletOptions options, NodeHost host, CriClient cri, MachineInfo machine, KubeClient? client, IObjectSource objects,
        KubeletEvents events,
        IHandlers handlers, TimeProvider time, ILogger log)
    {
        decimal Allocatable(string name) => NodeObject.Allocatable(options, machine, name);
        KubeletMeters meters = new();
        cri.Observer = meters.RuntimeCall;
        RuntimeReader reader = new(cri, options);
        IHostFiles files = host.Files();
        TokenCache tokens = new(objects, new SavedTokens(options, client?.Config.ClientCertificate, log), time, log);
        VolumeOwnership ownership = new(options, files);
        CsiDrivers drivers = new(options, client, host.ConnectPlugin, time);
        DeviceDrivers deviceDrivers = new(options.NodeName, client, host.ConnectPlugin, time);
        ClaimedDevices devices = new(options.PodsDir, deviceDrivers,
            (key, cancellation) => objects.GetAsync(Claims, key.Namespace, key.Name, cancellation));
        ChangeSignal changed = new();
        CsiVolumes driven = new(options, drivers, objects, tokens, ownership, client, events, changed.Raise, time);
        NfsVolumes nfs = new(options, files);
        VolumePayloads payloads = new(objects, tokens, new TrustBundles(client, time),
            new PodCertificates(client, options.NodeName, events, time), options, Allocatable);
        ClaimOverruns overruns = new(options, host.FileSystem, time, log);
        VolumeManager volumes = new(options, payloads,
            new ClaimedVolumes(objects, new ExclusiveVolumes(options), new LocalVolumes(options, files, ownership), driven, nfs, overruns),
            driven, nfs, files, meters, Allocatable, time);
        RuntimeAbilities features = new();
        RuntimeHandlers runtimeHandlers = new(objects);
        VolumeMounts mounts = new(new SubPaths(files, options), features, runtimeHandlers, log)
        {
            Labels = machine.HasSeLinux ? new SeLinuxLabels(objects) : null,
            HostPathMap = options.HostPathMap,
        };
        CredentialProviders providers = new(
            CredentialProviderConfig.Read(options.CredentialProviderConfig, options.CredentialProviderDir),
            new HostPrograms(options.CredentialProviderDir), time, log);
        ImagePuller images = new(cri, events, objects, providers, options, time);
        ICgroups cgroups = host.Cgroups(options, time);
        DevicePluginSet plugins = new(options.RootDir, host.ConnectPlugin, changed, time, log);
        PodAllocations allocations = new(options, new NodeInventory(options.Allocation, host.Topology(machine)), plugins, cri, log);
        PodFreezer freezer = new(options, time);
        return new PodServices
        {
            Options = options, Client = client, Reader = reader, Objects = objects, Volumes = volumes, Overruns = overruns,
            Plugins = new PluginRegistry(options.RootDir, [drivers, deviceDrivers, plugins], host.ConnectPlugin, time,
                (what, why) => Log.TaskFailed(log, what, Log.Text(why))), Devices = devices,
            CsiDrivers = drivers, CsiVolumes = driven, Mounts = mounts, Freezer = freezer,
            Probes = new ProbeManager(handlers, events, time, log) { WasPaused = freezer.WasPaused },
            Statuses = new StatusManager(client, time, log),
            Runtime = new PodRuntime(
                cri, reader, images, new EnvironmentBuilder(objects, options, Allocatable), mounts, devices, features, handlers,
                runtimeHandlers, allocations, new UserNamespaces(options), events, options, machine, time, log),
            Allocatable = Allocatable, Cgroups = cgroups, Strays = new StrayContainers(options, cgroups), RuntimeAbilities = features,
            Features = new FeatureAdmission(features, host.HasAppArmor),
            QosCgroups = new QosCgroups(cgroups, options, machine), Events = events, Machine = machine,
            DevicePlugins = plugins, Allocations = allocations, NodeChanged = changed, Pressure = new NodePressure(options.Eviction, time),
            Signals = () => host.Signals(options, features.ImageFolder), NodeUsage = host.Usage,
            FileSystem = host.FileSystem, Meters = meters, Traces = cri.Traces, Time = time, Logger = log,
        };
    }
}
