using System.Net;
using System.Runtime.Versioning;
using Grpc.Core;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Component.Ports;
using Kapell.Kubelet.Certificates;
using Kapell.Kubelet.Cri;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.DevicePlugins;
using Kapell.Kubelet.Eviction;
using Kapell.Kubelet.Flags;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Node;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Probing;
using Kapell.Kubelet.Runtime;
using Kapell.Kubelet.Shutdown;
using Kapell.Kubelet.Tracing;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.Server;

/// <summary>One run of the kubelet: builds its components, opens its ports, and runs until it is stopped or a component exits.</summary>
[SupportedOSPlatform("linux")]
internal sealed class KubeletRun(KubeletFlags flags, NodeHost host, TimeProvider time, Prng random, ILoggerFactory logs)
{
    private readonly ILogger _log = logs.CreateLogger("Kapell.Kubelet");

    public async Task RunAsync(KubeletOptions options, CancellationToken stopping)
    {
        flags.Notes.ForEach(note => Log.Setting(_log, note));
        await using FileStream? held = await LockAsync(options.LockFile, stopping);
        using ApiConnection? api = options.Api.Kubeconfig.Length == 0 ? null
            : new ApiConnection(options.Api, options.NodeName, KubeClient.OpenTransport, time, random.Split(), logs);
        Directory.CreateDirectory(options.RootDir);
        using KubeletTraces? traces = options.TraceCollector is { } collector
            ? new KubeletTraces(collector, options.TracesPerMillion, options.NodeName) : null;
        using CriClient cri = host.Connect(options, time);
        cri.Traces = traces;
        VersionResponse version = await ConnectAsync(cri, options.RuntimeTimeout, time, stopping);
        options = await host.FitAsync(options, cri, _log, stopping);
        MachineInfo machine = host.Look(options);
        options = options.PodsPerCore == 0 ? options
            : options with { MaxPods = (int)Math.Min(options.MaxPods, options.PodsPerCore * Math.Ceiling(machine.Cpus)) };
        CheckReserved(options, machine);

        using KubeClient? client = api?.NewClient(limited: true), heartbeats = api?.NewClient(limited: false);
        EventRecorder? recorder = client is null ? null : new EventRecorder(client, "kubelet", options.NodeName, time, _log);
        Informer? pods = client is null ? null : new Informer(
            client, Resources.Pods, new InformerOptions { FieldSelector = "spec.nodeName=" + options.NodeName }, time, random.Split(),
            _log);
        Informer? services = client is null ? null
            : new Informer(client, Resources.Services, InformerOptions.Everything, time, random.Split(), _log);
        IHandlers handlers = host.Handlers(cri, time);
        PodServices shared = PodServicesFactory.Create(
            options, host, cri, machine, client, client is null ? new NoObjects() : new ApiObjectSource(client, services!, time),
            new KubeletEvents(recorder, options.NodeName, _log), handlers, time, _log);
        using DevicePluginSet plugins = shared.DevicePlugins;
        using KubeletMeters meters = shared.Meters;
        shared.RuntimeAbilities.Update(
            await cri.Runtime.StatusAsync(new StatusRequest { Verbose = true }, cancellationToken: stopping), version);
        shared.Volumes.Prepare();
        shared.Freezer.ThawAll();
        shared.QosCgroups.LimitReserved();
        Directory.CreateDirectory(options.PodLogsDir);
        NodeAgent agent = new(shared, pods, client is null ? null : new MirrorPods(client, pods!, shared.Statuses, options, _log));
        shared.Admitted = () => agent.Admitted;

        CertificateRotation? serving = !options.RotatesServerCertificate ? null
            : new CertificateRotation(new CertificateStore(options.Api.CertificateDir, "kubelet-server"), time, random.Split(), _log);
        ComponentPages pages = new("kubelet", flags.Table.Flags, flags.Common.Version, ["/healthz", "/metrics", "/pods", "/stats/summary"],
            time)
        {
            Configuration = ("kubeletconfig", flags.Table.Configuration()),
        };
        await using KubeletServer server = new(options, shared, cri, agent, time, logs, new ServerExtras(pages, serving, api?.Rotation));
        options = options with { Port = await server.StartAsync(stopping) };
        await using RegistrationSocket registration = ListenForPlugins(plugins);
        Log.Serving(_log, options.Address, options.Port, options.NodeName, version.RuntimeName, version.RuntimeVersion);
        if (Storage.ServiceManager.Take().Ready("serving") is { } fault)
        {
            Log.Setting(_log, fault);
        }

        RuntimeMonitor monitor = new(cri, shared.RuntimeAbilities, agent.Relist, time, _log) { Disk = new NodeDisk(options.RootDir) };
        List<Func<CancellationToken, Task>> parts = [agent.RunAsync, monitor.RunAsync, .. NodeParts(shared, cri, agent)];
        if (client is not null)
        {
            parts.AddRange(pods!.RunAsync, services!.RunAsync, recorder!.RunAsync, api!.RunAsync,
                new NodeReporter(monitor, shared, heartbeats!, options).RunAsync,
                new NodeLease(heartbeats!, options, time, random.Split(), _log).RunAsync);
        }

        if (serving is not null)
        {
            SigningRequests requests = new(options.NodeName, [options.NodeName, .. options.NodeIps], time);
            parts.Add(c => serving.RunAsync(asked => requests.RequestAsync(client!, asked), static _ => { }, once: false, c));
        }

        await UntilStoppedAsync(parts, shared.Probes, stopping);
    }

    private static void CheckReserved(KubeletOptions options, MachineInfo machine)
    {
        if (Array.Find(["cpu", "memory"],
            r => NodeObject.Allocatable(options, machine, r) == 0 && options.Reserved.ContainsKey(r)) is { } all)
        {
            throw new KubeletStartException($"all {all} of this machine is reserved: lower --system-reserved or --kube-reserved");
        }

        decimal kept = machine.MemoryBytes - NodeObject.Allocatable(options, machine, "memory");
        if (options.Allocation.StaticMemory && options.Allocation.ReservedMemory.Values.Sum() != kept)
        {
            throw new KubeletStartException(
                $"--reserved-memory must add up to {kept} bytes: the reserved memory and the hard threshold of memory.available");
        }
    }

    /// <summary>The background loops that run with or without an API server.</summary>
    private List<Func<CancellationToken, Task>> NodeParts(PodServices shared, CriClient cri, NodeAgent agent)
    {
        KubeletOptions options = shared.Options;
        GarbageCollector garbage = new(cri, shared);
        List<Func<CancellationToken, Task>> parts =
        [
            shared.Statuses.RunAsync, new Housekeeping(cri, options, time, _log).RunAsync, shared.Plugins.RunAsync, garbage.RunAsync,
            new EvictionManager(shared, new UsageReader(cri, shared, () => agent.Pods), garbage, () => agent.Running).RunAsync,
        ];
        if (options.LocalPathDir.Length > 0)
        {
            parts.Add(new ClaimEviction(shared, () => agent.Running).RunAsync);
        }

        if (options.Allocation.StaticCpus)
        {
            parts.Add(c => shared.Allocations.RunAsync(time, c));
        }

        if (options.ShutdownStages.Count > 0 && host.Shutdowns(time) is { } shutdowns)
        {
            parts.Add(new NodeShutdown(shared, shutdowns, () => agent.Running).RunAsync);
        }

        if (options.HealthPort is > 0 and int port)
        {
            parts.Add(c => ServeHealthAsync(new IPEndPoint(IPAddress.Parse(options.HealthAddress), port), c));
        }

        return parts;
    }

    // A port conflict does not stop the kubelet, because several kubelets may run on one machine. Binding is retried.
    private async Task ServeHealthAsync(IPEndPoint address, CancellationToken stopping)
    {
        for (bool isFirst = true; ; isFirst = false)
        {
            try
            {
                await using StatusServer server = await StatusServer.StartAsync(
                    address, static path => path.Split('/') is ["", "healthz", ..] ? (200, "text/plain; charset=utf-8", "ok") : null,
                    stopping);
                await Task.Delay(Timeout.InfiniteTimeSpan, time, stopping);
            }
            catch (Exception e) when (e is IOException or System.Net.Sockets.SocketException)
            {
                if (isFirst)
                {
                    Log.TaskFailed(_log, "opening --healthz-port (will retry)", e.Message);
                }
            }

            await time.DelayAsync(TimeSpan.FromSeconds(5), stopping);
        }
    }

    private RegistrationSocket ListenForPlugins(DevicePluginSet plugins)
    {
        RegistrationSocket socket = new(plugins, time, (what, why) => Log.TaskFailed(_log, what, why.Message));
        try
        {
            if (host.HasDevicePlugins)
            {
                socket.Start();
            }
        }
        catch (Exception e) when (e is IOException or ArgumentException)
        {
            Log.TaskFailed(_log, "listening for device plugins", e.Message); // Pods without devices can still run.
        }

        return socket;
    }

    private async Task<FileStream?> LockAsync(string file, CancellationToken stopping)
    {
        const int WouldBlock = 11; // EWOULDBLOCK of flock(2)
        for (bool isFirst = true; file.Length > 0; isFirst = false)
        {
            try
            {
                return new FileStream(file, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None);
            }
            catch (IOException e) when (e.HResult == WouldBlock)
            {
                if (isFirst)
                {
                    Log.Setting(_log, $"waiting for the lock of {file}");
                }

                await time.DelayAsync(TimeSpan.FromSeconds(1), stopping);
            }
        }

        return null;
    }

    // When one task ends, all others are cancelled. Errors propagate, except for the cancellation of a requested stop.
    private static async Task UntilStoppedAsync(List<Func<CancellationToken, Task>> parts, ProbeManager probes,
        CancellationToken stopping)
    {
        try
        {
            await Supervisor.RunAsync(parts, stopping);
        }
        catch (Exception e) when (stopping.IsCancellationRequested
            && e is OperationCanceledException or RpcException { StatusCode: StatusCode.Cancelled })
        {
            // Cancellation is the normal result of a requested stop.
        }
        finally
        {
            await probes.StopAllAsync();
        }
    }

    private static async Task<VersionResponse> ConnectAsync(CriClient cri, TimeSpan limit, TimeProvider time, CancellationToken stopping)
    {
        long begun = time.GetTimestamp();
        while (true)
        {
            try
            {
                return await cri.Runtime.VersionAsync(new VersionRequest { Version = "0.1.0" }, cancellationToken: stopping);
            }
            catch (RpcException e) when (!stopping.IsCancellationRequested)
            {
                if (time.GetElapsedTime(begun) > limit)
                {
                    throw new KubeletStartException(
                        $"the container runtime does not answer at {cri.Address} ({e.Status.Detail}): is containerd running?");
                }

                await time.DelayAsync(TimeSpan.FromMilliseconds(100), stopping);
            }
        }
    }
}
