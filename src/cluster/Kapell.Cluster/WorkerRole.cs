using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Joining;
using Kapell.Cluster.Keys;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Component.Pki;
using Kapell.Core.Certificates;
using Kapell.Core.Tokens;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster;

/// <summary>
/// Runs this machine as a worker node: kubelet, service proxy, routes to the other nodes' pods, and local volumes. All these components
/// authenticate to the API server as the node.
/// </summary>
/// <param name="options">The user's options. Settings that all nodes share come from the cluster.</param>
/// <param name="flags">Flags to save for the next start, which needs no invitation.</param>
/// <param name="machine">Creates the container runtime, once the cluster's CIDRs are known.</param>
internal sealed class WorkerRole(
    ClusterOptions options, JoinRequest? invitation, IReadOnlyDictionary<string, string> flags, Func<ClusterOptions, IClusterNodes> machine,
    TimeProvider time, TextWriter output) : MachineRole(options, time, output)
{
    private const string AskCluster = "is the cluster up? kapell status, on its machine, shows it";
    private static readonly string[] BothCertificates = [NodeCertificates.Client, NodeCertificates.Serving];
    private readonly NodeCertificates _certificates = new(new ClusterLayout(options.DataDir), options.NodeName, time);
    private readonly OwnNode _node = new(options.NodeName, NodeIdentity.Of(new ClusterLayout(options.DataDir)), time);
    private readonly ServerTracker _servers = new(new ClusterLayout(options.DataDir), time);
    private readonly PeerTunnels _peers =
        new(options.NodeName, new TunnelCheck(target => TunnelCheck.AnswersAsync(target, TimeSpan.FromSeconds(5), time)), time);
    private IReadOnlyDictionary<string, string> _saved = new Dictionary<string, string>();
    private ClusterFacts? _cluster;
    private bool _hasFormerAddress; // true while the Node and the serving certificate await this machine's new address

    public override IEnumerable<(string Flag, int Port)> Ports => Options.NodePorts;

    public override IEnumerable<Duty> Duties =>
    [
        new("node", "NodeDutyFailed", Period, FollowClusterAsync) { IsExclusive = true },
        new NodeFaults(this, static _ => true).AsDuty(static () => true),
        new("tunnel", "PeersUnreachable", PeerTunnels.Every, CheckPeersAsync),
        new("scratch", "ScratchNotDeleted", TimeSpan.FromMinutes(1), stopping => Task.Run(() => ScratchFolder.Sweep(Layout), stopping)),
    ];

    private bool HasNewInvitation => invitation is not null && !new JoinedFile(Layout).HasUsed(invitation);

    public override void CheckFolder()
    {
        if (Directory.Exists(Layout.Etcd))
        {
            throw new UpException($"{Layout.DataDir} holds a cluster of its own",
                "choose another folder with --data-dir; kapell up brings up the cluster in this one");
        }
    }

    public override async Task StartAsync(Duties duties, CancellationToken stopping)
    {
        // The saved flags are replaced only once this start is ready. A first join saves its validated flags now, so that it can resume.
        _saved = File.Exists(Layout.JoinedFile) && invitation is null ? new JoinedFile(Layout).ReadFlags()
            : flags.Where(static f => !f.Key.EndsWith("-arg", StringComparison.Ordinal) && f.Key is not ("node-label" or "node-taint"))
                .ToDictionary();
        await Parts.StepAsync("cluster", () => FindClusterAsync(stopping));
        await StartBalancerAsync(new Uri(_cluster!.Server), stopping); // set by FindClusterAsync
        await SeekServersAsync(stopping);
        NodeSettings shared = _cluster.Settings;
        ClusterOptions node = Options with
        {
            ClusterCidr = shared.ClusterCidr,
            ServiceCidr = shared.ServiceCidr,
            Disabled = shared.Disabled,
            SeccompDefault = shared.SeccompDefault,
            Tunnel = Options.Tunnel || shared.Tunnel,
            ServerName = _cluster.ServerName,
        };
        Nodes = machine(node);
        string address = Address(), podRange = "";
        await Parts.StepAsync("client certificate", () => EnsureClientAsync(stopping));
        await Parts.StepAsync("addresses for pods", async () => podRange = await RegisterAsync(address, stopping));
        await Parts.StepAsync("server certificate", async () => _hasFormerAddress ? "kept until the cluster accepts the new address"
            : await EnsureServingAsync([Options.NodeName, .. DualStack.Items(address)], stopping));
        await Parts.StepAsync("containerd and image registry", () => Nodes.StartAsync(podRange, stopping));
        await UseRangeAsync(node, address, podRange, stopping);
        await Parts.RestartOutdatedAsync(); // the balancer now also listens on the pods' gateway
        NodeReadiness? readiness = null;
        await UntilAsync("the cluster does not answer", AskCluster, async own =>
        {
            readiness = new NodeReadiness(await _node.FindAsync(own, stopping), Time.GetUtcNow(), needsNetwork: node.Runs("cni"));
            return null;
        }, stopping);
        StartParts(Nodes);
        await Parts.StepAsync($"node {Options.NodeName}{(node.Runs("cni") ? " Ready" : "")}", () => UntilReadyAsync(readiness!, stopping));
        await UntilAsync("the cluster's servers cannot be listed", AskCluster, async own =>
        {
            await LearnServersAsync(own, stopping); // while the first server is reachable
            return null;
        }, stopping);
    }

    public override void SaveSettings()
    {
        new JoinedFile(Layout).Write(_cluster!, _saved = flags);
        new KeptFlags(Layout).Write(new Dictionary<string, string>(), Options.InForce);
    }

    public override void Describe(ReadyState facts) => facts.Server = _cluster!.Server;

    public override KubeClient Connect() => ClusterRequests.AsNode(Layout, Time);

    public override string Address() =>
        NodeAddresses.OfJoining(_cluster!.Settings.ClusterCidr, Options, () => Nodes!.AddressTowards(new Uri(_cluster.Server)));

    public override async Task MoveAsync(string address, CancellationToken stopping)
    {
        using KubeClient own = Connect();
        await _node.RegisterAsync(own, address, stopping); // the certificate may name only the Node's addresses
        await EnsureServingAsync([Options.NodeName, .. DualStack.Items(address)], stopping);
        Plan = Plan.At(address);
    }

    public override async Task RenewAsync(CancellationToken stopping)
    {
        if (BothCertificates.Where(name => _certificates.IsOld(name) || _certificates.IsEarly(name)).ToArray() is [_, ..] old)
        {
            await ReplaceCertificatesAsync(old, stopping);
            Parts.Say($"certificates renewed: {string.Join(", ", old)}");
        }
    }

    /// <summary>API servers of older releases send no cause, only the text.</summary>
    private static bool IsRemoval(Exception e) => e is StatusException { Status: { Code: 401 } status }
        && (status.Causes is [{ Reason: NodeRevocation.Cause }]
            || status.Message.Contains("was removed from the cluster", StringComparison.Ordinal));

    private static UpException Removed(Exception e) => new($"{e.Message}, so the pods here are stopped",
        "kapell invite, on a server, prints the command that joins this machine again")
    { Ends = Ending.HostAndPods };

    private async Task<string> FindClusterAsync(CancellationToken stopping)
    {
        ClusterChoice choice = new(Layout, Options.NodeName, patience: Options.ReadyTimeout / 2, Time);
        (_cluster, string note) = await choice.FindAsync(invitation, stopping);
        return _cluster.Server + note;
    }

    private async Task<string> EnsureClientAsync(CancellationToken stopping)
    {
        bool isKept = _certificates.IsGood(NodeCertificates.Client, _cluster!.AuthorityPem); // set by FindClusterAsync
        bool needsNew = !isKept, isTaken = false;
        const string Next = AskCluster + ". If it refuses this node as Unauthorized, run kapell invite there, and its command here";
        await UntilAsync("the cluster has not accepted this node", Next, async () =>
        {
            if (needsNew)
            {
                // Without an invitation, FindClusterAsync or the handler below has thrown.
                using KubeClient guest = new(new RestConfig
                {
                    Server = new Uri(_cluster.Server),
                    Authorities = JoinedFile.Authorities(_cluster.AuthorityPem),
                    BearerToken = invitation!.Token,
                    TlsServerName = _cluster.ServerName,
                }, Time);
                await _certificates.RequestAsync(guest, NodeCertificates.Client, [], stopping);
                needsNew = isKept = false;
            }

            WriteKubeconfigs();
            try
            {
                using KubeClient own = Connect();
                isTaken = await _node.IsTakenAsync(own, hasMovedOn: false, stopping);
                return null;
            }
            catch (StatusException e) when (IsRemoval(e))
            {
                // A supervisor repeats the first command. Only a new invitation is a person's word that the node may come back.
                if (!HasNewInvitation)
                {
                    throw Removed(e);
                }

                needsNew = _certificates.WasRemoved = true;
                return e.Message;
            }
            catch (StatusException e) when (e.Code == 401 && isKept && HasNewInvitation)
            {
                needsNew = true; // Whatever is wrong with the certificate, a person has brought the means to replace it.
                return e.Message;
            }
        }, stopping);
        if (isTaken)
        {
            // Two machines with one node name would run each pod twice, with one address.
            if (!isKept)
            {
                File.Delete(Layout.PkiFile(NodeCertificates.Client + ".key"));
            }

            throw new UpException($"the cluster has a node named {Options.NodeName}, and another machine runs it",
                "give this one another name: kapell invite on a machine of the cluster prints a command, to which --node-name and an empty "
                    + "--data-dir are added");
        }

        new JoinedFile(Layout).Write(_cluster, _saved); // from now on the folder belongs to this node
        NodeIdentity.Remember(Layout);
        if (invitation is not null)
        {
            new JoinedFile(Layout).MarkUsed(invitation);
        }

        return isKept ? "kept" : "made";
    }

    /// <summary>Registers the node before its kubelet runs, because the serving certificate may name only the Node's addresses.</summary>
    /// <returns>The node's pod CIDR.</returns>
    private async Task<string> RegisterAsync(string address, CancellationToken stopping)
    {
        string? range = null;
        await UntilAsync("the cluster has not assigned a pod CIDR to this node",
            "is the cluster up, and is there room in its --cluster-cidr? See, there: kubectl describe node " + Options.NodeName,
            async own =>
            {
                await Options.Marks.EnsureAsync(own, stopping);
                return (range = await ClaimAsync(own, address, stopping)) is null ? "" : null;
            }, stopping);
        return range!;
    }

    /// <summary>
    /// Registers the node. After a reboot a webhook may refuse that until its pod runs, possibly on this node. So a node that this folder
    /// has run last starts all the same, and <see cref="FollowClusterAsync"/> claims it later.
    /// </summary>
    /// <returns>The node's pod CIDR; null if it has none yet.</returns>
    private async Task<string?> ClaimAsync(KubeClient own, string address, CancellationToken stopping)
    {
        try
        {
            return await _node.RegisterAsync(own, address, stopping);
        }
        catch (Exception e) when (e is TimeoutException or StatusException { Code: 500 } || UserAdmission.IsDenial(e.Message))
        {
            if (await _node.FindAsync(own, stopping) is not { } node
                || !NodeIdentity.Remembered(Layout).Contains(node.Annotations.GetValueOrDefault(OwnNode.Machine)))
            {
                throw;
            }

            _hasFormerAddress = !OwnNode.HasAddresses(node, address)
                && _certificates.IsGood(NodeCertificates.Serving, _cluster!.AuthorityPem); // set by FindClusterAsync
            return NodeRange.RangeOf(node.ToNode());
        }
    }

    private async Task<string> EnsureServingAsync(IReadOnlyList<string> names, CancellationToken stopping)
    {
        if (_certificates.IsGood(NodeCertificates.Serving, _cluster!.AuthorityPem)
            && names.All(_certificates.NamesOf(NodeCertificates.Serving).Contains))
        {
            return "kept";
        }

        await UntilAsync("the cluster has not issued a certificate to this node", AskCluster, async own =>
        {
            await _certificates.RequestAsync(own, NodeCertificates.Serving, names, stopping);
            return null;
        }, stopping);
        return "made";
    }

    /// <summary>
    /// Starts the loopback balancer through which this node's components reach the API servers and fail over between them.
    /// </summary>
    private async Task StartBalancerAsync(Uri server, CancellationToken stopping)
    {
        await (server.HostNameType == UriHostNameType.Dns && new ApiServers(Layout).Known.Count > 0 ? Task.CompletedTask
            : UntilAsync($"{server.Host} has no address", "check the name, and this machine's name servers", async () =>
            {
                await _servers.LookUpAsync(server, stopping);
                return null;
            }, stopping));
        Plan = new ComponentPlan(Options with { ServerName = _cluster!.ServerName }, Layout, "", "", "")
            .With(MachineCheck.FreePort(server.Port));
        Directory.CreateDirectory(Layout.Pki);
        PrivateFile.WritePublic(Layout.PkiFile("ca.crt"), Encoding.ASCII.GetBytes(_cluster.AuthorityPem));
        Parts.Start("apiserver-balancer", Components.ApiServerBalancer, () => Plan.ApiServerBalancer(isServer: false), startsAgain: true);
    }

    /// <summary>Saves the addresses of the cluster's current API servers, for failover.</summary>
    private async Task LearnServersAsync(KubeClient own, CancellationToken stopping)
    {
        if (_cluster!.ServerName.Length > 0)
        {
            return; // a hosted cluster's endpoints are not the router's
        }

        if (!Plan.Options.Runs("proxy") && !Plan.Options.Runs("dns"))
        {
            return; // nodes may not read EndpointSlices then
        }

        await _servers.LearnAsync(own, stopping);
    }

    private async Task SeekServersAsync(CancellationToken stopping)
    {
        ClusterFacts cluster = _cluster!; // set by StartAsync
        if (await _servers.SeekAsync(cluster, stopping) is not { } moved)
        {
            return;
        }

        _cluster = cluster with { Server = "https://" + moved.ApiServer };
        new JoinedFile(Layout).Write(_cluster, _saved);
        Parts.Say($"the cluster's servers have new addresses: {moved.All}");
    }

    private void StartParts(IClusterNodes nodes)
    {
        LocalNode node = nodes.LocalNodes[0];
        (string Name, ComponentMain Main, Func<IReadOnlyList<string>> Flags)[] network =
        [
            ("dns", Components.Dns, () => Plan.Dns("dns")), ("proxy", Components.Proxy, () => Plan.Proxy()),
            ("routes", Components.Routes, () => Plan.Routes()), ("local-path", Components.LocalPath, () => Plan.LocalPath(node)),
        ];
        foreach (var part in network.Where(p => nodes.Gateway(Plan.PodRange) is not null && Plan.Options.Runs(p.Name)))
        {
            Parts.Start(part.Name, part.Main, part.Flags, startsAgain: true);
        }

        if (Plan.Options.Tunnel)
        {
            Parts.Start("tunnel", Components.Tunnel, () => Plan.Tunnel(), startsAgain: true);
        }

        Parts.Start("kubelet", node.Kubelet, () => Plan.Kubelet(node));
    }

    private async Task<string> UntilReadyAsync(NodeReadiness readiness, CancellationToken stopping)
    {
        KubeObject? node = null;
        string? refusal = null;
        long began = Time.GetTimestamp();
        await UntilAsync($"node {Options.NodeName} is not Ready", "see " + Path.Combine(Layout.Logs, "kubelet.log"), async own =>
        {
            Parts.ThrowIfEnded();
            string? whyNot = readiness.WhyNot(node = await _node.FindAsync(own, stopping));

            // A webhook or a policy keeps the kubelet from reporting. The node must stay: its pods run, and may include that webhook.
            if (whyNot is not null && Time.GetElapsedTime(began) > Period
                && await UserAdmission.RefusalOfStatusAsync(own, Options.NodeName, stopping) is { } error
                && (error.Contains(AdmissionCheck.Failure, StringComparison.Ordinal) || UserAdmission.IsDenial(error)))
            {
                refusal = error;
            }

            return refusal is null ? whyNot : null;
        }, stopping);
        return refusal is null ? NodeReadiness.Describe(node!)
            : "not checked, because its status cannot be written: " + VisibleText.Line(refusal);
    }

    private async Task UntilAsync(string what, string next, Func<KubeClient, Task<string?>> attempt, CancellationToken stopping)
    {
        using KubeClient own = Connect();
        await UntilAsync(what, next, () => attempt(own), stopping);
    }

    /// <summary>Retries until the ready timeout passes. After a power failure the servers may come back later than this machine.</summary>
    private Task UntilAsync(string what, string next, Func<Task<string?>> attempt, CancellationToken stopping) =>
        new Polling(Time, Options.ReadyTimeout).UntilAsync(what, next, () => OrSeekAsync(attempt, stopping), stopping);

    /// <summary>Runs requests. If the cluster does not answer, its servers may have moved.</summary>
    private async Task<T> OrSeekAsync<T>(Func<Task<T>> requests, CancellationToken stopping)
    {
        try
        {
            return await requests();
        }
        catch (StatusException e) when (IsRemoval(e))
        {
            throw Removed(e);
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            await SeekServersAsync(stopping);
            throw;
        }
    }

    /// <summary>Keeps the Node registered, follows key rotations and the servers, and stops if another machine has the node.</summary>
    private Task<bool> FollowClusterAsync(CancellationToken stopping) => OrSeekAsync(async () =>
    {
        using KubeClient own = Connect();
        KubeObject? node = await _node.FindAsync(own, stopping);
        if (node is not null && _node.IsLost(node) && !NodeIdentity.Remembered(Layout).Contains(node.Annotations[OwnNode.Machine]))
        {
            throw new UpException($"another machine runs node {Options.NodeName} since this one was unreachable, so the pods here are "
                + $"stopped",
                "stop the node there with kapell down; or join this machine again under another name, with an empty --data-dir: kapell "
                    + "invite")
            {
                Ends = Ending.HostAndPods,
            };
        }

        if (node is null || !_node.IsClaimed(node))
        {
            await Options.Marks.EnsureAsync(own, stopping); // the Node was deleted or restored, or lost its annotation
            await _node.RegisterAsync(own, Plan.NodeAddress, stopping);
        }

        if (_hasFormerAddress)
        {
            await MoveAsync(Plan.NodeAddress, stopping);
            await Parts.RestartAsync(static part => part == "kubelet"); // which caches its certificate
            _hasFormerAddress = false;
        }

        if (Plan.Options.Runs("cni") && NodeRange.RangeOf(node?.ToNode()) is { } range && range != Plan.PodRange)
        {
            await FollowRangeAsync(range, stopping);
            return false;
        }

        await LearnServersAsync(own, stopping);
        if (node is null)
        {
            return false;
        }

        KubeObject info = await own.GetAsync(Resources.ConfigMaps, ClusterInfo.Key, stopping);
        await FollowGuardsAsync(info);
        return await FollowKeysAsync(node, info, stopping);
    }, stopping);

    /// <summary>Switches on the guards that the cluster has got since this node joined.</summary>
    private async Task FollowGuardsAsync(KubeObject info)
    {
        if (NodeSettings.Read(info.Root.Get("data").Text(NodeSettings.FileName)) is not { } shared
            || _cluster!.Settings.WithGuardsOf(shared.Disabled, shared.SeccompDefault) is not { } newer)
        {
            return;
        }

        new JoinedFile(Layout).Write(_cluster with { Settings = newer }, _saved);
        _cluster = _cluster with { Settings = newer };
        Plan = Plan.With(Plan.Options with { Disabled = newer.Disabled, SeccompDefault = newer.SeccompDefault });
        Parts.Say("the cluster has switched on network policies or the default seccomp profile; this node follows");
        await Parts.RestartOutdatedAsync();
    }

    /// <summary>Restarts the pods if their addresses are from another range. A Node that is created again may get any.</summary>
    private async Task UseRangeAsync(ClusterOptions node, string address, string range, CancellationToken stopping)
    {
        string used = File.Exists(Layout.WorkerRangeFile) ? await File.ReadAllTextAsync(Layout.WorkerRangeFile, stopping) : Plan.PodRange;
        if (used != range)
        {
            if (used.Length > 0 && node.Runs("cni"))
            {
                Parts.Say($"the cluster has given this node the pod CIDR {range} instead of {used}, so its pods start again");
                await Nodes!.MoveAsync(range, stopping); // set by StartAsync
            }

            PrivateFile.WritePublic(Layout.WorkerRangeFile, Encoding.ASCII.GetBytes(range));
        }

        Plan = new ComponentPlan(node, Layout, address, node.ClusterCidr, range) { BalancerPort = Plan.BalancerPort };
    }

    private async Task FollowRangeAsync(string range, CancellationToken stopping)
    {
        await Parts.HoldAsync(static _ => true); // or the kubelet would start the pods in the former range again
        try
        {
            await UseRangeAsync(Plan.Options, Plan.NodeAddress, range, stopping);
        }
        finally
        {
            Parts.Release(static _ => true);
        }

        if (Plan.Options.Runs("dns") && Nodes!.Gateway(range) is not null)
        {
            Nodes.KeepNames(Plan.StandbyDns());
        }
    }

    /// <summary>Follows a key rotation: trusts the published CAs, and requests new certificates once the new CA signs.</summary>
    /// <returns>True while the cluster waits for its nodes.</returns>
    private async Task<bool> FollowKeysAsync(KubeObject node, KubeObject info, CancellationToken stopping)
    {
        string mark = info.Root.Get("data").Text(KeyUsers.StepKey);
        bool isOver = mark.Length == 0 || mark.EndsWith(" " + KeyStep.Retire, StringComparison.Ordinal);
        if (mark.Length == 0 || node.Annotations.GetValueOrDefault(KeyUsers.Annotation) == mark)
        {
            return !isOver;
        }

        X509Certificate2Collection authorities = ClusterFinder.Authorities(info, _cluster!.Server); // set by StartAsync
        _cluster = _cluster with { AuthorityPem = authorities.ExportCertificatePems() + "\n" };
        new JoinedFile(Layout).Write(_cluster, _saved);
        bool signs = !mark.EndsWith(" " + KeyStep.Trust, StringComparison.Ordinal);
        await ReplaceCertificatesAsync(
            BothCertificates.Where(n => signs && !_certificates.IsGood(n, authorities[0].ExportCertificatePem())),
            stopping);
        using KubeClient renewed = Connect();
        await renewed.AnnotateAsync(Resources.Nodes, node.Key, KeyUsers.Annotation, mark, stopping);
        Parts.Say($"key rotation: this node has completed a step ({mark})");
        return !isOver;
    }

    /// <summary>Requests new certificates, and restarts the components, which cache them and the CAs.</summary>
    private async Task ReplaceCertificatesAsync(IEnumerable<string> names, CancellationToken stopping)
    {
        using KubeClient own = Connect();
        foreach (string name in names)
        {
            await _certificates.RequestAsync(own, name, name == NodeCertificates.Serving ? _certificates.NamesOf(name) : [], stopping);
        }

        WriteKubeconfigs();
        await Parts.RestartAsync(static part => part != "apiserver-balancer");
    }

    private async Task CheckPeersAsync(CancellationToken stopping)
    {
        // A node may list other nodes' pods only for the policies. Nodes with --tunnel may be behind different NATs.
        if (Array.TrueForAll(["routes", "cni", "proxy", "network-policies"], Plan.Options.Runs) && !Plan.Options.Tunnel)
        {
            await Api.UseAsync(async client =>
            {
                await _peers.CheckAsync(client, stopping);
                return true;
            });
        }
    }

    private void WriteKubeconfigs()
    {
        (string certificate, string key) = KeyPairFiles.Read(Layout, NodeCertificates.Client);
        byte[] text = Encoding.UTF8.GetBytes(
            KubeconfigText.Of("system:node:" + Options.NodeName, $"https://127.0.0.1:{Plan.BalancerPort}", _cluster!.AuthorityPem,
                certificate, key));
        foreach (string part in (string[])["kubelet", "proxy", "local-path", "dns"])
        {
            PrivateFile.Write(Layout.ConfFile(part + ".kubeconfig"), text);
        }
    }
}
