using Kapell.Base;
using Kapell.Client.Certificates;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;
using Kapell.Cluster.Settings;
using Kapell.Traffic.Annotations;

namespace Kapell.Cluster;

/// <summary>The command line of each component of one cluster, with the same flags that the standalone programs accept.</summary>
internal sealed class ComponentPlan(ClusterOptions options, ClusterLayout layout, string nodeAddress, string podNetwork, string podRange)
{
    /// <summary>
    /// The PID limit per pod: a quarter of 32,768, the pid_max of many machines, so that one pod cannot starve the others.
    /// </summary>
    private const int PodPidsMax = 8192;

    /// <summary>
    /// A stable leader election identity, so that a restart after a crash reacquires its lease at once. The data folder's lock ensures that
    /// only one instance uses it.
    /// </summary>
    private string Identity => $"--leader-elect-identity={options.NodeName}_{layout.Id}";

    private string LeaderElect => options.LeaderElection ? "--leader-elect=true" : "--leader-elect=false";

    /// <summary>The limit of etcd learners, higher than any cluster's number of servers.</summary>
    private const int LearnersMax = 32;

    /// <summary>On a worker: the user's options with the settings that all nodes share.</summary>
    public ClusterOptions Options => options;

    public string PodNetwork => podNetwork;

    /// <summary>
    /// The address at which other servers reach this one: the node's address, unless the cluster is bound to a specific one.
    /// </summary>
    private string Advertised => options.BindAddress == "0.0.0.0" ? nodeAddress : options.BindAddress;

    /// <summary>The address to listen on. IPv6's wildcard accepts IPv4 too.</summary>
    private string Bound => options.BindAddress == "0.0.0.0" ? Wildcard : options.BindAddress;

    private string Wildcard => DualStack.HasIpv6(podNetwork) ? "::" : "0.0.0.0";

    /// <summary>The peer URL of this server's etcd member.</summary>
    public string PeerUrl => "https://" + DualStack.WithPort(Advertised, options.EtcdPeerPort);

    private string ClientUrl => "https://" + DualStack.WithPort(Advertised, options.EtcdPort);

    private IEnumerable<string> StoreUrls => layout.Record.Read().Servers.Where(s => s.Name != options.NodeName).Select(static s => s.Url);

    private long LogMegabytes => DiskSpace.LogBytesOf(layout) >> 20;

    private string Pki(string name) => layout.PkiFile(name);

    private string Kubeconfig(string name) => layout.ConfFile(name + ".kubeconfig");

    /// <summary>The address of the provider from which the autoscaler requests simulated nodes.</summary>
    public string MachinesAddress => "unix://" + (options.MachinesSocket ?? layout.MachinesSocket);

    private string Gateway => options.GatewayOf(podRange);

    private IReadOnlyList<string> WithOwn(string component, IReadOnlyList<string> planned) =>
        OwnedFlags.Merge(planned, [.. options.ComponentFlags.Where(f => f.Part == component)]);

    public IReadOnlyList<string> Etcd()
    {
        string own = $"{options.NodeName}={PeerUrl}";
        string loopback = options.IsBoundByUser ? $",https://127.0.0.1:{options.EtcdPort}" : "";
        return WithOwn("etcd",
        [
            $"--name={options.NodeName}", $"--data-dir={layout.Etcd}",
            $"--listen-client-urls=https://{DualStack.WithPort(Bound, options.EtcdPort)}{loopback}", $"--advertise-client-urls={ClientUrl}",
            $"--listen-peer-urls=https://{DualStack.WithPort(Bound, options.EtcdPeerPort)}", $"--initial-advertise-peer-urls={PeerUrl}",
            .. layout.Record.Read().Seed is { } others ? (string[])["--initial-cluster-state=existing", $"--initial-cluster={others},{own}"]
                : [$"--initial-cluster={own}"],
            $"--keep-voters={options.Voters}", $"--max-learners={LearnersMax}", $"--peer-addresses-file={layout.PeerAddressesFile}",
            "--quota-policy=compact", $"--quota-reserved-prefixes={string.Join(',', StoreRoom.ReservedPrefixes)}", "--stop-if-corrupt",
            $"--cert-file={Pki("etcd-server.crt")}", $"--key-file={Pki("etcd-server.key")}", "--client-cert-auth",
            $"--trusted-ca-file={Pki("etcd-ca.crt")}",
            $"--peer-cert-file={Pki("etcd-peer.crt")}", $"--peer-key-file={Pki("etcd-peer.key")}", "--peer-client-cert-auth",
            $"--peer-trusted-ca-file={Pki("etcd-ca.crt")}",
            $"--cipher-suites={string.Join(',', ServerTlsRules.Usual.Suites)}",
            .. options.Durable ? Array.Empty<string>() : ["--unsafe-no-fsync", "--heartbeat-interval=20", "--election-timeout=200"],
        ]);
    }

    public IReadOnlyList<string> ApiServer() => WithOwn("apiserver",
    [
        $"--etcd-servers={string.Join(',', StoreUrls.Prepend($"https://127.0.0.1:{options.EtcdPort}"))}", "--etcd-follow-members",
        // Only paginated lists need old revisions. With upstream's five minutes, deleted pods would stay in memory for up to ten.
        "--etcd-compaction-interval=1m",
        "--coalesce-leader-renewals=true", "--accept-early-node-certificates=true",
        $"--etcd-cafile={Pki("etcd-ca.crt")}", $"--etcd-certfile={Pki("apiserver-etcd-client.crt")}",
        $"--etcd-keyfile={Pki("apiserver-etcd-client.key")}",
        $"--encryption-provider-config={Pki(ClusterPki.EncryptionFile)}",
        $"--audit-policy-file={ClusterAudit.PolicyFile(layout)}", $"--audit-log-path={ClusterAudit.LogFile(layout)}",
        .. options.Runs("history") ? (string[])[$"--history-socket={options.HistorySocket ?? layout.HistorySocket}"] : [],
        $"--audit-log-maxsize={100 * LogMegabytes / 1024}", "--audit-log-maxbackup=10", "--audit-log-maxage=30",
        $"--bind-address={(options.VirtualIp.Contains(':') && options.BindAddress == "0.0.0.0" ? "::" : Bound)}",
        .. options.IsBoundByUser ? (string[])["--bind-loopback"] : [],
        $"--secure-port={options.SecurePort}", $"--advertise-address={DualStack.Primary(nodeAddress)}",
        $"--tls-cert-file={Pki("apiserver.crt")}", $"--tls-private-key-file={Pki("apiserver.key")}", $"--client-ca-file={Pki("ca.crt")}",
        $"--service-cluster-ip-range={options.ServiceCidr}",
        "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
        $"--service-account-key-file={Pki("sa.pub")}", $"--service-account-signing-key-file={Pki("sa.key")}",
        $"--requestheader-client-ca-file={Pki("front-proxy-ca.crt")}", "--requestheader-allowed-names=front-proxy-client",
        "--requestheader-username-headers=X-Remote-User", "--requestheader-group-headers=X-Remote-Group",
        "--requestheader-extra-headers-prefix=X-Remote-Extra-", $"--programs-dir={layout.Programs}",
        $"--proxy-client-cert-file={Pki("front-proxy-client.crt")}", $"--proxy-client-key-file={Pki("front-proxy-client.key")}",
        "--authorization-mode=Node,RBAC", "--enable-bootstrap-token-auth", // tokens exist only where kapell invite made them
        $"--enable-admission-plugins={string.Join(',', Plugins())}",
        // The plugin requires service accounts, which are never created without controllers.
        .. options.ApiServerOnly ? (string[])["--disable-admission-plugins=ServiceAccount"] : [],
        $"--runtime-config={string.Join(',', options.RuntimeConfig)}",
        $"--admission-control-config-file={ClusterAdmission.SettingsFile(layout)}",
        $"--kubelet-client-certificate={Pki("apiserver-kubelet-client.crt")}",
        $"--kubelet-client-key={Pki("apiserver-kubelet-client.key")}",
        $"--kubelet-certificate-authority={Pki("ca.crt")}",
        "--kubelet-preferred-address-types=InternalIP,Hostname", // a node's name need not resolve
    ]);

    // PodNodeSelector and PodTolerationRestriction steer the pods of a namespace to simulated nodes.
    private IEnumerable<string> Plugins() => options.AdmissionPlugins.Prepend("NodeVolumeRestriction").Prepend("NodeRestriction")
        .Concat(Disables("LossWarnings") ? [] : ["LossWarnings"])
        .Concat(options.SimulatedNodes + options.SimulatedNodesMax > 0 ? ["PodNodeSelector", "PodTolerationRestriction"] : []).Distinct();

    private bool Disables(string plugin) =>
        options.ComponentFlags.Any(f => f.Name == "disable-admission-plugins" && f.Value.Split(',').Contains(plugin));

    public IReadOnlyList<string> ControllerManager() => WithOwn("controller-manager",
    [
        $"--kubeconfig={Kubeconfig("controller-manager")}", LeaderElect, Identity, "--allocate-node-cidrs=true",
        $"--cluster-cidr={podNetwork}", $"--service-cluster-ip-range={options.ServiceCidr}",
        $"--root-ca-file={Pki("ca.crt")}", $"--service-account-private-key-file={Pki("sa.key")}",
        $"--cluster-signing-cert-file={Pki("ca.crt")}", $"--cluster-signing-key-file={Pki("ca.key")}",
        .. MetricsPort(10257),
        "--use-service-account-credentials=true", .. Failover(),
        // The three extra controllers serve joining machines, and are idle until kapell invite runs.
        "--controllers=*,bootstrap-signer-controller,token-cleaner-controller,kubelet-serving-approver",
    ]);

    private IEnumerable<string> Failover()
    {
        if (options.FailoverAfter is not { } after)
        {
            yield break;
        }

        yield return $"--failover-after={GoDuration.Format(after)}";
        if (after < TimeSpan.FromSeconds(50)) // the default grace period
        {
            yield return $"--node-monitor-grace-period={GoDuration.Format(after)}";
        }
    }

    public IReadOnlyList<string> Scheduler() =>
        WithOwn("scheduler", [$"--kubeconfig={Kubeconfig("scheduler")}", LeaderElect, Identity, .. MetricsPort(10259)]);

    private string[] MetricsPort(int port) => options.MetricsAddress.Length == 0 ? ["--secure-port=0"]
        : [$"--secure-port={port}", $"--bind-address={options.MetricsAddress}", $"--client-ca-file={Pki("ca.crt")}",
            $"--tls-cert-file={Pki("apiserver.crt")}", $"--tls-private-key-file={Pki("apiserver.key")}"];

    public IReadOnlyList<string> Story() => WithOwn("story",
        [$"--kubeconfig={Kubeconfig("story")}", $"--history-dir={layout.History}", $"--max-megabytes={LogMegabytes}",
            $"--socket={options.HistorySocket ?? layout.HistorySocket}",
            $"--servers-file={layout.ApiServersFile}"]);

    public IReadOnlyList<string> Kubelet(LocalNode node) => WithOwn("kubelet",
    [
        $"--hostname-override={node.Name}", $"--node-ip={nodeAddress}", $"--container-runtime-endpoint=unix://{layout.ContainerdSocket}",
        .. node.Name == options.NodeName ? (string[])
            [$"--kubeconfig={Kubeconfig("kubelet")}", $"--root-dir={layout.Kubelet}", $"--pod-manifest-path={layout.Manifests}"] :
            [$"--kubeconfig={Kubeconfig("kubelet-" + node.Name)}", $"--root-dir={layout.Kubelet}-{node.Name}"],
        $"--address={Bound}", $"--port={node.Port}", $"--tls-cert-file={Pki("kubelet.crt")}",
        $"--tls-private-key-file={Pki("kubelet.key")}",
        $"--client-ca-file={Pki("ca.crt")}", $"--pod-max-pids={PodPidsMax}",
        .. options.SeccompDefault ? (string[])["--seccomp-default"] : [], $"--local-path-dir={layout.Volumes}",
        $"--reserved-host-ports={string.Join(',', ControlPorts(node))}",
        .. options.NodeTaints.Count > 0 ? (string[])[$"--register-with-taints={string.Join(',', options.NodeTaints)}"] : [],
        "--cgroup-driver=cgroupfs", $"--cluster-dns={ClusterDns.Address(options.ServiceCidr)}", "--cluster-domain=cluster.local",

        // DiskPressure evicts no pods: on a workstation, other programs often fill the disk.
        "--evict-for=memory.available,pid.available", "--healthz-port=0",
        .. node.Flags,
    ]);

    /// <summary>The ports of the kubelet, API server and store. A pod with such a hostPort would block its own deletion.</summary>
    private int[] ControlPorts(LocalNode node) => File.Exists(layout.JoinedFile)
        ? [node.Port, BalancerPort] : [node.Port, options.SecurePort, options.EtcdPort, options.EtcdPeerPort];

    /// <summary>The port of this node's balancer of API servers; 0 without one.</summary>
    public int BalancerPort { get; init; }

    private string[] BalancerAddresses(bool isServer) => [isServer ? "" : $"127.0.0.1:{BalancerPort}", BalancerForPods];

    /// <summary>The address at which pods reach the balancer; empty until the node has a pod CIDR.</summary>
    private string BalancerForPods => podRange.Length == 0 ? "" : DualStack.WithPort(Gateway, BalancerPort);

    /// <param name="isServer">True if this machine runs an API server, which occupies the port on the loopback.</param>
    public IReadOnlyList<string> ApiServerBalancer(bool isServer) =>
    [
        $"--servers-file={layout.ApiServersFile}", $"--certificate-authority={Pki("ca.crt")}",
        $"--listen={string.Join(',', BalancerAddresses(isServer).Where(static a => a.Length > 0))}",
        .. isServer ? (string[])[$"--prefer=127.0.0.1:{options.SecurePort}"] : [],
        .. options.ServerName.Length > 0 ? (string[])[$"--server-name={options.ServerName}"] : [],
    ];

    /// <summary>Each API server needs a tunnel of its own. A hosted cluster has one server, which only the balancer finds.</summary>
    public IReadOnlyList<string> Tunnel() =>
        [$"--kubeconfig={Kubeconfig("kubelet")}", $"--servers-file={(options.ServerName.Length > 0 ? "" : layout.ApiServersFile)}"];

    public IReadOnlyList<string> Proxy() => WithOwn("proxy",
    [
        $"--kubeconfig={Kubeconfig("proxy")}", $"--hostname-override={options.NodeName}", $"--cluster-cidr={podNetwork}",
        $"--service-cluster-ip-range={options.ServiceCidr}", $"--nft-table={layout.NftTable}", $"--pod-bridge-interface={layout.Bridge}",
        $"--pod-interface-name-prefix={ClusterLayout.BridgePrefix}",
        $"--network-policies={(options.Runs("network-policies") ? "true" : "false")}",
        $"--cni-network={layout.CniNetwork}", $"--cni-network-cidr={podRange}", $"--network-policies-file={layout.PolicyFile}",
        .. options.Runs("ingress") && options.Runs("routes") ? (string[])["--ingress-on-servers"] : [],
        "--healthz-bind-address=", // several clusters may share this machine
        .. options.HasOwnAddress ? (string[])[$"--nodeport-addresses={NodeAddressRanges}"] : [],
        $"--metrics-bind-address={(options.MetricsAddress.Length == 0 ? "" : DualStack.WithPort(options.MetricsAddress, 10249))}",
        .. BalancerPort > 0 ? (string[])[$"--node-apiserver-address={BalancerForPods}"] : [],
        .. options.Runs("dns") ? (string[])[$"--node-dns-address={Gateway}"] : [],
    ]);

    public IReadOnlyList<string> Routes() =>
    [
        $"--kubeconfig={Kubeconfig("proxy")}", $"--hostname-override={options.NodeName}", $"--device={layout.Tunnel}",
        $"--bridge={layout.Bridge}",
        $"--cluster-cidr={podNetwork}", $"--vxlan-id={Cidr.Number(podNetwork)}", $"--nft-table={layout.RoutesTable}",
        $"--masquerade={(options.Offline ? "false" : "true")}",
    ];

    /// <summary>The flags of a node's own DNS server, which listens on the node's address in the pod network.</summary>
    /// <param name="user">The name of the kubeconfig to use.</param>
    public IReadOnlyList<string> Dns(string user) =>
        [$"--kubeconfig={Kubeconfig(user)}", $"--status-address={DualStack.WithPort(Gateway, 9153)}", "--coredns-custom", .. StandbyDns()];

    /// <summary>The flags of the standby DNS server, which answers while this process is down.</summary>
    public IReadOnlyList<string> StandbyDns() =>
    [
        $"--bind-address={Gateway}", "--cluster-domain=cluster.local", $"--state-file={layout.NamesFile}",
        "--permit-port-sharing", "--wait-for-port",
        .. StubDomains is [_, ..] domains ? (string[])[$"--stub-domains={string.Join(',', domains)}"] : [],
        .. options.Offline ? Array.Empty<string>() : ["--resolv-conf=/etc/resolv.conf"],
    ];

    /// <summary>The folder in which users configure the Consul server, and the file with the defaults that they override.</summary>
    public (string Folder, string Defaults) ConsulFiles => (layout.ConfFile("consul.d"), layout.ConfFile("consul.hcl"));

    /// <summary>The server reads the cluster as the DNS server does, whose rights are those that it needs.</summary>
    public IReadOnlyList<string> Consul() =>
        ["agent", "-server", $"-node={options.NodeName}", $"-data-dir={layout.Consul}",
        $"-kubeconfig={Kubeconfig("dns")}", $"-config-file={ConsulFiles.Defaults}", $"-config-dir={ConsulFiles.Folder}"];

    private string[] StubDomains => [.. options.DnsDomains,
        .. options.Consul && !options.DnsDomains.Any(static d => d.StartsWith("consul=", StringComparison.Ordinal))
            ? (string[])["consul=127.0.0.1:8600"] : []];

    public IReadOnlyList<string> Ingress() =>
        [$"--kubeconfig={Kubeconfig("ingress")}", $"--node-ip={nodeAddress}", .. IngressAddress,
            "--beside-other-servers", $"--beside-load-balancer={(options.Runs("loadbalancer") ? "true" : "false")}",
            $"--ingress-class={string.Join(',', ServedClasses)}", $"--trusted-proxies={string.Join(',', options.TrustedProxies)}",
            $"--addresses={string.Join(',', options.IngressAddresses)}",
            $"--publish-addresses={string.Join(',', options.IngressPublished)}",
            $"--metrics-address={options.IngressMetricsAddress}", $"--memory={options.IngressMemoryBytes}",
            $"--node-name={options.NodeName}", $"--cluster-ranges={podNetwork},{options.ServiceCidr}",
            $"--reserved-ports={string.Join(',', OwnPorts.Where(static p => p > 0))}"];

    /// <summary>This server's configured ports. A balancer that starts later prefers the port after the API server's.</summary>
    private int[] OwnPorts => [.. options.Ports.Select(static p => p.Port), BalancerPort > 0 ? BalancerPort : options.SecurePort + 1,
        .. options.Consul ? (int[])[8300, 8301, 8302, 8500, 8600] : []];

    public IReadOnlyList<string> LoadBalancer() =>
        [$"--kubeconfig={Kubeconfig("loadbalancer")}", $"--node-ip={nodeAddress}", "--beside-other-servers",
            .. options.HasOwnAddress ? (string[])[$"--reserved-ports={string.Join(',', OwnPorts.Where(static p => p > 0))}"] : []];

    private IEnumerable<string> ServedClasses =>
        options.StandsInForNginx ? options.IngressClasses.Append(IngressClasses.NginxUnlessInstalled) : options.IngressClasses;

    private string[] IngressAddress => !options.HasOwnAddress ? [$"--bind-address={(options.IsBoundByUser ? Wildcard : Bound)}"]
        : [$"--bind-address={DualStack.Primary(nodeAddress)}", $"--http-port={options.IngressPorts.Http}",
            $"--https-port={options.IngressPorts.Https}"];

    private string NodeAddressRanges => DualStack.Map(nodeAddress, static a => a + (DualStack.HasIpv6(a) ? "/128" : "/32"));

    public IReadOnlyList<string> VirtualIp() =>
        [$"--kubeconfig={Kubeconfig("loadbalancer")}", $"--address={options.VirtualIp}", $"--identity={options.NodeName}"];

    public IReadOnlyList<string> LocalPath(LocalNode node) =>
        [$"--kubeconfig={Kubeconfig("local-path")}", $"--hostname-override={node.Name}", $"--volumes-dir={layout.Volumes}"];

    public string HostingAddress =>
        DualStack.WithPort(options.VirtualIp.Length > 0 ? options.VirtualIp : DualStack.Primary(nodeAddress), options.HostingPort);

    public IReadOnlyList<string> Hosting() =>
        [$"--kubeconfig={Kubeconfig("hosting")}", $"--address={HostingAddress}", $"--port={options.HostingPort}", Identity,
            $"--domain={options.HostingDomain}",
            $"--image={options.HostingImage}", $"--node-images={options.Images}", $"--offline={(options.Offline ? "true" : "false")}"];

    public IReadOnlyList<string> SimulatedNodes() => WithOwn("simulated-nodes",
    [
        $"--kubeconfig={Kubeconfig("simulated-nodes")}", $"--nodes={options.SimulatedNodes}", "--bind-claims",
        .. options.SimulatedNodesMax > 0
            ? (string[])[$"--max-nodes={options.SimulatedNodesMax}", $"--provider-address={MachinesAddress}"] : [],
    ]);

    /// <summary>The autoscaler's flags. Simulated nodes are free, so scale-down takes one minute instead of upstream's ten.</summary>
    public IReadOnlyList<string> Autoscaler() =>
    [
        $"--kubeconfig={Kubeconfig("cluster-autoscaler")}", $"--cloud-config={layout.ConfFile("machines.yaml")}", "--address=",
        "--leader-elect=false",
        "--scan-interval=5s", "--scale-down-unneeded-time=1m", "--scale-down-delay-after-add=1m", "--node-delete-delay-after-taint=1s",
    ];

    /// <summary>The node's pod CIDRs, as written into the CNI configuration.</summary>
    public string PodRange => podRange;

    /// <summary>The IP addresses at which other nodes reach this one, as a <see cref="DualStack"/> list.</summary>
    public string NodeAddress => nodeAddress;

    /// <summary>Copies this plan with another node address.</summary>
    public ComponentPlan At(string address) => new(options, layout, address, podNetwork, podRange) { BalancerPort = BalancerPort };

    /// <summary>Copies this plan with the port of an API server balancer on this node.</summary>
    public ComponentPlan With(int balancerPort) => new(options, layout, nodeAddress, podNetwork, podRange) { BalancerPort = balancerPort };

    public ComponentPlan With(ClusterOptions other) =>
        new(other, layout, nodeAddress, podNetwork, podRange) { BalancerPort = BalancerPort };
}
