using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Keys;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Cluster.Upgrades;
using Kapell.Machinery;

namespace Kapell.Cluster;

/// <summary>
/// The whole cluster in this process, started in order (certificates, programs, store, registry and containerd, API server,
/// controllers, scheduler, node) and stopped in reverse. The parts talk to one another only through their protocols.
/// </summary>
internal sealed class ClusterHost(ClusterOptions options, IClusterNodes nodes, TimeProvider time, TextWriter output) : IAsyncDisposable
{
    private static readonly TimeSpan MajorityPatience = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan WarnAgainAfter = TimeSpan.FromHours(1);
    private readonly ClusterLayout _layout = new(options.DataDir);
    private readonly ComponentSupervisor _parts =
        new(new ClusterLayout(options.DataDir), options.LogLevel, time, output, options.LogCopies);
    private readonly ServerIdentity _identity = new(new ClusterLayout(options.DataDir), options, time);
    private readonly KeyFollower _keys = new(new ClusterLayout(options.DataDir), options.NodeName, options.EtcdPort, options.Durable, time);
    private InstanceLock? _lock;
    private ClusterCertificates? _certificates;
    private ComponentPlan? _plan;
    private ServerDuties? _duties;
    private readonly ProgramFollower _program = new(new ClusterLayout(options.DataDir), options.NodeName, time);
    private readonly CancellationTokenSource _leaving = new();
    private string _newAddress = "";
    private long? _warnedAt;

    public async Task StartAsync(CancellationToken stopping)
    {
        long began = time.GetTimestamp();
        if (File.Exists(_layout.JoinedFile))
        {
            throw new UpException($"{_layout.DataDir} holds a node of another machine's cluster",
                "kapell join brings it back; for a cluster of its own choose another folder with --data-dir");
        }

        FormatStamp.Check(_layout, BuildFacts.Version);
        _lock = InstanceLock.Take(_layout);
        FormatStamp.Write(_layout, BuildFacts.Version);
        MachineCheck.Prepare(_layout);
        ClusterAudit.Ensure(_layout);
        ClusterAdmission.Ensure(_layout);
        MachineCheck.Ports(options.Ports);
        bool isNetworkKnown = options.ClusterCidr.Length > 0 || !Directory.Exists(_layout.Etcd) || File.Exists(_layout.PodNetworkFile);
        string podNetwork = await nodes.ChoosePodNetworkAsync(options.ClusterCidr, stopping);
        string podRange = File.Exists(_layout.PodRangeFile) ? (await File.ReadAllTextAsync(_layout.PodRangeFile, stopping)).Trim()
            : Cidr.FirstNodeRange(podNetwork);
        string nodeAddress = nodes.Address(podRange);
        output.WriteLine($"kapell {BuildFacts.Version} in {_layout.DataDir}");
        _certificates = CertificatesFor(nodeAddress);
        await _parts.StepAsync("certificates", () =>
        {
            IReadOnlyList<string> made = _certificates.Ensure();
            BackupPhrase.Ensure(_layout); // before other servers join, because all share one phrase
            string[] why = [.. made.Where(m => m.Contains('('))];
            return Task.FromResult(made.Count == 0 ? "kept" : $"{made.Count} made{(why.Length > 0 ? ": " + string.Join(", ", why) : "")}");
        });
        if (options.KeptFlags.Count > 0)
        {
            new KeptFlags(_layout).Write(options.KeptFlags);
        }

        _plan = new ComponentPlan(options, _layout, nodeAddress, podNetwork, podRange);
        if (await _identity.PrepareAsync(_plan, stopping) is { } joined)
        {
            output.WriteLine("  " + joined);
        }

        _parts.Start("etcd", Components.Etcd, () => _plan!.Etcd());
        _duties = new ServerDuties(_layout, options, () => _plan!.PeerUrl, _parts.SayAsync, time);
        Task<string> runtime = nodes.StartAsync(podRange, stopping);
        await _parts.StepAsync("store", () => UntilMajorityAsync(stopping));
        await _identity.ClaimAsync(nodeAddress, stopping);
        _parts.Start("apiserver", Components.ApiServer, () => _plan!.ApiServer());
        await _parts.StepAsync("API server", () => Server.UntilAsync(async c =>
        {
            (bool good, string text) = await c.TryGetAsync("/readyz", stopping);
            string? refusal = good ? await AccessBindings.EnsureAsync(c, stopping) : text;
            return (refusal is null, refusal ?? "");
        }, stopping));
        if (nodes.Gateway(podRange) is not null)
        {
            (podNetwork, string range) = await NodeRangeAsync(isNetworkKnown, podNetwork, podRange, stopping);
            if (range != podRange)
            {
                await runtime;
                await _parts.StepAsync("addresses for pods", async () =>
                {
                    await nodes.MoveAsync(range, stopping);
                    return $"{range}, as node {options.NodeName} has it";
                });
            }

            podRange = range;
            await ClaimNodeAsync(nodeAddress, stopping);
            _plan = new ComponentPlan(options, _layout, nodeAddress, podNetwork, podRange);
        }

        if (!options.ApiServerOnly)
        {
            _parts.Start("controller-manager", Components.ControllerManager, () => _plan!.ControllerManager(), startsAgain: true);
            _parts.Start("scheduler", Components.Scheduler, () => _plan!.Scheduler(), startsAgain: true);
        }

        if (options.Runs("history"))
        {
            await Server.EnsureAsync(c => HistoryRights.EnsureAsync(c, stopping), stopping);
            _parts.Start("story", Components.Story, () => _plan!.Story(), startsAgain: true);
        }

        await _parts.StepAsync("containerd and image registry", () => runtime);
        ClusterAddOns addOns = new(options, _layout, _parts, Server, () => _plan!);
        if (nodes.Gateway(podRange) is { } gateway)
        {
            await _parts.StepAsync("services and their names", () => addOns.StartNetworkAsync(gateway, stopping));
        }

        foreach (LocalNode node in nodes.Seats)
        {
            _parts.Start(addOns.PartOf(node, "kubelet"), node.Kubelet, () => _plan!.Kubelet(node));
        }

        if (Platform.IsLinux && options.Runs("local-path") && nodes.Seats.Count > 0)
        {
            await _parts.StepAsync("storage class local-path", () => addOns.StartStorageAsync(nodes.Seats, stopping));
        }

        foreach (LocalNode node in nodes.Seats)
        {
            await _parts.StepAsync($"node {node.Name} Ready", () => Server.NodeReadyAsync(node.Name, stopping));
        }

        if (options.SimulatedNodes + options.SimulatedNodesMax > 0)
        {
            string number = options.SimulatedNodesMax > 0 ? $"{options.SimulatedNodes} to {options.SimulatedNodesMax} simulated nodes"
                : CountedNoun.Of(options.SimulatedNodes, "simulated node");
            await _parts.StepAsync(number, () => addOns.StartSimulatedNodesAsync(nodes.Seats, stopping));
        }

        if (nodes.Later is { } later)
        {
            // Wait for the images, or the first pod's pull fails and backs off for ten seconds.
            await _parts.StepAsync("images", () => later);
        }

        if (options.Runs("dns") && nodes.Gateway(podRange) is not null)
        {
            nodes.KeepNames(_plan.StandbyDns());
        }

        output.WriteLine($"ready in {time.GetElapsedTime(began).TotalSeconds:0.0} s; "
            + $"{HostFacts.ResidentBytes(Environment.ProcessId) >> 20} MiB resident");
        output.WriteLine();
        output.WriteLine($"  export KUBECONFIG={ShellText.Quote(_layout.Kubeconfig)}");
        output.WriteLine("  kubectl run web --image=nginx && kubectl get pods -o wide");
        await output.FlushAsync(stopping);
        PrivateFile.WritePublic(_layout.ReadyFile, ReadyFacts()); // write it last: --detach prints the output so far when it appears
    }

    /// <summary>The program that replaces this process after the host is disposed; null unless an upgrade is under way.</summary>
    public NextProgram? NextProgram { get; private set; }

    /// <summary>
    /// Supervises the components (see <see cref="ComponentSupervisor.WaitAsync"/>). Also returns when an upgrade replaces this program.
    /// </summary>
    public async Task WaitAsync(CancellationToken stopping)
    {
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(stopping, _leaving.Token);
        try
        {
            await _parts.WaitAsync(RenewAsync, LookAsync, either.Token);
        }
        catch (UpException) when (_plan is not null && Members.Known.Count > 1)
        {
            if (!await Members.IsRemovedAsync(_plan.PeerUrl, CancellationToken.None))
            {
                throw;
            }

            await nodes.StopPodsAsync(); // the pods have been rescheduled
            throw Removed();
        }
    }

    private UpException Removed() => new($"server {options.NodeName} was removed from the cluster, or another machine has taken its place",
        "kapell invite --control-plane, on another server, prints the command that joins this machine again; it needs an empty "
            + "--data-dir");

    /// <summary>Issues a kubeconfig for any user and groups. The cluster must have started.</summary>
    public string KubeconfigOf(string user, IReadOnlyList<string> groups) => _certificates!.KubeconfigOf(user, groups);

    public async ValueTask DisposeAsync()
    {
        nodes.HandOverNames();
        _leaving.Dispose();
        if (_duties is not null)
        {
            await _duties.DisposeAsync();
        }

        await _parts.DisposeAsync();
        await nodes.DisposeAsync();
        if (_lock is not null)
        {
            File.Delete(_layout.ReadyFile); // without the lock, the file would belong to another process
            _lock.Dispose();
        }
    }

    private ClusterCertificates CertificatesFor(string address) =>
        new(options, _layout, address, [.. nodes.Seats.Skip(1).Select(static s => s.Name)], time);

    private async Task<bool> LookAsync()
    {
        await WarnOfDiskAsync();
        await FollowAddressAsync();
        await BalanceAsync();
        await FollowOthersAsync();
        await FollowProgramAsync();
        return await FollowKeysAsync();
    }

    /// <summary>Stops this server for the new program when a rolling upgrade reaches it.</summary>
    private async Task FollowProgramAsync()
    {
        try
        {
            using KubeClient client = ServerDuties.Connect(_layout, options.SecurePort, time);
            NextProgram = await _program.FollowAsync(client, () => new ApiServers(_layout).Known
                .Select(s => client.Config with { Server = new Uri("https://" + s) }), CancellationToken.None);
            if (NextProgram is not null)
            {
                nodes.LeaveNetwork();
                await _parts.SayAsync("the cluster is upgraded: this server stops, and starts again with the new program");
                await _leaving.CancelAsync();
            }
        }
        catch (UpException e)
        {
            await _parts.SayAsync(e.Message);
        }
        catch (Exception e) when (e is StatusException or HttpRequestException or IOException or TimeoutException)
        {
            // The API server is unreachable; the next periodic check retries.
        }
    }

    /// <summary>Performs this server's next step of a key rotation.</summary>
    private async Task<bool> FollowKeysAsync()
    {
        if (await _keys.FollowAsync(CancellationToken.None) is not (RotationState exchange, KeyStep step))
        {
            return _keys.IsActive;
        }

        _certificates!.Ensure(); // set by StartAsync
        await _parts.RestartAsync(part => KeyFollower.Concerns(step, part));
        await _keys.DoneAsync(exchange, step, CancellationToken.None);
        await _parts.SayAsync($"key rotation {exchange.Id}: this server has completed step {step}");
        return true;
    }

    /// <summary>
    /// Starts the API server balancer once there is a second server, so that local pods can fail over to another API server.
    /// </summary>
    private async Task BalanceAsync()
    {
        if (_plan!.BalancerPort == 0 && options.Runs("proxy") && nodes.Gateway(_plan.PodRange) is not null
            && new ApiServers(_layout).Known.Count > 1)
        {
            _plan = _plan.With(MachineCheck.FreePort(options.SecurePort + 1));
            _parts.Start("apiserver-balancer", Components.ApiServerBalancer, () => _plan!.ApiServerBalancer(isServer: true),
                startsAgain: true);
            await _parts.RestartAsync(static part => part == "proxy");
        }
    }

    /// <summary>
    /// Waits until etcd has a quorum. After a power failure the servers come back one by one, so a server with peers waits without a
    /// timeout. It writes the waiting file, which lets <c>kapell up --detach</c> return so that the user can start the next server.
    /// </summary>
    private async Task<string> UntilMajorityAsync(CancellationToken stopping)
    {
        using ClusterClient client = new(_layout, "etcd-ca", "apiserver-etcd-client", options.EtcdPort);
        bool hasOthers = Members.Known.Count > 1, isTold = false;
        for (long began = time.GetTimestamp(); ;)
        {
            (bool good, string text) = await client.TryGetAsync("/health", stopping);
            if (good)
            {
                File.Delete(_layout.WaitingFile);
                return $"https://127.0.0.1:{options.EtcdPort}";
            }

            try
            {
                _parts.ThrowIfEnded();
            }
            catch (UpException e) when (hasOthers && ServerIdentity.IsOlderCopy(e))
            {
                await _parts.ReplaceAsync(static part => part == "etcd",
                    async () => output.WriteLine("  " + await _identity.ReplaceOlderCopyAsync(_plan!, stopping)));
                hasOthers = false; // rejoin only once
            }
            catch (UpException) when (hasOthers)
            {
                if (!await Members.IsRemovedAsync(_plan!.PeerUrl, stopping))
                {
                    throw;
                }

                throw Removed();
            }

            if (hasOthers && !isTold && time.GetElapsedTime(began) > MajorityPatience)
            {
                isTold = true;
                output.WriteLine($"waits for other servers: {string.Join("; ", (await Members.ReportAsync(stopping)).Lines)}");
                await output.FlushAsync(stopping);
                PrivateFile.WritePublic(_layout.WaitingFile, Encoding.ASCII.GetBytes(Environment.ProcessId + "\n"));
            }
            else if (!hasOthers && time.GetElapsedTime(began) > options.ReadyTimeout)
            {
                throw new UpException($"etcd is not ready after {options.ReadyTimeout.TotalSeconds:0} s: {text.Trim()}",
                    "see " + Path.Combine(_layout.Logs, "etcd.log"));
            }

            await time.DelayAsync(ApiServerWait.LookEvery(options), stopping);
        }
    }

    private StoreMembers Members => new(_layout, options.EtcdPort, time);

    private ApiServerWait Server => new(options, _layout, _parts.ThrowIfEnded, time);

    /// <summary>Stops if another machine has taken over this server, and rejoins if the cluster was recovered without it.</summary>
    private async Task FollowOthersAsync()
    {
        bool isOutdated;
        try
        {
            isOutdated = await _identity.IsOutdatedAsync(_plan!, CancellationToken.None); // set by StartAsync
        }
        catch (UpException)
        {
            await nodes.StopPodsAsync(); // the other machine runs the pods now
            throw;
        }

        if (isOutdated)
        {
            await _parts.ReplaceAsync(static part => part is "etcd" or "apiserver", async () =>
            {
                if (await _identity.PrepareAsync(_plan!, CancellationToken.None) is { } done)
                {
                    await _parts.SayAsync(done);
                }
            });
        }
    }

    private async Task WarnOfDiskAsync()
    {
        DiskSpace room = nodes.RoomOf(_layout);
        if (!room.IsLow)
        {
            _warnedAt = null;
            return;
        }

        if (_warnedAt is { } at && time.GetElapsedTime(at) < WarnAgainAfter)
        {
            return;
        }

        _warnedAt = time.GetTimestamp();
        await _parts.SayAsync(room.Warning);
        using ClusterClient client = new(_layout, "ca", "super-admin", options.SecurePort);
        if (await NodeWarning.SendAsync(client, options.NodeName, "StoreDiskLow", room.Warning, time.GetUtcNow(),
            CancellationToken.None) is { } refusal)
        {
            await _parts.SayAsync($"the event about the low disk space could not be written: {refusal.Trim()}");
        }
    }

    /// <summary>Moves the node, its certificates and all components to the machine's new IP address, if that has changed.</summary>
    private async Task FollowAddressAsync()
    {
        string address = nodes.Address(_plan!.PodRange); // set by StartAsync
        bool isSettled = address == _newAddress; // seen twice in a row, to ignore a flapping network
        _newAddress = address;
        // The address falls back to the pods' gateway when the machine has none; that is not a move.
        if (!isSettled || address == _plan.NodeAddress || address == nodes.Gateway(_plan.PodRange))
        {
            return;
        }

        await _parts.SayAsync($"this machine's address is {address} now, no longer {_plan.NodeAddress}. Machines of this network "
            + $"find it by themselves; for others kapell invite prints a new command");
        _plan = _plan.At(address);
        _certificates = CertificatesFor(address);
        await RenewAsync();
        await _parts.RestartOutdatedAsync();
    }

    /// <summary>Renews certificates while the cluster runs, and restarts the components that cache them. Containers keep running.</summary>
    private async Task RenewAsync()
    {
        IReadOnlyList<string> made;
        try
        {
            made = _certificates!.Ensure(); // set by StartAsync
        }
        catch (Exception e) when (e is UpException or IOException or UnauthorizedAccessException)
        {
            string dates = string.Join("; ", CertificateDates.Read(_layout, time).Lines);
            await _parts.SayAsync($"certificates cannot be renewed, and are tried again in an hour ({dates}): {e.Message}");
            return;
        }

        if (made.Count > 0)
        {
            await _parts.SayAsync($"certificates renewed: {string.Join(", ", made)}");
            // etcd reloads its own certificates, so it restarts only for a new CA.
            await _parts.RestartAsync(part => part != "etcd" || made.Any(m => m.StartsWith("etcd-ca", StringComparison.Ordinal)));
        }
    }

    /// <summary>Determines the cluster CIDR and this node's pod CIDR from the stored Node objects.</summary>
    private async Task<(string Network, string Range)> NodeRangeAsync(bool isNetworkKnown, string network, string assumed,
        CancellationToken stopping)
    {
        using ClusterClient client = new(_layout, "ca", "super-admin", options.SecurePort);
        if (!isNetworkKnown && await NodeRange.OtherNetworkAsync(client, network, stopping) is { } restored)
        {
            network = await nodes.ChoosePodNetworkAsync(restored, stopping);
            assumed = Cidr.FirstNodeRange(network);
        }

        string range = "";
        await Server.UntilAsync(async c =>
        {
            (string? found, string why) = await NodeRange.EnsureAsync(c, options.NodeName, assumed, network, stopping);
            range = found ?? "";
            return (found is not null, why);
        }, stopping);
        PrivateFile.WritePublic(_layout.PodRangeFile, Encoding.ASCII.GetBytes(range + "\n"));
        return (network, range);
    }

    private async Task ClaimNodeAsync(string address, CancellationToken stopping)
    {
        using KubeClient client = new(Kubeconfig.LoadRestConfig(_layout.ConfFile("kubelet.kubeconfig")), time);
        OwnNode node = new(options.NodeName, NodeIdentity.Of(_layout), time);
        if (await node.IsTakenAsync(client, hasMovedOn: true, stopping))
        {
            throw new UpException($"the cluster has a node named {options.NodeName}, and another machine runs it",
                "choose another name with --node-name, or stop the node there with kapell down");
        }

        await node.RegisterAsync(client, address, stopping);
    }

    private byte[] ReadyFacts() => System.Text.Encoding.UTF8.GetBytes(new JsonObject
    {
        ["pid"] = Environment.ProcessId, ["nodeName"] = options.NodeName, ["etcdPort"] = options.EtcdPort,
        ["securePort"] = options.SecurePort,
        ["kubeletPort"] = options.KubeletPort, ["mirrorPort"] = nodes.MirrorPort, ["offline"] = options.Offline,
        ["images"] = options.Images,
        ["serviceCidr"] = options.ServiceCidr, ["disabled"] = new JsonArray([.. options.Disabled.Select(static d => (JsonNode)d)]),
        ["seccompDefault"] = options.SeccompDefault,
    }.ToJsonString());
}
