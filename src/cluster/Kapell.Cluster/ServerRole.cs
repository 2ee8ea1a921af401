using System.Net;
using System.Text;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Keys;
using Kapell.Cluster.Manifests;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Cluster.Volumes;
using Kapell.Component;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Storage;
using Kapell.Storage.Memory;

namespace Kapell.Cluster;

/// <summary>A server: certificates, store, registry and containerd, API server, controllers, scheduler and node, in this order.</summary>
internal sealed class ServerRole : MachineRole
{
    private readonly IClusterNodes _nodes;
    private readonly ConsulServer _consul;
    private readonly ServerMember _member;
    private readonly ManifestFolder? _manifests;
    private readonly CacheWatchdog _watchdog = new();
    private KubeObject? _node; // as last seen; null unless it is a real one

    public ServerRole(ClusterOptions options, IClusterNodes nodes, TimeProvider time, TextWriter output)
        : base(options, time, output)
    {
        Nodes = _nodes = nodes;
        Postponed = new PostponedSetup(time, ApiServerWait.Interval(options));
        Damage = new DamageCheck(this);
        _consul = new ConsulServer(Layout, Time, line => Parts.Say(line));
        _member = new ServerMember(this, () => Certificates.Ensure());
        _manifests = options.ApplyFolder.Length == 0 ? null
            : new ManifestFolder(options.ApplyFolder, () => new KubeClient(Kubeconfig.LoadRestConfig(Layout.Kubeconfig), time), time);
    }

    /// <summary>Duties that replace those for backups; null for the usual ones.</summary>
    public Duty[]? Backups { get; set; }

    /// <summary>Waits for this server's turn to run more than its store and duties; null if it need not wait.</summary>
    public Func<CancellationToken, Task>? Standby { get; set; }

    /// <summary>Creates further objects before the controllers start, whose first lists would delay each request.</summary>
    public Func<CancellationToken, Task>? Prepare { get; init; }

    public ServerMain ApiServerMain { get; init; } = ApiServer.ApiServerCommand.RunAndSignalAsync;

    public PostponedSetup Postponed { get; }

    public DamageCheck Damage { get; }

    /// <inheritdoc cref="ReadyState.DownWorkers"/>
    public string[]? DownWorkers { get; set; }

    public ClusterCertificates Certificates =>
        new(Options, Layout, Plan.NodeAddress, [.. _nodes.LocalNodes.Skip(1).Select(static s => s.Name)], Time);

    // The router of an earlier start may still have its port.
    public override IEnumerable<(string Flag, int Port)> Ports =>
        Options.Ports.Where(port => port.Flag != "--hosting-port" || _nodes.Traffic?.Router.HasTable != true);

    public override IEnumerable<Duty> Duties => Postponed.Duties.Concat(Standby is null ? OwnDuties : [])
        .Append(new("caches", "CachesNotChecked", CacheWatchdog.Every, WatchCachesAsync) { IsExclusive = true });

    private IEnumerable<Duty> OwnDuties
    {
        get
        {
            yield return new("store", "ServerDutyFailed", StaysAlone ? 30 * Period : Period, FollowStoreAsync)
            {
                IsExclusive = true,
                Wake = _member.Changes,
                RetryAfter = TimeSpan.FromSeconds(1),
            };
            yield return new("disk", "StoreDiskLow", Period, CheckDiskAsync);
            yield return new("damage", "StoreDamaged", Period, Damage.RunAsync) { StallsAfter = Duty.TransferMax };

            // A hosted cluster's quota is derived from its memory.
            StoreRoom room = new(Store) { Memory = Options.IsHosted ? null : (MemoryBudget.OfProcess, Time) };
            yield return new(StoreRoom.DutyName, "StoreNearlyFull", Period, room.CheckAsync);
            if (new CopyIdentity(Layout) is { HasOriginalTokens: true } copy)
            {
                yield return new("copy", "TokensNotReplaced", Period, stopping => copy.DetachSecretsAsync(Connect, stopping));
            }

            if (new CopyIdentity(Layout).HasOriginalTokens || File.Exists(Layout.StaleTokensFile))
            {
                yield return new("tokens", "TokensNotReplaced", Period, ReissueTokensAsync);
            }

            if (!Options.IsHosted && Layout.Record.Read().Epoch != ClusterEpoch.First)
            {
                yield return new("workers", "WorkersNotAdmitted", Period, new ReturningWorkers(this).AdmitAsync);
            }

            if (!Options.IsHosted)
            {
                yield return new("spare", "KeysNotCopied", Period, _ => CheckSpareKeysAsync());

                // Each server meets the faults of the whole cluster by itself.
                yield return new NodeFaults(this, static duty => duty is "runtime" or "certs" or "calls" or "traffic")
                    .AsDuty(() => new ApiServers(Layout).Known.Count > 1);
            }

            if (Options.Consul)
            {
                yield return new("consul", "ConsulDamaged", Period, stopping => Task.Run(_consul.Check, stopping));
            }

            if (_manifests is not null)
            {
                yield return new("apply", "ManifestNotApplied", ManifestFolder.Every, _manifests.ApplyAsync)
                {
                    RetryAfter = 2 * ManifestFolder.Every,
                };
            }

            if (_nodes.Traffic is { } traffic)
            {
                yield return new("traffic", "TrafficNotServed", Period, traffic.CheckAsync);
            }

            if (Options.ShareKubeconfig is { } share)
            {
                yield return new("user", "KubeconfigNotRenewed", Period, share);
            }

            if (Options.Runs("cni") && _nodes.Gateway(Plan.PodRange) is not null)
            {
                yield return new("range", "PodRangeNotFollowed", 2 * Period, FollowRangeAsync) { IsExclusive = true };
            }

            if (!Options.Marks.IsEmpty)
            {
                yield return new("labels", "NodeNotLabelled", Period, MarkNodeAsync); // for a Node that was deleted and came back
            }

            if (Backups is not null)
            {
                foreach (Duty duty in Backups)
                {
                    yield return duty;
                }
            }
            else if (Options.Durable)
            {
                BackupKeeper backups = new(Layout, Options.NodeName, Options.EtcdPort, Parts.Say, Time)
                {
                    LogBytesMax = DiskSpace.LogBytesOf(Layout),
                    Store = Store,
                    Every = Options.Backup.Every,
                    BytesMax = Options.Backup.BytesMax,
                    WithVolumes = Options.BackupVolumes,
                    Connect = Connect,
                    OpenBucket = Options.OpenBucket,
                };
                yield return new("backup", "BackupFailed", BackupKeeper.RoundEvery, backups.SaveIfDueAsync)
                {
                    StallsAfter = Duty.TransferMax,
                };
                yield return new("changes", "BackupLogFailed", BackupKeeper.RoundEvery, backups.ExtendLogAsync);
                yield return new("bucket", "BackupCopyFailed", BackupKeeper.RoundEvery, backups.CopyIfDueAsync)
                {
                    StallsAfter = Duty.TransferMax,
                };
                if (Platform.IsLinux)
                {
                    ClaimCopier claims = new(Layout, Options.NodeName, Api, backups, Parts.Say, Time);
                    yield return new("copies", "VolumeNotCopied", ClaimCopier.RoundEvery, claims.RunRoundAsync)
                    {
                        StallsAfter = Duty.TransferMax,
                    };
                }
            }
        }
    }

    private ApiServerWait Server => new(this);

    /// <summary>True for a hosted cluster's only replica: no server joins it, and its keys are never rotated.</summary>
    private bool StaysAlone => Options.IsHosted && Standby is null;

    public override void CheckFolder()
    {
        new CopyIdentity(Layout).RefuseOriginalAddress(Options.VirtualIp);
        if (File.Exists(Layout.JoinedFile))
        {
            throw new UpException($"{Layout.DataDir} holds a node of another machine's cluster",
                "kapell join brings it back; for a cluster of its own choose another folder with --data-dir");
        }
    }

    public override async Task StartAsync(Duties duties, CancellationToken stopping)
    {
        ClusterAudit.Ensure(Layout);
        ClusterAdmission.Ensure(Layout);
        Options.Backup.Save(Layout);
        bool isNetworkKnown = Options.ClusterCidr.Length > 0 || !Directory.Exists(Layout.Etcd) || File.Exists(Layout.PodNetworkFile);
        string network = await _nodes.ChoosePodNetworkAsync(Options.ClusterCidr, stopping);
        string saved = File.Exists(Layout.PodRangeFile) ? (await File.ReadAllTextAsync(Layout.PodRangeFile, stopping)).Trim() : "";
        string range = saved.Split(',').All(static item => System.Net.IPNetwork.TryParse(item, out _)) ? saved
            : Cidr.FirstNodeRange(network);
        Plan = new ComponentPlan(Options, Layout, _nodes.Address(range), network, range);
        await Parts.StepAsync("certificates", () => Task.FromResult(EnsureKeys()));
        if (Options.KeptFlags.Count > 0 && new KeptFlags(Layout) is var kept && !File.Exists(kept.Path))
        {
            // The store is founded with these, even if this first start fails. A named cluster is then started by its name alone.
            bool keepsAll = File.Exists(Layout.NameFile);
            kept.Write(Options.KeptFlags.Where(f => keepsAll || f.Key is "node-name" or "node-interface").ToDictionary());
        }

        // Only a socket on the wildcard address receives broadcasts. A server bound to one address cannot move, so it needs no discovery.
        if (Options.Durable && Options.BindAddress == IPAddress.Any.ToString())
        {
            ServerAnswers answers = new(Layout, Options.SecurePort,
                () => new ServerNotice(Options.NodeName, $"{new Uri(Plan.PeerUrl).Host}:{Options.SecurePort}", Plan.PeerUrl), Time);
            duties.Start(new Duty("discover", "DiscoveryFailed", TimeSpan.FromSeconds(1), answers.ServeRoundAsync) { StallsAfter = null });
        }

        // The mark outlives a first start that is interrupted.
        string newClusterMark = Layout.ConfFile("new-cluster");
        bool neverHadStore = !Directory.Exists(Layout.Etcd) && Layout.Record.Read() is { Seed: null, Store: 0 };
        if (neverHadStore && (Options.HasNoNode || _nodes.Gateway(range) is not null))
        {
            PrivateFile.Write(newClusterMark, [], Options.Durable);
        }

        Lazy<Task<string>> runtime = new(() => _nodes.StartAsync(range, stopping));
        await Parts.StepAsync("store", () => _member.StartAsync(() => _ = runtime.Value, stopping));
        if (File.Exists(Layout.UnpackedVolumesFile))
        {
            File.Delete(Layout.UnpackedVolumesFile); // From now on, pods may write to those volumes.
            DurableFile.SyncName(Layout.UnpackedVolumesFile);
        }

        if (Standby is not null)
        {
            Duty renewal = new("certs", "CertificatesNotRenewed", TimeSpan.FromHours(1), RenewAsync) { IsExclusive = true };
            Array.ForEach([renewal, .. OwnDuties], duties.Start);
            await await Task.WhenAny(Standby(stopping), duties.Ended);
        }

        await Parts.StepAsync("API server", async () =>
        {
            await Parts.StartServerAsync("apiserver", ApiServerMain, () => Plan.ApiServer(), stopping);
            return await Server.UntilAsync(async c =>
                await c.TryGetAsync("/readyz", stopping) is (false, var text) ? text : await AccessBindings.EnsureAsync(c, stopping),
                stopping);
        });
        await Server.AsAdministratorAsync(async client => Postponed.IsAllowed = Options.IsHosted
            || await UserAdmission.ExistsAsync(client, stopping) || await Damage.IsSuspectedAsync(stopping), stopping);
        if (!StaysAlone)
        {
            ServerAdmission admission = new(Layout, Api, Time, Parts.Say, _member.ExpectServer);
            duties.Start(new Duty("joins", "ServerNotAdmitted", TimeSpan.FromMilliseconds(100), admission.WatchAsync)
            {
                StallsAfter = null,
                RetryAfter = TimeSpan.FromSeconds(1),
            });
        }

        if (_nodes.Gateway(range) is not null)
        {
            await TakeNodeAsync(isNetworkKnown, network, runtime.Value, stopping);
        }

        if (File.Exists(newClusterMark))
        {
            await Server.AsAdministratorAsync(client => ClusterDns.MakeStrictAsync(client, stopping), stopping);
            File.Delete(newClusterMark);
        }

        ClusterAddOns addOns = new(Options, Layout, Parts, Server, () => Plan, Time) { Traffic = _nodes.Traffic, Consul = _consul };
        if (Options.HasNoNode)
        {
            await Parts.StepAsync("no node", () => addOns.PrepareWorkersAsync(stopping));
        }

        await (Prepare?.Invoke(stopping) ?? Task.CompletedTask);
        await StartControlPlaneAsync(stopping);
        await Parts.StepAsync("containerd and image registry", () => runtime.Value);
        await StartNodesAsync(addOns, stopping);
        if (_manifests is not null)
        {
            await Parts.StepAsync("manifests", () => ApplyAtStartAsync(_manifests, stopping));
        }

        File.Delete(Layout.WaitingFile);
    }

    public override void SaveSettings()
    {
        if (Options.KeptFlags.Count > 0)
        {
            new KeptFlags(Layout).Write(Options.KeptFlags, Options.InForce);
        }
    }

    public override void Describe(ReadyState facts)
    {
        (facts.EtcdPort, facts.SecurePort, facts.ServiceCidr) = (Options.EtcdPort, Options.SecurePort, Options.ServiceCidr);
        facts.BackupVolumes = Options.BackupVolumes;
        facts.Traffic = _nodes.Traffic is not null;
        facts.Disabled = [.. Options.Disabled];
        facts.SeccompDefault = Options.SeccompDefault;
        facts.NoNode = Options.HasNoNode;
        facts.DownWorkers = DownWorkers;
    }

    public override KubeClient Connect() => ClusterRequests.AsAdministrator(Layout, Options.SecurePort, Time);

    public override string Address() => _nodes.Address(Plan.PodRange);

    public override Task MoveAsync(string address, CancellationToken stopping)
    {
        Plan = Plan.At(address);
        return RenewAsync(stopping);
    }

    public override async Task RenewAsync(CancellationToken stopping)
    {
        if (Certificates.Ensure() is [_, ..] made)
        {
            Parts.Say($"certificates renewed: {string.Join(", ", made)}");
            // etcd reloads its own certificates, so it restarts only for a new CA.
            await Parts.RestartAsync(part => part != "etcd" || made.Any(m => m.StartsWith("etcd-ca", StringComparison.Ordinal)));
        }
    }

    /// <summary>A bad manifest does not stop the start. Its duty tries again, and shows the fault in <c>kapell status</c>.</summary>
    private static async Task<string> ApplyAtStartAsync(ManifestFolder manifests, CancellationToken stopping)
    {
        try
        {
            return await manifests.ApplyAsync(stopping);
        }
        catch (Exception e) when (e is UpException or UnauthorizedAccessException || Polling.IsTransient(e, stopping))
        {
            return "not all applied: " + ProblemException.Show(e);
        }
    }

    private async Task WatchCachesAsync(CancellationToken stopping)
    {
        if (_watchdog.NeedsRestart(await Setup.UseAsync(client => client.ProbeAsync(CacheWatchdog.Probe, stopping))))
        {
            Parts.Say("the API server's caches stand still behind the store; it is started again");
            await Parts.RestartAsync(static part => part == "apiserver");
        }
    }

    private async Task MarkNodeAsync(CancellationToken stopping)
    {
        using KubeClient client = Connect();
        await Options.Marks.EnsureAsync(client, stopping);
    }

    private string EnsureKeys()
    {
        IReadOnlyList<string> made = Certificates.Ensure();
        SpareKeys.RequireValid(Layout);
        BackupPhrase.Ensure(Layout); // before other servers join, because all share one phrase
        string[] why = [.. made.Where(m => m.Contains('('))];
        return made.Count == 0 ? "kept" : $"{made.Count} made{(why.Length > 0 ? ": " + string.Join(", ", why) : "")}";
    }

    /// <summary>
    /// Takes the cluster CIDR and this node's pod CIDR from the stored Node objects, and claims the node for this machine.
    /// </summary>
    private async Task TakeNodeAsync(bool isNetworkKnown, string network, Task runtime, CancellationToken stopping)
    {
        using ClusterClient admin = new(Layout, "ca", "super-admin", Options.SecurePort);
        string assumed = Plan.PodRange;
        if (!isNetworkKnown && await NodeRange.OtherNetworkAsync(admin, network, stopping) is { } restored)
        {
            network = await _nodes.ChoosePodNetworkAsync(restored, stopping);
            assumed = Cidr.FirstNodeRange(network);
        }

        string range = await NodeRange.TakeAsync(admin, Layout, Options.NodeName, (assumed, network), Server.Polling, stopping);
        if (range != Plan.PodRange)
        {
            await runtime;
            await Parts.StepAsync("addresses for pods", async () =>
            {
                await _nodes.MoveAsync(range, stopping);
                return $"{range}, as node {Options.NodeName} has it";
            });
        }

        Plan = new ComponentPlan(Options, Layout, Plan.NodeAddress, network, range);
        using KubeClient client = ClusterRequests.AsNode(Layout, Time);
        OwnNode node = new(Options.NodeName, NodeIdentity.Of(Layout), Time);
        await Server.Polling.UntilAsync($"node {Options.NodeName} cannot be registered", "see kapell logs apiserver", async () =>
        {
            if (await node.IsTakenAsync(client, hasMovedOn: true, stopping))
            {
                throw new UpException($"the cluster has a node named {Options.NodeName}, and another machine runs it",
                    "choose another name with --node-name, or stop the node there with kapell down");
            }

            return null;
        }, stopping);
        await Server.EnsureAsync($"node {Options.NodeName} cannot be registered", async () =>
        {
            using KubeClient own = ClusterRequests.AsNode(Layout, Time);
            await node.RegisterAsync(own, Plan.NodeAddress, stopping);
            return null;
        }, stopping);
    }

    /// <summary>Restarts the pods in another range if the Node has got one, as after it was deleted.</summary>
    private async Task FollowRangeAsync(CancellationToken stopping)
    {
        if (await FindRangeAsync(stopping) is not { } range || range == Plan.PodRange)
        {
            return;
        }

        Parts.Say($"the cluster has given this node the pod CIDR {range} instead of {Plan.PodRange}, so its pods start again");
        await Parts.HoldAsync(IsOfNode); // or the kubelet would start the pods in the former range again
        try
        {
            await _nodes.MoveAsync(range, stopping);
            PrivateFile.WritePublic(Layout.PodRangeFile, Encoding.ASCII.GetBytes(range + "\n"));
            Plan = new ComponentPlan(Options, Layout, Plan.NodeAddress, Plan.PodNetwork, range) { BalancerPort = Plan.BalancerPort };
        }
        finally
        {
            Parts.Release(IsOfNode);
        }

        if (Options.Runs("dns") && _nodes.Gateway(range) is { } gateway)
        {
            _nodes.KeepNames(Plan.StandbyDns());
            await Server.EnsureAsync(client => ClusterDns.EnsureAsync(client, Options.ServiceCidr, gateway, stopping), stopping);
        }

        static bool IsOfNode(string part) => part is not ("etcd" or "apiserver");
    }

    /// <summary>Reads the Node, and gives one that has replaced a deleted one its role.</summary>
    /// <returns>The Node's pod CIDR; null also if the API does not answer, which <c>kapell status</c> finds by itself.</returns>
    private async Task<string?> FindRangeAsync(CancellationToken stopping)
    {
        try
        {
            // The duty of the store waits for this one's turn to end.
            KubeObject? node = await Api.UseAsync(client => client.FindAsync(Resources.Nodes, new ObjectKey("", Options.NodeName), stopping)
                .WaitAsync(TimeSpan.FromSeconds(3), Time, stopping));
            if (node is not null && _node is { } former)
            {
                _node = await Api.UseAsync(client => NodeMarks.PassOnServerRoleAsync(client, former, node, stopping)
                    .WaitAsync(TimeSpan.FromSeconds(3), Time, stopping));
            }

            return NodeRange.RangeOf(node?.ToNode());
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return null;
        }
    }

    private async Task StartControlPlaneAsync(CancellationToken stopping)
    {
        if (!Options.ApiServerOnly)
        {
            Parts.Start("controller-manager", Components.ControllerManager, () => Plan.ControllerManager(), startsAgain: true);
            Parts.Start("scheduler", Components.Scheduler, () => Plan.Scheduler(), startsAgain: true);
        }

        if (Options.Runs("history"))
        {
            await Server.EnsureAsync(async c => await ComponentRights.EnsureAsync(c, Grant.History, stopping)
                ?? await ComponentRights.EnsureAsync(c, Grant.HistoryReaders, stopping), stopping);
            Parts.Start("story", Components.Story, () => Plan.Story(), startsAgain: true);
        }
    }

    private Task CheckSpareKeysAsync()
    {
        foreach (string name in SpareKeys.Repair(Layout, Options.Durable))
        {
            Parts.Say($"{name}: {SpareKeys.Repaired}");
        }

        SpareKeys.Save(Layout, isStart: false, Options.Durable);
        SpareKeys.RequireValid(Layout);
        return Task.CompletedTask;
    }

    private async Task StartNodesAsync(ClusterAddOns addOns, CancellationToken stopping)
    {
        if (_nodes.Gateway(Plan.PodRange) is { } gateway)
        {
            await Parts.StepAsync("services and their names", () => addOns.StartNetworkAsync(gateway, stopping));
        }
        else if (Options.Consul)
        {
            Parts.Say("warning: --consul starts no Consul beside a simulated node; run kapell consul agent instead");
        }

        KubeObject? stored = null;
        bool isReal = _nodes.Gateway(Plan.PodRange) is not null;
        if (_nodes.LocalNodes.Count > 0)
        {
            await Server.EnsureAsAdministratorAsync(client => Options.Marks.EnsureAsync(client, stopping), stopping);
            await Server.AsAdministratorAsync(async client =>
            {
                stored = Platform.IsLinux ? await client.FindAsync(Resources.Nodes, new ObjectKey("", Options.NodeName), stopping) : null;
                if (isReal && stored is not null)
                {
                    _node = stored = await NodeMarks.GiveServerRoleAsync(client, stored, stopping);
                }
            }, stopping);
        }

        NodeReadiness readiness = new(stored, Time.GetUtcNow(), needsNetwork: Options.Runs("cni") || !isReal);
        foreach (LocalNode node in _nodes.LocalNodes)
        {
            Parts.Start(addOns.PartOf(node, "kubelet"), node.Kubelet, () => Plan.Kubelet(node));
        }

        if (Platform.IsLinux && Options.Runs("local-path") && _nodes.LocalNodes.Count > 0)
        {
            await Parts.StepAsync("storage class local-path", () => addOns.StartStorageAsync(_nodes.LocalNodes, stopping));
        }

        foreach (LocalNode node in _nodes.LocalNodes)
        {
            await Parts.StepAsync($"node {node.Name}{(Options.Runs("cni") || !isReal ? " Ready" : "")}",
                () => Server.NodeReadyAsync(node.Name, readiness, stopping));
        }

        if (Options.HostingImage.Length > 0)
        {
            await Parts.StepAsync("hosted clusters", () => addOns.StartHostingAsync(stopping));
        }

        if (Options.SimulatedNodes + Options.SimulatedNodesMax > 0)
        {
            string number = Options.SimulatedNodesMax > 0 ? $"{Options.SimulatedNodes} to {Options.SimulatedNodesMax} simulated nodes"
                : CountedNoun.Of(Options.SimulatedNodes, "simulated node");
            await Parts.StepAsync(number, () => addOns.StartSimulatedNodesAsync(_nodes.LocalNodes, stopping));
        }
    }

    /// <summary>Also starts the API server balancer once there is a second server, so that local pods can fail over.</summary>
    private async Task<bool> FollowStoreAsync(CancellationToken stopping)
    {
        bool isBusy = await _member.FollowAsync(stopping);
        if (Plan.BalancerPort == 0 && Options.Runs("proxy") && _nodes.Gateway(Plan.PodRange) is not null
            && new ApiServers(Layout).Known.Count > 1)
        {
            Plan = Plan.With(MachineCheck.FreePort(Options.SecurePort + 1));
            Parts.Start("apiserver-balancer", Components.ApiServerBalancer, () => Plan.ApiServerBalancer(isServer: true),
                startsAgain: true);
            await Parts.RestartAsync(static part => part == "proxy");
        }

        return isBusy;
    }

    private Task CheckDiskAsync(CancellationToken stopping) =>
        _nodes.RoomOf(Layout) is { IsLow: true } room ? Task.FromException(room.Warning) : Task.CompletedTask;

    private async Task ReissueTokensAsync(CancellationToken stopping)
    {
        if (File.Exists(Layout.StaleTokensFile))
        {
            using KubeClient client = Connect();
            if (await new SecretTokens(client, Layout).ReissueAsync(Parts.Say, stopping) is { } fault)
            {
                throw fault;
            }

            File.Delete(Layout.StaleTokensFile);
        }
    }
}
