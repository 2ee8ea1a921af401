using Grpc.Core;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Servers;
using Kapell.Cluster.Upgrades;
using Kapell.Lifecycle;
using Kapell.Network.Policies;
using Kapell.Network.Proxy;
using Kapell.Storage;

namespace Kapell.Cluster;

/// <summary>
/// One machine of a cluster in this process, server or worker: locks the data folder, starts the role's components, runs the duties, and
/// stops everything in reverse order. The components talk to one another only through their protocols.
/// </summary>
internal sealed class ClusterHost : IAsyncDisposable
{
    private static readonly TimeSpan DiskAnswersWithin = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan PoliciesEvery = TimeSpan.FromSeconds(1);
    private readonly MachineRole _role;
    private readonly ClusterLayout _layout;
    private readonly TimeProvider _time;
    private readonly Duties _duties;
    private readonly TaskCompletionSource _upgrading = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private InstanceLock? _lock;
    private string _newAddress = "";
    private string? _runningDigest;
    private (DateTimeOffset Time, long Timestamp) _clockSeen;
    private bool _stopsPods, _isInstalled, _isMoving;

    /// <summary>Creates a server.</summary>
    public ClusterHost(ClusterOptions options, IClusterNodes nodes, TimeProvider time, TextWriter output)
        : this(new ServerRole(options, nodes, time, output))
    {
    }

    public ClusterHost(MachineRole role)
    {
        (_role, _layout, _time) = (role, role.Layout, role.Time);
        _duties = new Duties(_layout, role.Options.NodeName, _time, role.Parts.Say, async (reason, message) =>
        {
            using KubeClient client = role.Connect();
            await NodeWarning.SendAsync(client, role.Options.NodeName, reason, message, _time.GetUtcNow());
        });
    }

    /// <summary>The program that replaces this process after the host is disposed; null unless an upgrade is under way.</summary>
    public TryProgram? NextProgram { get; private set; }

    /// <summary>Work of the caller that belongs to a server's start.</summary>
    public IReadOnlyList<IStartExtension> Extensions { get; init; } = [];

    /// <summary>Returns why the next start would refuse the machine's settings, or null.</summary>
    public Func<Task<string?>>? CheckSettings { get; set; }

    private IClusterNodes Nodes => _role.Nodes!; // set by the role's start

    /// <summary>A hosted cluster's pod does not start without its volume.</summary>
    private bool MarksDisks => !_role.Options.IsHosted && MachineMark.Of(_layout, _role.Options.Durable) is not null;

    /// <summary>The commands with which the output of a server's start ends.</summary>
    public static string FirstSteps(ClusterOptions options, string kubeconfig, string? kubectlHint) =>
        $"\n  export KUBECONFIG={ShellText.Quote(kubeconfig)}\n"
        + (options.HasNoNode ? "  kubectl get namespaces\n" : "  kubectl run web --image=nginx && kubectl get pods -o wide\n")
        + (kubectlHint is null ? "" : $"  {kubectlHint}\n");

    public async Task StartAsync(CancellationToken stopping)
    {
        long began = _time.GetTimestamp();
        (ClusterOptions options, TextWriter output) = (_role.Options, _role.Output);
        _clockSeen = (_time.GetUtcNow(), began);
        _role.CheckFolder();
        if (options.Durable && await new VolumesLink(_layout).FindHangAsync(DiskAnswersWithin, _time) is { } hang)
        {
            throw hang;
        }

        if (Platform.IsLinux && MarksDisks && new DiskMark(_layout).FindMissing() is { } unmounted)
        {
            throw unmounted;
        }

        FormatStamp.Check(_layout, BuildFacts.Version);
        _lock = InstanceLock.Take(_layout);
        if (Platform.IsLinux)
        {
            ProgramTrial.AdoptInstalledMode();
        }

        MachineCheck.Prepare(_layout);
        new VolumesLink(_layout, options.LocalVolumesDir).Ensure();
        MachineCheck.Ports(_role.Ports);
        output.WriteLine($"kapell {BuildFacts.Version} in {_layout.DataDir}");
        foreach (IStartExtension extension in Extensions)
        {
            await extension.PrepareAsync(stopping);
        }

        await NoteEndingAsync(StartRoleAsync(stopping), stopping);
        if (Nodes.PreparingImages is { } images)
        {
            await _role.Parts.StepAsync("images", () => images); // or the first pod's pull fails, and backs off for ten seconds
        }

        if (_role.Plan.Options.Runs("dns") && Nodes.Gateway(_role.Plan.PodRange) is not null)
        {
            Nodes.KeepNames(_role.Plan.StandbyDns());
        }

        foreach (IStartExtension extension in Extensions)
        {
            await extension.CompleteAsync((ServerRole)_role, stopping);
        }

        stopping.ThrowIfCancellationRequested(); // an interrupted start must not switch the user's context
        _role.SaveSettings();
        if (Platform.IsLinux && MarksDisks && new DiskMark(_layout).TryUpdate() is { } warning)
        {
            _role.Parts.Say(warning);
        }

        string kubeconfig = options.ShareKubeconfig is { } share ? await share(stopping) : _layout.Kubeconfig;
        output.WriteLine($"ready in {_time.GetElapsedTime(began).TotalSeconds:0.0} s; "
            + $"{HostFacts.ResidentBytes(Environment.ProcessId) >> 20} MiB resident");
        if (_role is ServerRole && !_layout.IsInNode)
        {
            output.Write(FirstSteps(options, kubeconfig, Nodes.KubectlHint));
        }

        await output.FlushAsync(stopping);
        ReadyState facts = new()
        {
            Pid = Environment.ProcessId, Release = UpgradeNotes.Release, NodeName = options.NodeName, KubeletPort = options.KubeletPort,
            MirrorPort = Nodes.MirrorPort, Offline = options.Offline, Images = options.Images,
        };
        _role.Describe(facts);

        // The ready file comes last: --detach prints the output so far when it appears.
        facts.Write(_layout.ReadyFile);
        FormatStamp.Write(_layout, BuildFacts.Version); // not before, because an upgrade rolls back until the machine is ready
    }

    /// <summary>Runs the duties until cancelled, or until an upgrade replaces this program.</summary>
    /// <exception cref="UpException">An essential component has exited, or this machine must not run any more.</exception>
    public async Task WaitAsync(CancellationToken stopping)
    {
        // A hosted cluster's pod keeps its address and its program for life.
        Duty[] ofMachine = _role.Options.IsHosted ? [] :
        [
            new("address", "AddressNotFollowed", MachineRole.Period, FollowAddressAsync),
            new("upgrade", "UpgradeFailed", MachineRole.Period, FollowUpgradeAsync),
            new("clock", "CertificatesNotRenewed", MachineRole.Period, FollowClockAsync),
        ];
        Duty[] shared =
        [
            new("parts", "ComponentFailed", MachineRole.Period, _role.Parts.SuperviseAsync) { Wake = _role.Parts.Changes },
            .. ofMachine,
            new("certs", "CertificatesNotRenewed", TimeSpan.FromHours(1), _role.RenewAsync) { RetryAfter = TimeSpan.FromMinutes(10) },
        ];
        foreach (Duty duty in shared.Select(static d => d with { IsExclusive = true }).Concat(_role.Duties))
        {
            _duties.Start(duty);
        }

        foreach (Duty duty in Extensions.SelectMany(static extension => extension.Duties))
        {
            _duties.Start(duty);
        }

        if (_role.Options is { Durable: true, IsHosted: false }) // the clusters of a test share their process's calls
        {
            _duties.Start(new Duty("calls", "CallTimedOut", MachineRole.Period, ReportHungCallsAsync));
            _duties.Start(new Duty("paths", "PathsNotLinked", MachineRole.Period, EnsurePathsAsync));
            _duties.Start(new Duty("runtime", "MachineFailed", MachineRole.Period, stopping => Task.Run(CheckMachine, stopping))
            {
                StallAdvice = "look for a disk of volumes or images that hangs",
            });
        }

        Task stopped = Task.WhenAny(Task.Delay(Timeout.InfiniteTimeSpan, _time, stopping));
        await NoteEndingAsync(await Task.WhenAny(_duties.Ended, _upgrading.Task, stopped), stopping);
    }

    /// <summary>Issues a kubeconfig for any user and groups. The server must have started.</summary>
    public string KubeconfigOf(string user, IReadOnlyList<string> groups) => ((ServerRole)_role).Certificates.KubeconfigOf(user, groups);

    public async ValueTask DisposeAsync()
    {
        _role.Nodes?.HandOverNames();
        await _duties.DisposeAsync();
        _role.Api.Dispose();
        _role.Setup.Dispose();
        _role.Store.Dispose();
        _role.Peers.Dispose();
        await _role.Parts.DisposeAsync();
        if (NextProgram is { } next && _role.Nodes?.Traffic is { } traffic)
        {
            await traffic.YieldToAsync(new ProgramFolder(_layout, _time).PathOf(next.Digest), CancellationToken.None);
        }

        if (_stopsPods && _role.Nodes is { } nodes)
        {
            await nodes.StopPodsAsync(); // another machine runs them now
        }

        await (_role.Nodes?.DisposeAsync() ?? ValueTask.CompletedTask);
        if (_lock is not null)
        {
            File.Delete(_layout.ReadyFile); // without the lock, the file would belong to another process
            _lock.Dispose();
        }
    }

    private async Task NoteEndingAsync(Task work, CancellationToken stopping)
    {
        try
        {
            await work;
        }
        catch (UpException e)
        {
            _stopsPods = e.Ends == Ending.HostAndPods;
            SaveStopReason(e);
            throw;
        }
        catch (RpcException e) when (e.StatusCode == StatusCode.Cancelled && stopping.IsCancellationRequested)
        {
            throw new OperationCanceledException("the machine stops", e, stopping);
        }
    }

    private void SaveStopReason(UpException reason)
    {
        try
        {
            UnsyncedFile.WriteText(_layout.StopReasonFile, ProblemException.Inline(reason));
        }
        catch (IOException e)
        {
            _role.Parts.Say($"kapell status will not know why this process has stopped: {e.Message}");
        }
    }

    private void CheckMachine()
    {
        if (Platform.IsLinux && MarksDisks && new DiskMark(_layout).FindMissing() is { } unmounted)
        {
            throw new UpException(unmounted.Why, "mount that disk, and reboot the machine, because running pods keep the former mount");
        }

        Nodes.CheckMachine();
    }

    private Task EnsurePathsAsync(CancellationToken stopping)
    {
        Nodes.EnsurePaths();
        return Task.CompletedTask;
    }

    /// <summary>Keeps the saved network policies in force while the start lasts, which may wait long for a server.</summary>
    private async Task StartRoleAsync(CancellationToken stopping)
    {
        bool keepsPolicies = await TryRestorePoliciesAsync(stopping);
        Task start = _role.StartAsync(_duties, stopping);
        while (keepsPolicies && !start.IsCompleted)
        {
            await start.WaitAsync(PoliciesEvery, _time, CancellationToken.None).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            keepsPolicies = !start.IsCompleted && await TryRestorePoliciesAsync(CancellationToken.None);
        }

        await start;
    }

    /// <returns>False if no rules are saved, or they cannot be applied.</returns>
    private async Task<bool> TryRestorePoliciesAsync(CancellationToken stopping)
    {
        if (!Platform.IsLinux || !File.Exists(_layout.PolicyFile))
        {
            return false;
        }

        try
        {
            SavedPolicies saved = new(_layout.PolicyFile, _layout.PolicyTable);
            await saved.RestoreAsync(new NftProgram(), HostFacts.MayHavePods(_role.Options.Runs("cni") ? _layout.Bridge : null), stopping);
            return true;
        }
        catch (RulesetException e)
        {
            _role.Parts.Say($"warning: no network policy holds until the proxy has started, because nft fails: {e.Message}");
            return false;
        }
    }

    private Task ReportHungCallsAsync(CancellationToken stopping)
    {
        if (HungCalls.Read(_time) is [_, ..] hung)
        {
            throw new UpException(string.Join("; ", hung), "see kapell logs; each call is repeated");
        }

        return Task.CompletedTask;
    }

    /// <summary>Renews the certificates as soon as the clock is set, because those of a wrong clock may be invalid now.</summary>
    private async Task FollowClockAsync(CancellationToken stopping)
    {
        (DateTimeOffset Time, long Timestamp) now = (_time.GetUtcNow(), _time.GetTimestamp());
        TimeSpan jump = now.Time - _clockSeen.Time - _time.GetElapsedTime(_clockSeen.Timestamp, now.Timestamp);
        if (jump.Duration() > TimeSpan.FromMinutes(1))
        {
            _role.Parts.Say($"this machine's clock has jumped by {jump.TotalSeconds:+0;-0} s");
            await _role.RenewAsync(stopping);
        }

        _clockSeen = now;
    }

    private async Task FollowAddressAsync(CancellationToken stopping)
    {
        (string address, string before) = (_role.Address(), _role.Plan.NodeAddress);
        bool isSettled = address == _newAddress; // seen twice in a row, to ignore a flapping network
        _newAddress = address;

        // The address falls back to the pods' gateway when the machine has none; that is not a move.
        bool isFallback = DualStack.Items(address).Except(DualStack.Items(before))
            .Any(a => DualStack.Items(_role.Plan.PodRange).Any(range => a == Nodes.Gateway(range)));
        if (isSettled && (address != before || _isMoving) && !isFallback)
        {
            _isMoving = true; // a move that fails may have changed the plan already
            await _role.MoveAsync(address, stopping);
            _role.Parts.Say($"this machine's address is {address} now{(address == before ? "" : $", no longer {before}")}. Machines of "
                + "this network find it by themselves; for others kapell invite prints a new command");
            await _role.Parts.RestartOutdatedAsync();
            _isMoving = false;
        }
    }

    /// <summary>
    /// Takes this machine's turn in a rolling upgrade. Only programs in a server's folder can be downloaded, so write access to
    /// cluster-info does not allow running arbitrary code.
    /// </summary>
    private async Task FollowUpgradeAsync(CancellationToken stopping)
    {
        ProgramFolder programs = new(_layout, _time);
        if (UpgradeOrder.Parse(await _role.Api.UseAsync(api => new ApiSteps(api, _layout, _time).UpgradeOrderAsync(stopping)))
            is not { } order)
        {
            programs.DeleteOld();
            return;
        }

        if (order.Machine != _role.Options.NodeName || !Platform.IsLinux || NextProgram is not null)
        {
            return;
        }

        using KubeClient client = _role.Connect();
        async Task PerformAsync(HostStep step, CancellationToken token)
        {
            switch (step)
            {
                case FetchProgram fetch:
                    await programs.FetchAsync(fetch.Digest,
                        new ApiServers(_layout).Known.Select(s => client.Config with { Server = new Uri("https://" + s) }), token);
                    break;
                case InstallProgram when Platform.IsLinux && !_isInstalled: // an interrupted kapell upgrade leaves its order behind
                    await ProgramTrial.InstallRunningAsync(_layout, order.Digest, _time, token);
                    _isInstalled = true;
                    break;
                case TryProgram next:
                    NextProgram = next;
                    Nodes.LeaveNetwork();
                    _role.Parts.Say("the cluster is upgraded: this machine stops, and starts again with the new program");
                    _upgrading.SetResult();
                    break;
            }
        }

        _runningDigest ??= await ProgramFolder.DigestOfAsync("/proc/self/exe", stopping);
        OperationRunner runner = new(_role.Options, _time, _role.Parts.Say)
        {
            Member = static () => MemberState.Stopped, Connect = _role.Connect, PerformHostStep = PerformAsync,
        };
        UpgradeFollower follower = new(order, _runningDigest, ProgramTrial.FailureOf(_layout, order.Id))
        {
            SettingsFault = CheckSettings is null ? null : await CheckSettings(),
        };
        await runner.AdvanceAsync(follower, null, stopping);
    }
}
