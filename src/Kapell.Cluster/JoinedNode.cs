using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Keys;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Cluster.Upgrades;
using Kapell.Core.Pods;
using Kapell.Core.Tokens;
using Kapell.Machinery;

namespace Kapell.Cluster;

/// <summary>
/// Runs this machine as a worker node: kubelet, service proxy, routes to the other nodes' pods, and local volumes. All these components
/// authenticate to the API server as the node.
/// </summary>
/// <param name="options">The user's options. Settings that all nodes share come from the cluster.</param>
/// <param name="flags">Flags to save for the next start, which needs no invitation.</param>
/// <param name="machine">Creates the container runtime, once the cluster's CIDRs are known.</param>
internal sealed class JoinedNode(
    ClusterOptions options, JoinRequest? invitation, IReadOnlyDictionary<string, string> flags, Func<ClusterOptions, IClusterNodes> machine,
    TimeProvider time, TextWriter output)
    : IAsyncDisposable
{
    private const string AskCluster = "is the cluster up? kapell status, on its machine, shows it";
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan AnswersWithin = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan SeekEvery = TimeSpan.FromSeconds(5);
    private readonly ClusterLayout _layout = new(options.DataDir);
    private readonly ComponentSupervisor _parts = new(new ClusterLayout(options.DataDir), options.LogLevel, time, output);
    private readonly NodeCertificates _certificates = new(new ClusterLayout(options.DataDir), options.NodeName, time);
    private readonly OwnNode _node = new(options.NodeName, NodeIdentity.Of(new ClusterLayout(options.DataDir)), time);
    private InstanceLock? _lock;
    private IClusterNodes? _machine;
    private ClusterFacts? _cluster;
    private ComponentPlan? _plan;
    private ComponentPlan _balancer = null!; // set by StartBalancer
    private readonly ProgramFollower _program = new(new ClusterLayout(options.DataDir), options.NodeName, time);
    private readonly CancellationTokenSource _leaving = new();
    private string _newAddress = "";
    private long? _soughtAt;
    private bool _isLost;

    public async Task StartAsync(CancellationToken stopping)
    {
        long began = time.GetTimestamp();
        if (Directory.Exists(_layout.Etcd))
        {
            throw new UpException($"{_layout.DataDir} holds a cluster of its own",
                "choose another folder with --data-dir; kapell up brings up the cluster in this one");
        }

        FormatStamp.Check(_layout, BuildFacts.Version);
        _lock = InstanceLock.Take(_layout);
        FormatStamp.Write(_layout, BuildFacts.Version);
        MachineCheck.Prepare(_layout);
        MachineCheck.Ports(options.NodePorts);
        output.WriteLine($"kapell {BuildFacts.Version} in {_layout.DataDir}");
        await _parts.StepAsync("cluster", () => FindClusterAsync(stopping));
        StartBalancer(new Uri(_cluster!.Server)); // set by FindClusterAsync
        await SeekServersAsync(stopping);
        ClusterOptions node = Common(_cluster);
        _machine = machine(node);
        string address = node.NodeIp.Length > 0 ? node.NodeIp : _machine.AddressTowards(new Uri(_cluster!.Server));
        await _parts.StepAsync("client certificate", () => EnsureClientAsync(stopping));
        string podRange = "";
        await _parts.StepAsync("addresses for pods", async () => podRange = await RegisterAsync(address, stopping));
        await _parts.StepAsync("server certificate", () => EnsureServingAsync([options.NodeName, address], stopping));
        await _parts.StepAsync("containerd and image registry", () => _machine.StartAsync(podRange, stopping));
        _plan = new ComponentPlan(node, _layout, address, node.ClusterCidr, podRange) { BalancerPort = _balancer.BalancerPort };
        _balancer = _plan;
        await _parts.RestartOutdatedAsync(); // the balancer now also listens on the pods' gateway
        StartParts(node, _plan);
        await _parts.StepAsync($"node {options.NodeName} Ready", () => UntilReadyAsync(stopping));
        await LookAsync(stopping); // learn the other servers while the first is reachable
        if (_machine.Later is { } later)
        {
            await _parts.StepAsync("images", () => later);
        }

        if (node.Runs("dns") && _machine.Gateway(podRange) is not null)
        {
            _machine.KeepNames(_plan.StandbyDns());
        }

        output.WriteLine($"ready in {time.GetElapsedTime(began).TotalSeconds:0.0} s; "
            + $"{HostFacts.ResidentBytes(Environment.ProcessId) >> 20} MiB resident");
        await output.FlushAsync(stopping);
        PrivateFile.WritePublic(_layout.ReadyFile, ReadyFacts()); // write it last: --detach prints the output so far when it appears
    }

    /// <summary>The program that replaces this process after the node is disposed; null unless an upgrade is under way.</summary>
    public NextProgram? NextProgram { get; private set; }

    /// <summary>
    /// Supervises the components (see <see cref="ComponentSupervisor.WaitAsync"/>). Also returns when an upgrade replaces this program.
    /// </summary>
    public async Task WaitAsync(CancellationToken stopping)
    {
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(stopping, _leaving.Token);
        await _parts.WaitAsync(() => RenewAsync(stopping), () => LookAsync(stopping), either.Token);
    }

    public async ValueTask DisposeAsync()
    {
        _machine?.HandOverNames();
        _leaving.Dispose();
        await _parts.DisposeAsync();
        if (_machine is not null)
        {
            if (_isLost)
            {
                await _machine.StopPodsAsync(); // the other machine runs the pods now
            }

            await _machine.DisposeAsync();
        }

        if (_lock is not null)
        {
            File.Delete(_layout.ReadyFile); // without the lock, the file would belong to another process
            _lock.Dispose();
        }
    }

    /// <summary>
    /// Uses the cluster saved in the data folder, or discovers it from an invitation that names another address. If that fails, the saved
    /// cluster is used: upgrades and systemd repeat the first command, whose invitation is stale once the servers have moved.
    /// </summary>
    private async Task<string> FindClusterAsync(CancellationToken stopping)
    {
        ClusterFacts? before = new JoinedFile(_layout).Read();
        _cluster = before is not null && _certificates.IsGood(NodeCertificates.Client, before.AuthorityPem) ? before : null;
        if (_cluster is not null && (invitation is null || invitation.Server.Authority == new Uri(_cluster.Server).Authority))
        {
            return _cluster.Server;
        }

        if (invitation is null)
        {
            throw before is null ? new UpException($"{_layout.DataDir} belongs to no cluster yet",
                "run kapell invite on a machine of the cluster, and use the command that it prints")
                : Outdated(before);
        }

        if (before is not null && NodeKubeconfig.NodeName(_layout) is { } earlier && earlier != options.NodeName)
        {
            throw Renamed(earlier);
        }

        try
        {
            _cluster = await ClusterFinder.FindAsync(invitation.Server, invitation.Token, invitation.AuthorityHash, time, stopping);
            return _cluster.Server;
        }
        catch (UpException e) when (_cluster is not null)
        {
            return $"{_cluster.Server}, as before: the invitation does not work ({e.Why})";
        }
    }

    private UpException Outdated(ClusterFacts before) =>
        NodeKubeconfig.NodeName(_layout) is { } earlier && earlier != options.NodeName ? Renamed(earlier)
        : new UpException($"the certificate that the cluster at {before.Server} gave to node {options.NodeName} is no longer valid: "
            + $"{_certificates.FaultOf(NodeCertificates.Client)}",
            $"run kapell invite on a machine of the cluster, and the command that it prints here: node {options.NodeName} keeps its pods "
                + $"and volumes");

    private UpException Renamed(string earlier) => new($"{_layout.DataDir} is node {earlier}, which has its pods and volumes there",
        $"kapell join --node-name={earlier} keeps it; for a node named {options.NodeName} choose another folder with --data-dir");

    private ClusterOptions Common(ClusterFacts cluster) => options with
    {
        ClusterCidr = cluster.Settings.ClusterCidr, ServiceCidr = cluster.Settings.ServiceCidr, Disabled = cluster.Settings.Disabled,
        SeccompDefault = cluster.Settings.SeccompDefault,
    };

    private async Task<string> EnsureClientAsync(CancellationToken stopping)
    {
        ClusterFacts cluster = _cluster!; // set by FindClusterAsync
        if (_certificates.IsGood(NodeCertificates.Client, cluster.AuthorityPem))
        {
            WriteKubeconfigs();
            await RefuseTwinAsync(stopping);
            new JoinedFile(_layout).Write(cluster, flags);
            return "kept";
        }

        // The invitation is not null here, or FindClusterAsync would have thrown.
        using (KubeClient guest = new(Config(cluster) with { BearerToken = invitation!.Token }, time))
        {
            await RequestAsync(guest, NodeCertificates.Client, [], stopping);
        }

        WriteKubeconfigs();
        try
        {
            await RefuseTwinAsync(stopping);
        }
        catch (UpException)
        {
            File.Delete(_layout.PkiFile(NodeCertificates.Client + ".key"));
            throw;
        }

        new JoinedFile(_layout).Write(cluster, flags); // from now on the folder belongs to this node
        return "made";
    }

    /// <summary>Two machines with one node name would run each pod twice, with one address.</summary>
    private async Task RefuseTwinAsync(CancellationToken stopping)
    {
        using KubeClient own = Own();
        bool isTaken = false;
        await UntilAsync("the node cannot be read from the API server", AskCluster, async () =>
        {
            isTaken = await _node.IsTakenAsync(own, hasMovedOn: false, stopping);
            return "";
        }, stopping);
        if (isTaken)
        {
            throw new UpException($"the cluster has a node named {options.NodeName}, and another machine runs it",
                "give this one another name: kapell invite on a machine of the cluster prints a command, to which --node-name and an empty "
                    + "--data-dir are added");
        }
    }

    private Task<string> RequestAsync(KubeClient client, string name, IReadOnlyList<string> names, CancellationToken stopping) =>
        UntilAsync("the cluster has not issued a certificate to this node", AskCluster, async () =>
        {
            await _certificates.RequestAsync(client, name, names, stopping);
            return "made";
        }, stopping);

    /// <summary>Registers the node before its kubelet runs, because the serving certificate may name only the Node's addresses.</summary>
    /// <returns>The node's pod CIDR.</returns>
    private async Task<string> RegisterAsync(string address, CancellationToken stopping)
    {
        using KubeClient own = Own();
        const string Next = "is the cluster up, and is there room in its --cluster-cidr? See, there: kubectl describe node ";
        return await UntilAsync("the cluster has not assigned a pod CIDR to this node", Next + options.NodeName,
            () => _node.RegisterAsync(own, address, stopping), stopping);
    }

    private async Task<string> EnsureServingAsync(IReadOnlyList<string> names, CancellationToken stopping)
    {
        if (_certificates.IsGood(NodeCertificates.Serving, _cluster!.AuthorityPem)
            && names.All(_certificates.NamesOf(NodeCertificates.Serving).Contains))
        {
            return "kept";
        }

        using KubeClient own = Own();
        return await RequestAsync(own, NodeCertificates.Serving, names, stopping);
    }

    /// <summary>
    /// Starts the loopback balancer through which this node's components reach the API servers and fail over between them.
    /// </summary>
    private void StartBalancer(Uri server)
    {
        new ApiServers(_layout).Write([server.Authority]);
        _balancer = new ComponentPlan(options, _layout, "", "", "") { BalancerPort = MachineCheck.FreePort(server.Port) };
        Directory.CreateDirectory(_layout.Pki);
        PrivateFile.WritePublic(_layout.PkiFile("ca.crt"), Encoding.ASCII.GetBytes(_cluster!.AuthorityPem));
        _parts.Start("apiserver-balancer", Components.ApiServerBalancer, () => _balancer.ApiServerBalancer(isServer: false),
            startsAgain: true);
    }

    /// <summary>Saves the addresses of the cluster's current API servers, for failover.</summary>
    private async Task LearnServersAsync(KubeClient own, CancellationToken stopping)
    {
        KubeObject slice = await own.GetAsync(Resources.EndpointSlices, new ObjectKey("default", "kubernetes"), stopping);
        long port = slice.Root.Items("ports").FirstOrDefault().Long("port");
        new ApiServers(_layout).Write(
            [.. slice.Root.Items("endpoints").SelectMany(static e => e.Items("addresses")).Select(a => $"{a}:{port}")]);
    }

    /// <summary>Discovers the servers by broadcast if none answers at its known address.</summary>
    private async Task SeekServersAsync(CancellationToken stopping)
    {
        if (_soughtAt is { } at && time.GetElapsedTime(at) < SeekEvery)
        {
            return;
        }

        _soughtAt = time.GetTimestamp();
        ClusterFacts cluster = _cluster!; // set by StartAsync
        ApiServers servers = new(_layout);
        ServerSearch search = new(new Uri(cluster.Server).Port, HostFacts.BroadcastAddresses, time);
        if (await search.AnyAcceptsAsync(servers.Known, stopping)
            || await search.AskAsync(JoinedFile.Authorities(cluster.AuthorityPem), stopping) is not [var first, ..] found)
        {
            return;
        }

        servers.Write([.. found.Select(static s => s.ApiServer)]);
        _cluster = cluster with { Server = "https://" + first.ApiServer };
        new JoinedFile(_layout).Write(_cluster, flags);
        await _parts.SayAsync($"the cluster's servers have new addresses: "
            + $"{string.Join(", ", found.Select(static s => $"{s.Name} {s.ApiServer}"))}");
    }

    private void StartParts(ClusterOptions node, ComponentPlan plan)
    {
        LocalNode seat = _machine!.Seats[0]; // set by StartAsync
        if (_machine.Gateway(plan.PodRange) is not null)
        {
            if (node.Runs("dns"))
            {
                _parts.Start("dns", Components.Dns, () => _plan!.Dns("dns"), startsAgain: true);
            }

            if (node.Runs("proxy"))
            {
                _parts.Start("proxy", Components.Proxy, () => _plan!.Proxy(), startsAgain: true);
            }

            if (node.Runs("routes"))
            {
                _parts.Start("routes", Components.Routes, () => _plan!.Routes(), startsAgain: true);
            }

            if (node.Runs("local-path"))
            {
                _parts.Start("local-path", Components.LocalPath, () => _plan!.LocalPath(seat), startsAgain: true);
            }
        }

        _parts.Start("kubelet", seat.Kubelet, () => _plan!.Kubelet(seat));
    }

    private async Task<string> UntilReadyAsync(CancellationToken stopping)
    {
        using KubeClient own = Own();
        return await UntilAsync($"node {options.NodeName} is not Ready", "see " + Path.Combine(_layout.Logs, "kubelet.log"), async () =>
        {
            _parts.ThrowIfEnded();
            return await _node.FindAsync(own, stopping) is { } node && node.IsReady()
                ? node.Status.Get("nodeInfo").Text("containerRuntimeVersion") : null;
        }, stopping);
    }

    /// <summary>
    /// Retries until <paramref name="ask"/> returns a result or the ready timeout passes. After a power failure the servers may come back
    /// later than this machine.
    /// </summary>
    private async Task<string> UntilAsync(string what, string next, Func<Task<string?>> ask, CancellationToken stopping)
    {
        long began = time.GetTimestamp();
        while (true)
        {
            string why = "";
            try
            {
                if (await ask() is { } answer)
                {
                    return answer;
                }
            }
            catch (Exception e) when (IsOfCluster(e) || (e is OperationCanceledException && !stopping.IsCancellationRequested))
            {
                // A cancellation here is a request timeout: a machine that is off does not even refuse the connection.
                why = ": " + e.GetBaseException().Message;
                await SeekServersAsync(stopping);
            }

            if (time.GetElapsedTime(began) > options.ReadyTimeout)
            {
                throw new UpException($"{what} after {options.ReadyTimeout.TotalSeconds:0} s{why}", next);
            }

            await time.DelayAsync(LookEvery, stopping);
        }
    }

    /// <summary>True for errors of an unreachable API server, and for its error responses.</summary>
    private static bool IsOfCluster(Exception e) => e is StatusException or HttpRequestException or IOException or TimeoutException;

    /// <summary>
    /// The periodic check: follows address changes, key rotations and upgrades, and stops if another machine has taken the node over.
    /// </summary>
    private async Task<bool> LookAsync(CancellationToken stopping)
    {
        bool isBusy = false;
        try
        {
            using KubeClient own = Own();
            KubeObject? node = await _node.FindAsync(own, stopping);
            if (node is not null && _node.IsLost(node))
            {
                _isLost = true;
                throw new UpException($"another machine runs node {options.NodeName} since this one was unreachable, so the pods here are "
                    + $"stopped",
                    "stop the node there with kapell down; or join this machine again under another name, with an empty --data-dir: kapell "
                        + "invite");
            }

            string address = options.NodeIp.Length > 0 ? options.NodeIp : _machine!.AddressTowards(new Uri(_cluster!.Server));
            if (address != _plan!.NodeAddress && address == _newAddress) // seen twice in a row, to ignore a flapping network
            {
                await MoveAsync(own, address, stopping);
            }
            else if (node is null || !_node.IsClaimed(node))
            {
                await _node.RegisterAsync(own, _plan.NodeAddress, stopping); // the Node was deleted, or lost its annotation
            }

            _newAddress = address;
            isBusy = node is not null && await FollowKeysAsync(own, node, stopping);
            NextProgram = await _program.FollowAsync(own, () => [own.Config], stopping);
            if (NextProgram is not null)
            {
                _machine!.LeaveNetwork(); // set by StartAsync
                await _parts.SayAsync("the cluster is upgraded: this node stops, and starts again with the new program");
                await _leaving.CancelAsync();
            }

            await LearnServersAsync(own, stopping); // last, because nodes get 403 here if proxy and DNS are disabled
        }
        catch (StatusException e) when (e.Code == 401 && e.Message.Contains("was removed from the cluster", StringComparison.Ordinal))
        {
            _isLost = true;
            throw new UpException($"{e.Message}, so the pods here are stopped",
                "kapell invite, on a server, prints the command that joins this machine again");
        }
        catch (Exception e) when (!_isLost && (e is UpException || IsOfCluster(e)))
        {
            // The cluster is unreachable. The node keeps running, and the next check retries.
            await SeekServersAsync(stopping);
        }
        catch (OperationCanceledException) when (stopping.IsCancellationRequested)
        {
            return false;
        }

        return isBusy;
    }

    /// <summary>Follows a key rotation: trusts the published CAs, and requests new certificates once the new CA signs.</summary>
    /// <returns>True while the cluster waits for its nodes.</returns>
    private async Task<bool> FollowKeysAsync(KubeClient own, KubeObject node, CancellationToken stopping)
    {
        KubeObject info = await own.GetAsync(Resources.ConfigMaps, ClusterInfo.Key, stopping);
        string mark = info.Root.Get("data").Text(KeyUsers.StepKey);
        bool isOver = mark.Length == 0 || mark.EndsWith(" " + KeyStep.Retire, StringComparison.Ordinal);
        if (mark.Length == 0 || node.Annotations.GetValueOrDefault(KeyUsers.Annotation) == mark)
        {
            return !isOver;
        }

        X509Certificate2Collection authorities = ClusterFinder.Authorities(info, _cluster!.Server); // set by StartAsync
        _cluster = _cluster with { AuthorityPem = authorities.ExportCertificatePems() + "\n" };
        new JoinedFile(_layout).Write(_cluster, flags);
        if (!mark.EndsWith(" " + KeyStep.Trust, StringComparison.Ordinal))
        {
            string present = authorities[0].ExportCertificatePem();
            foreach (string name in ((string[])[NodeCertificates.Client, NodeCertificates.Serving])
                .Where(n => !_certificates.IsGood(n, present)))
            {
                await _certificates.RequestAsync(own, name, name == NodeCertificates.Serving ? _certificates.NamesOf(name) : [], stopping);
            }
        }

        WriteKubeconfigs();
        await _parts.RestartAsync(static part => part != "apiserver-balancer");
        using KubeClient renewed = Own();
        await renewed.PatchAsync(Resources.Nodes, node.Key, PatchKind.Merge, new JsonObject
        {
            ["metadata"] = new JsonObject { ["annotations"] = new JsonObject { [KeyUsers.Annotation] = mark } },
        }, stopping);
        await _parts.SayAsync($"key rotation: this node has completed a step ({mark})");
        return !isOver;
    }

    private async Task MoveAsync(KubeClient own, string address, CancellationToken stopping)
    {
        await _parts.SayAsync($"this machine's address is {address} now, no longer {_plan!.NodeAddress}");
        await _node.RegisterAsync(own, address, stopping); // the certificate may name only the Node's addresses
        await EnsureServingAsync([options.NodeName, address], stopping);
        _plan = _plan.At(address);
        await _parts.RestartOutdatedAsync();
    }

    /// <summary>Renews the certificates while the node runs.</summary>
    private async Task RenewAsync(CancellationToken stopping)
    {
        string[] old = [.. ((string[])[NodeCertificates.Client, NodeCertificates.Serving]).Where(_certificates.IsOld)];
        try
        {
            foreach (string name in old)
            {
                using KubeClient own = Own();
                await _certificates.RequestAsync(own, name, name == NodeCertificates.Serving ? _certificates.NamesOf(name) : [], stopping);
                WriteKubeconfigs();
            }
        }
        catch (Exception e) when (e is UpException || IsOfCluster(e))
        {
            await _parts.SayAsync($"certificates cannot be renewed, and are tried again in an hour: {e.Message}");
            return;
        }

        if (old.Length > 0)
        {
            await _parts.SayAsync($"certificates renewed: {string.Join(", ", old)}");
            await _parts.RestartAsync(static _ => true);
        }
    }

    private void WriteKubeconfigs()
    {
        string certificate = File.ReadAllText(_layout.PkiFile(NodeCertificates.Client + ".crt")),
            key = File.ReadAllText(_layout.PkiFile(NodeCertificates.Client + ".key"));
        byte[] text = Encoding.UTF8.GetBytes(
            KubeconfigText.Of("system:node:" + options.NodeName, $"https://127.0.0.1:{_balancer.BalancerPort}", _cluster!.AuthorityPem,
                certificate, key));
        foreach (string part in (string[])["kubelet", "proxy", "local-path", "dns"])
        {
            PrivateFile.Write(_layout.ConfFile(part + ".kubeconfig"), text);
        }
    }

    private KubeClient Own() =>
        new(Kubeconfig.LoadRestConfig(_layout.ConfFile("kubelet.kubeconfig")) with { Timeout = AnswersWithin }, time);

    private static RestConfig Config(ClusterFacts cluster) =>
        new() { Server = new Uri(cluster.Server), Authorities = JoinedFile.Authorities(cluster.AuthorityPem) };

    private byte[] ReadyFacts() => Encoding.UTF8.GetBytes(new JsonObject
    {
        ["pid"] = Environment.ProcessId, ["nodeName"] = options.NodeName, ["server"] = _cluster!.Server,
        ["kubeletPort"] = options.KubeletPort,
        ["mirrorPort"] = _machine!.MirrorPort, ["offline"] = options.Offline, ["images"] = options.Images,
    }.ToJsonString());
}
