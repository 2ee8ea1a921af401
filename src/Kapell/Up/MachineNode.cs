using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Kubelet;
using Kapell.Kubelet.Runtime;
using Kapell.Machines;
using Kapell.Network.Proxy;
using Kapell.Network.Policies;
using Kapell.Node.Images;
using Kapell.Node.Runtime;
using Kapell.Node.Traffic;
using Microsoft.Extensions.Logging;
using Log = Kapell.Node.Runtime.Log;

namespace Kapell.Cli.Up;

/// <summary>Runs this machine's container runtime: external programs, the cluster's private containerd, and the local registry.</summary>
[SupportedOSPlatform("linux")]
internal sealed class MachineNode(ClusterOptions options, RuntimeSettings runtime, bool mayInstall, TimeProvider time, TextWriter output)
    : IClusterNodes
{
    /// <summary>How long the start waits for the fallback images if the Debian mirror is slow or unreachable.</summary>
    private static readonly TimeSpan BuildWait = TimeSpan.FromSeconds(30), MoveGraceMax = TimeSpan.FromMinutes(1);

    private readonly ClusterLayout _layout = new(options.DataDir);
    private readonly DnsStandby _names = new(new ClusterLayout(options.DataDir));
    private readonly SemaphoreSlim _turn = new(1); // keeps a restart by _containerdWatch apart from a start with new settings
    private DaemonWatch? _containerdWatch, _standbyWatch;
    private Task _watching = Task.CompletedTask;
    private string _podNetwork = options.ClusterCidr, _podRange = "";
    private string[] _damagedCniResults = [];
    private ImageStore? _images;
    private MirrorServer? _mirror;
    private FileLogs? _mirrorLogs;
    private RegistryProbe? _registries;
    private Task<string?> _building = Task.FromResult<string?>(null);
    private ContainerdRunner? _containerd;
    private LostSandboxes? _lost;
    private HostPorts? _hostPorts;
    private CancellationTokenSource? _ending;
    private Task<string> _starting = Task.FromResult("");
    private bool _hasNetwork; // the network was set up or adopted by this process
    private NodePrograms? _programs;
    private string? _linkNote;

    public IReadOnlyList<LocalNode> LocalNodes =>
        [new(options.NodeName, options.KubeletPort, RunKubeletAsync,
            [$"--resolv-conf={MachinePaths.ResolverFile()}", $"--registry-auth={runtime.AuthFile}", .. MachinePaths.SocketFlags(_layout),
                .. MachinePaths.LogsOf(_layout) is { } logs ? (string[])[$"--pod-logs-dir={logs}"] : []])];

    /// <summary>True on a server, whose user needs kubectl next.</summary>
    public bool WantsKubectl { get; init; }

    public string? KubectlHint => NodePackages.KubectlHint();

    public TrafficProcesses? Traffic => field ??= TrafficProcess.Of(options, MachineClock.Current, output);

    public int MirrorPort => _mirror?.Port ?? 0;

    public Task<string>? PreparingImages { get; private set; }

    public async Task<string> ChoosePodNetworkAsync(string wanted, CancellationToken stopping) => _podNetwork =
        await new PodNetwork(_layout, new PodCidrFiles(PodCidrFiles.DefaultFolder), NodeIdentity.SharesNetwork, time)
            .ChooseAsync(wanted, stopping);

    /// <param name="podRange">Empty for a simulated node.</param>
    public static string AddressOf(ClusterOptions options, string podRange) => NodeAddresses.Choose(podRange, options.NodeIp, range =>
        HostFacts.NodeAddress(range.Length > 0 ? options.GatewayOf(range) : "127.0.0.1", options.VirtualIp, options.NodeInterface,
            DualStack.HasIpv6(range)));

    public string Address(string podRange) => AddressOf(options, podRange);

    public string? Gateway(string podRange) => options.GatewayOf(podRange);

    public Task<string> StartAsync(string podRange, CancellationToken stopping)
    {
        _ending = CancellationTokenSource.CreateLinkedTokenSource(stopping);
        _starting = StartPartsAsync(podRange, _ending.Token);
        return _starting;
    }

    private async Task<string> StartPartsAsync(string podRange, CancellationToken stopping)
    {
        EnsurePaths();
        Directory.CreateDirectory(options.Images);
        _programs = await NodePackages.EnsureAsync(mayInstall, WantsKubectl, output, stopping);
        if (!options.EnforcesPolicies)
        {
            // An earlier start's table would hold every new pod.
            new SavedPolicies(_layout.PolicyFile, _layout.PolicyTable).Save(null);
            await NodeCleaner.DeleteTableAsync(_layout.PolicyTable, stopping);
        }

        if (!File.Exists(ImageBuilder.PauseFile(options.Images)) && RuntimeInformation.OSArchitecture == Architecture.X64)
        {
            ImageBuilder.BuildPause(options.Images);
        }

        _mirrorLogs = new FileLogs(Path.Combine(_layout.Logs, "mirror.log"), options.LogLevel, time);
        ILogger log = _mirrorLogs.CreateLogger("images");
        ImageStore images = _images = new(options.Images, message => Log.ImageArchive(log, message)) { OwnFolder = _layout.OwnImages };
        PushedImages pushed = new(_layout, time);
        _registries = runtime.NoPullsBy is not null ? null
            : new RegistryProbe(new SocketsHttpHandler { UseProxy = true }, time) { IsConfigured = runtime.Configures };
        FallbackImages standIns = new(options.Images, _registries, message => Log.ImageArchive(log, message), SayStandIn)
        {
            NoPullsBy = runtime.NoPullsBy ?? "",
        };
        if (!ImageBuilder.References.All(r => images.References.Contains(r) || standIns.References.Contains(r)))
        {
            standIns.Building = _building = options.Offline && !mayInstall
                ? Task.FromResult<string?>("--offline with --install=false downloads no packages")
                : BuildImagesAsync(FallbackImages.FolderIn(options.Images), log, stopping);
        }

        _mirror = new MirrorServer(images, standIns, options.MirrorPort, _mirrorLogs) { Pushed = pushed };
        await _mirror.StartAsync(stopping);
        PreparingImages = ImagesAsync();
        foreach (string warning in new[] { MemoryController.Fault(), Crun.Fault(runtime) }.OfType<string>())
        {
            output.WriteLine("  " + warning);
        }

        foreach (Exception fault in await Firewall.OpenAsync(_layout, podRange, mend: true, stopping))
        {
            output.WriteLine($"  {fault.Message}");
        }

        _hasNetwork = true;
        await EnsureBridgeAsync(podRange, stopping);
        await NamespaceFolder.PrepareAsync(stopping);
        if (options.Runs("routes"))
        {
            await OldMasquerade.RemoveAsync(_layout, stopping);
        }

        OomScore.Protect([Environment.ProcessId]);
        _lost = new LostSandboxes(_layout, _programs!.CniFolder, time, output);
        _lost.Remember();
        _containerd = new ContainerdRunner(_layout, time)
        {
            StartTimeout = options.ReadyTimeout,
            BeforeLaunch = () =>
            {
                _lost.Remember();
                new Shims(_layout).Wake(); // containerd waits for each
            },
        };
        await StartContainerdAsync(podRange, stopping);
        if (NodeCleaner.HasHalfEndedPods(_layout))
        {
            output.WriteLine("  the last stop was interrupted while its pods ended, so their containers start again");
            await NodeCleaner.TerminatePodsAsync(_layout, TimeSpan.MaxValue, time, output, stopping);
        }

        OomScore.Protect(new Shims(_layout).List().Append(_containerd.FindRunning() ?? Environment.ProcessId)); // of an older release
        if (await new ShutdownUnit(_layout).EnsureAsync(runtime.ShutdownGrace, stopping) is { } unit)
        {
            output.WriteLine("  " + unit);
        }

        await NodeCatchUp.RunAsync(_layout, new NodeRuntime(options.NodeName, _layout.ContainerdSocket, time), images, pushed,
            fault => output.WriteLine("  " + VisibleText.Line(fault)), stopping);
        _hostPorts = new HostPorts(_layout, _programs.CniFolder, DualStack.Items(podRange).Select(IpFamily.Of), time, log);
        _hostPorts.Start();
        _watching = Supervisor.RestartAsync(WatchDaemonsAsync, e =>
        {
            Log.WatchFailed(log, e.Message);
            return Task.CompletedTask; // the loop begins with a pause
        }, stopping);
        return $"registry on 127.0.0.1:{_mirror.Port}";
    }

    public async Task StopPodsAsync()
    {
        await TrafficKeeper.StopAllAsync(_layout, time, CancellationToken.None);

        // Pods outlive kapell and containerd, so there may be some before this process has started either.
        if (_containerd is not null
            || (Directory.Exists(_layout.RunDir) && await (_containerd = new(_layout, time)).StartAgainAsync(CancellationToken.None)))
        {
            await NodeCleanup.StopPodsAsync(_layout.ContainerdSocket, time, CancellationToken.None);
        }
    }

    public async Task MoveAsync(string podRange, CancellationToken stopping)
    {
        await InTurnAsync(() => NodeCleaner.TerminatePodsAsync(_layout, MoveGraceMax, time, output, stopping), stopping);
        await StopPodsAsync(); // the kubelet restarts the pods
        await InTurnAsync(async () =>
        {
            await PodBridge.RemoveAsync(_layout.Bridge, stopping); // drops the old gateway address
            await EnsureBridgeAsync(podRange, stopping);
        }, stopping);
        await StartContainerdAsync(podRange, stopping);
    }

    public void CheckMachine()
    {
        if (_programs is { } programs)
        {
            MachineFaults.Check(_layout, programs);
        }
    }

    public void EnsurePaths()
    {
        string? note = MachinePaths.LinkOf(_layout)?.Ensure();
        if (note is not null && note != _linkNote)
        {
            output.WriteLine("  " + note);
        }

        _linkNote = note;
    }

    public void KeepNames(IReadOnlyList<string> flags) => _standbyWatch = _names.Start(flags, time, output);

    public void LeaveNetwork() => _hasNetwork = false; // or DisposeAsync removes the network of a machine without pods

    public void HandOverNames()
    {
        _standbyWatch = null;
        _names.TakeOver();
    }

    public async ValueTask DisposeAsync()
    {
        if (_ending is not null)
        {
            // Cancel the start, which may still be running if another component has failed.
            await _ending.CancelAsync();
            await ((Task)_starting).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await _watching;
            _ending.Dispose();
        }

        if (_mirror is not null)
        {
            await _mirror.DisposeAsync();
        }

        if (_hostPorts is not null)
        {
            await _hostPorts.DisposeAsync();
        }

        await _building;
        _turn.Dispose();
        _registries?.Dispose();
        _mirrorLogs?.Dispose();
        if (_containerd is not null)
        {
            await _containerd.StopAsync(CancellationToken.None);
        }

        if (_hasNetwork && !NodeCleaner.HasPods(_layout))
        {
            _names.Stop();
            await NodeCleaner.RemoveNetworkAsync(_layout, output, CancellationToken.None); // also when the start failed
        }
    }

    /// <summary>
    /// Waits for the build of the fallback images only if docker.io is unreachable, because then the first pod needs them.
    /// </summary>
    private async Task<string> ImagesAsync()
    {
        string? silent = _registries is null ? "--offline" : await _registries.FaultAsync("docker.io");
        if (silent is null)
        {
            return runtime.Configures("docker.io") ? "docker.io as the settings say; the first pull tries that" : "docker.io answers";
        }

        string cause = _registries is null ? $"only those in {options.Images}" : $"docker.io does not answer ({silent})";
        if (await Task.WhenAny(_building, time.DelayAsync(BuildWait, _ending!.Token)) != _building) // set by StartAsync
        {
            return $"{cause}; pause, busybox and nginx are still being built; see {Path.Combine(_layout.Logs, "mirror.log")}";
        }

        if (await _building is { } fault)
        {
            return $"{cause}; busybox and nginx could not be built: {fault}\n"
                + $"  next: kapell images build --dir {options.Images}; or copy image archives into that folder";
        }

        return _registries is null ? cause : $"{cause}: pods get pause, busybox and nginx as this machine built them";
    }

    private Task<int> RunKubeletAsync(
        IReadOnlyList<string> args, TimeProvider clock, ulong seed, ILoggerFactory logs, TextWriter said, CancellationToken stopping)
    {
        new RuntimeReserve(_layout.Kubelet).Keep(); // The first pod may fill the disk before the next round of the daemons' watch.
        return KubeletCommand.RunAsync(args, NodeHost.MachineWith(() => _images?.Imported ?? []), clock, seed, logs, said, stopping);
    }

    private void SayStandIn(string image, string why) =>
        output.WriteLine($"{time.GetUtcNow():yyyy-MM-dd HH:mm:ss}Z the registry of {image} does not answer ({why}): pods get the image "
            + $"that this machine built");

    /// <summary>Starts or adopts containerd. A running instance reloads the rewritten CNI configuration by itself.</summary>
    private Task StartContainerdAsync(string podRange, CancellationToken stopping) => InTurnAsync(async () => _containerdWatch =
        await _containerd!.StartAsync(
            _programs!, runtime with { HasOwnNetwork = options.Runs("cni"), ClusterRanges = [_podNetwork, options.ServiceCidr] },
            _mirror!.Port, podRange, masquerade: !options.Offline && !options.Runs("routes"), output, stopping), stopping);

    private async Task WatchDaemonsAsync(CancellationToken stopping)
    {
        const int RoundsPerShimCheck = 10; // It reads the command line of every process.
        NodeDaemons daemons = new(_layout);
        Daemon[] all = [daemons.Server, .. daemons.OfNode];
        for (long round = 1; ; round++)
        {
            await time.DelayAsync(DaemonWatch.Period, stopping);
            new RuntimeReserve(_layout.Kubelet).Keep();
            if (round % RoundsPerShimCheck == 0)
            {
                new Shims(_layout).Wake();
                DeleteDamagedCniResults();
                await InTurnAsync(() => EndUnpluggedPodsAsync(stopping), stopping);
            }

            await InTurnAsync(() => _containerdWatch!.StepAsync(stopping), stopping); // set before this loop starts
            await InTurnAsync(() => _lost!.StepAsync(stopping), stopping);
            await (_standbyWatch?.StepAsync(stopping) ?? Task.CompletedTask);
            Array.ForEach(all, static daemon => daemon.TrimLog());
            await InTurnAsync(() => MendBridgeAsync(stopping), stopping);
            await InTurnAsync(() => Task.Run(_containerd!.RestoreLostCniSettings, stopping), stopping);
        }
    }

    private async Task EnsureBridgeAsync(string podRange, CancellationToken stopping)
    {
        bool isNew = !HostFacts.HasInterface(_layout.Bridge);
        _podRange = podRange;
        await PodBridge.EnsureAsync(_layout.Bridge, podRange, options, stopping);
        await (isNew ? PodBridge.ReconnectAsync(_layout, stopping) : Task.CompletedTask);
    }

    /// <summary>Always reconnects the pods, because the CNI plugin may have created the bridge again for a new pod.</summary>
    private async Task MendBridgeAsync(CancellationToken stopping)
    {
        if ((PodBridge.FindDamage(_layout.Bridge, _podRange) ?? PodBridge.FindLoosePod(_layout)) is { } damage)
        {
            await PodBridge.EnsureAsync(_layout.Bridge, _podRange, options, stopping);
            await PodBridge.ReconnectAsync(_layout, stopping);
            output.WriteLine($"{time.GetUtcNow():yyyy-MM-dd HH:mm:ss}Z {damage}, which cut the pods off; that is mended");
        }
    }

    /// <summary>A result that is still incomplete at the next look is not being written.</summary>
    private void DeleteDamagedCniResults()
    {
        string[] damaged = [.. CniRecords.FindDamaged(_layout).Where(static file => Path.GetDirectoryName(file) == CniRecords.Results)];
        Array.ForEach([.. damaged.Intersect(_damagedCniResults)], File.Delete);
        _damagedCniResults = damaged;
    }

    /// <summary>Only a new sandbox gets a new veth pair. The kubelet creates one, as after the crash of a shim.</summary>
    private async Task EndUnpluggedPodsAsync(CancellationToken stopping)
    {
        Shims shims = new(_layout);
        foreach (string sandbox in CniRecords.Unplugged(_layout).Where(shims.RunsWithoutNetwork))
        {
            output.WriteLine($"{time.GetUtcNow():yyyy-MM-dd HH:mm:ss}Z the veth pair of the sandbox {sandbox} is gone; its pod restarts");
            await shims.KillAsync(sandbox, time, stopping);
        }
    }

    private async Task InTurnAsync(Func<Task> work, CancellationToken stopping)
    {
        await _turn.WaitAsync(stopping);
        try
        {
            await work();
        }
        finally
        {
            _turn.Release();
        }
    }

    /// <returns>The error message, or null on success.</returns>
    private static async Task<string?> BuildImagesAsync(string folder, ILogger log, CancellationToken stopping)
    {
        try
        {
            await ImageBuilder.BuildAllAsync(folder, TextWriter.Null, stopping);
            return null;
        }
        catch (Exception e) when (e is CommandFailedException or IOException or UnauthorizedAccessException or OperationCanceledException)
        {
            Log.ImagesNotBuilt(log, e.Message);
            return e.Message;
        }
    }
}
