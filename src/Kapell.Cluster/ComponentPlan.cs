
using Kapell.Client.Certificates;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Pki;
using Kapell.Cluster.Servers;

namespace Kapell.Cluster;

/// <summary>The command line of each component of one cluster: the same flags that somebody would write by hand.</summary>
internal sealed class ComponentPlan(ClusterOptions options, ClusterLayout layout, string nodeAddress, string podNetwork, string podRange)
{
    /// <summary>A fourth of 32,768, which is what many machines have for all: no pod can leave the others without processes.</summary>
    private const int PodPidsMax = 8192;

    /// <summary>The data folder's lock lets one instance run, so after a crash it may take its own lease again at once.</summary>
    private string Identity => $"--leader-elect-identity={options.NodeName}_{layout.Id}";

    /// <summary>More servers than any cluster has.</summary>
    private const int LearnersMax = 32;

    private MemberFiles Members { get; } = new(layout);

    /// <summary>Where the other servers reach this one. A cluster that listens on the loopback alone has no others.</summary>
    private string Advertised => options.BindAddress == "0.0.0.0" ? nodeAddress : options.BindAddress;

    /// <summary>Where the store's other members reach this one.</summary>
    public string PeerUrl => $"https://{Advertised}:{options.EtcdPeerPort}";

    /// <summary>Where the API servers of other machines reach this one's store.</summary>
    public string ClientUrl => $"https://{Advertised}:{options.EtcdPort}";

    private string Pki(string name) => layout.PkiFile(name);

    private string Kubeconfig(string name) => layout.ConfFile(name + ".kubeconfig");

    public IReadOnlyList<string> Etcd()
    {
        string own = $"{options.NodeName}={PeerUrl}";
        return
        [
            $"--name={options.NodeName}", $"--data-dir={layout.Etcd}",
            $"--listen-client-urls=https://{options.BindAddress}:{options.EtcdPort}", $"--advertise-client-urls={ClientUrl}",
            $"--listen-peer-urls=https://{options.BindAddress}:{options.EtcdPeerPort}", $"--initial-advertise-peer-urls={PeerUrl}",
            .. Members.Seed is { } others ? (string[])["--initial-cluster-state=existing", $"--initial-cluster={others},{own}"]
                : [$"--initial-cluster={own}"],
            $"--keep-voters={options.Voters}", $"--max-learners={LearnersMax}", $"--peer-addresses-file={layout.PeerAddressesFile}",
            $"--cert-file={Pki("etcd-server.crt")}", $"--key-file={Pki("etcd-server.key")}", "--client-cert-auth",
            $"--trusted-ca-file={Pki("etcd-ca.crt")}",
            $"--peer-cert-file={Pki("etcd-peer.crt")}", $"--peer-key-file={Pki("etcd-peer.key")}", "--peer-client-cert-auth",
            $"--peer-trusted-ca-file={Pki("etcd-ca.crt")}",
            $"--cipher-suites={string.Join(',', ServerTlsRules.Usual.Suites)}",
            // A lone member becomes leader after one heartbeat.
            .. options.Durable ? Array.Empty<string>() : ["--unsafe-no-fsync", "--heartbeat-interval=20", "--election-timeout=200"],
        ];
    }

    public IReadOnlyList<string> ApiServer() =>
    [
        $"--etcd-servers={string.Join(',', Members.Known.Prepend($"https://127.0.0.1:{options.EtcdPort}"))}", "--etcd-follow-members",
        // Only lists that are read page by page need old revisions. Upstream's five minutes would
        // hold the memory of deleted pods for up to ten.
        "--etcd-compaction-interval=1m",
        $"--etcd-cafile={Pki("etcd-ca.crt")}", $"--etcd-certfile={Pki("apiserver-etcd-client.crt")}",
        $"--etcd-keyfile={Pki("apiserver-etcd-client.key")}",
        $"--encryption-provider-config={Pki(ClusterPki.EncryptionFile)}",
        $"--audit-policy-file={ClusterAudit.PolicyFile(layout)}", $"--audit-log-path={ClusterAudit.LogFile(layout)}",
        .. options.Runs("history") ? (string[])[$"--history-socket={layout.HistorySocket}"] : [],
        "--audit-log-maxsize=100", "--audit-log-maxbackup=10", "--audit-log-maxage=30",
        $"--bind-address={(options.VirtualIp.Contains(':') && options.BindAddress == "0.0.0.0" ? "::" : options.BindAddress)}",
        $"--secure-port={options.SecurePort}", $"--advertise-address={nodeAddress}",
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
        // Nobody makes the accounts that it demands.
        .. options.ApiServerOnly ? (string[])["--disable-admission-plugins=ServiceAccount"] : [],
        $"--runtime-config={string.Join(',', options.RuntimeConfig)}",
        $"--admission-control-config-file={ClusterAdmission.SettingsFile(layout)}",
        $"--kubelet-client-certificate={Pki("apiserver-kubelet-client.crt")}",
        $"--kubelet-client-key={Pki("apiserver-kubelet-client.key")}",
        $"--kubelet-certificate-authority={Pki("ca.crt")}",
        "--kubelet-preferred-address-types=InternalIP,Hostname", // a node's name need not resolve
    ];

    // The last two lead the pods of a namespace to simulated nodes.
    private IEnumerable<string> Plugins() => options.AdmissionPlugins.Prepend("NodeRestriction")
        .Concat(options.SimulatedNodes + options.SimulatedNodesMax > 0 ? ["PodNodeSelector", "PodTolerationRestriction"] : []).Distinct();

    public IReadOnlyList<string> ControllerManager() =>
    [
        $"--kubeconfig={Kubeconfig("controller-manager")}", "--leader-elect=true", Identity, "--allocate-node-cidrs=true",
        $"--cluster-cidr={podNetwork}", $"--service-cluster-ip-range={options.ServiceCidr}",
        $"--root-ca-file={Pki("ca.crt")}", $"--service-account-private-key-file={Pki("sa.key")}",
        $"--cluster-signing-cert-file={Pki("ca.crt")}", $"--cluster-signing-key-file={Pki("ca.key")}",
        .. MetricsPort(10257),
        "--use-service-account-credentials=true",
        // For machines that join; kapell invite makes what they act on.
        "--controllers=*,bootstrap-signer-controller,token-cleaner-controller,kubelet-serving-approver",
    ];

    public IReadOnlyList<string> Scheduler() =>
        [$"--kubeconfig={Kubeconfig("scheduler")}", "--leader-elect=true", Identity, .. MetricsPort(10259)];

    private string[] MetricsPort(int port) => options.MetricsAddress.Length == 0 ? ["--secure-port=0"]
        : [$"--secure-port={port}", $"--bind-address={options.MetricsAddress}", $"--client-ca-file={Pki("ca.crt")}",
            $"--tls-cert-file={Pki("apiserver.crt")}", $"--tls-private-key-file={Pki("apiserver.key")}"];

    public IReadOnlyList<string> Story() =>
        [$"--kubeconfig={Kubeconfig("story")}", $"--history-dir={layout.History}", $"--socket={layout.HistorySocket}",
            $"--servers-file={layout.ApiServersFile}"];

    public IReadOnlyList<string> Kubelet(NodeSeat node) =>
    [
        $"--hostname-override={node.Name}", $"--node-ip={nodeAddress}", $"--container-runtime-endpoint=unix://{layout.ContainerdSocket}",
        .. node.Name == options.NodeName ? (string[])
            [$"--kubeconfig={Kubeconfig("kubelet")}", $"--root-dir={layout.Kubelet}", $"--pod-manifest-path={layout.Manifests}"] :
            [$"--kubeconfig={Kubeconfig("kubelet-" + node.Name)}", $"--root-dir={layout.Kubelet}-{node.Name}"],
        $"--address={options.BindAddress}", $"--port={node.Port}", $"--tls-cert-file={Pki("kubelet.crt")}",
        $"--tls-private-key-file={Pki("kubelet.key")}",
        $"--client-ca-file={Pki("ca.crt")}", $"--pod-max-pids={PodPidsMax}",
        .. options.SeccompDefault ? (string[])["--seccomp-default"] : [],
        "--cgroup-driver=cgroupfs", $"--cluster-dns={ClusterDns.Address(options.ServiceCidr)}", "--cluster-domain=cluster.local",

        // DiskPressure evicts no pods: on a workstation, other programs often fill the disk.
        "--evict-for=memory.available,pid.available", "--healthz-port=0",
        .. node.Flags,
    ];

    /// <summary>The port of this node's balancer of API servers; 0 without one.</summary>
    public int BalancerPort { get; init; }

    private string[] BalancerAddresses(bool isServer) => [isServer ? "" : $"127.0.0.1:{BalancerPort}", BalancerForPods];

    /// <summary>Where pods reach the balancer; empty before the node has a range for them.</summary>
    private string BalancerForPods => podRange.Length == 0 ? "" : $"{Cidr.Address(podRange, 1)}:{BalancerPort}";

    /// <param name="isServer">An API server runs on this machine, on the loopback's usual port.</param>
    public IReadOnlyList<string> ApiServerBalancer(bool isServer) =>
    [
        $"--servers-file={layout.ApiServersFile}", $"--certificate-authority={Pki("ca.crt")}",
        $"--listen={string.Join(',', BalancerAddresses(isServer).Where(static a => a.Length > 0))}",
        .. isServer ? (string[])[$"--prefer=127.0.0.1:{options.SecurePort}"] : [],
    ];

    public IReadOnlyList<string> Proxy() =>
    [
        $"--kubeconfig={Kubeconfig("proxy")}", $"--hostname-override={options.NodeName}", $"--cluster-cidr={podNetwork}",
        $"--service-cluster-ip-range={options.ServiceCidr}", $"--nft-table={layout.NftTable}", $"--pod-bridge-interface={layout.Bridge}",
        $"--pod-interface-name-prefix={ClusterLayout.BridgePrefix}",
        $"--network-policies={(options.Runs("network-policies") ? "true" : "false")}",
        "--healthz-bind-address=", // several clusters may share this machine
        $"--metrics-bind-address={(options.MetricsAddress.Length == 0 ? "" : $"{options.MetricsAddress}:10249")}",
        .. BalancerPort > 0 ? (string[])[$"--node-apiserver-address={BalancerForPods}"] : [],
        .. options.Runs("dns") ? (string[])[$"--node-dns-address={Cidr.Address(podRange, 1)}"] : [],
    ];

    public IReadOnlyList<string> Routes() =>
    [
        $"--kubeconfig={Kubeconfig("proxy")}", $"--hostname-override={options.NodeName}", $"--device={layout.Tunnel}",
        $"--bridge={layout.Bridge}",
        $"--cluster-cidr={podNetwork}", $"--vxlan-id={Cidr.Number(podNetwork)}", $"--nft-table={layout.RoutesTable}",
        $"--masquerade={(options.Offline ? "false" : "true")}",
    ];

    /// <summary>Each node has a server of its own, on its address in the pods' network.</summary>
    /// <param name="user">Whose kubeconfig it has.</param>
    public IReadOnlyList<string> Dns(string user) =>
        [$"--kubeconfig={Kubeconfig(user)}", $"--status-address={Cidr.Address(podRange, 1)}:9153", .. StandbyDns()];

    /// <summary>The server that takes over while this process is away.</summary>
    public IReadOnlyList<string> StandbyDns() =>
    [
        $"--bind-address={Cidr.Address(podRange, 1)}", "--cluster-domain=cluster.local", $"--state-file={layout.NamesFile}",
        "--permit-port-sharing",
        .. options.Offline ? Array.Empty<string>() : ["--resolv-conf=/etc/resolv.conf"],
    ];

    public IReadOnlyList<string> Ingress() =>
        [$"--kubeconfig={Kubeconfig("ingress")}", $"--node-ip={nodeAddress}", $"--bind-address={options.BindAddress}",
            "--beside-other-servers"];

    public IReadOnlyList<string> LoadBalancer() =>
        [$"--kubeconfig={Kubeconfig("loadbalancer")}", $"--node-ip={nodeAddress}", "--beside-other-servers"];

    public IReadOnlyList<string> VirtualIp() =>
        [$"--kubeconfig={Kubeconfig("loadbalancer")}", $"--address={options.VirtualIp}", $"--identity={options.NodeName}"];

    public IReadOnlyList<string> LocalPath(NodeSeat node) =>
        [$"--kubeconfig={Kubeconfig("local-path")}", $"--hostname-override={node.Name}", $"--volumes-dir={layout.Volumes}"];

    public IReadOnlyList<string> SimulatedNodes() =>
    [
        $"--kubeconfig={Kubeconfig("simulated-nodes")}", $"--nodes={options.SimulatedNodes}",
        .. options.SimulatedNodesMax > 0
            ? (string[])[$"--max-nodes={options.SimulatedNodesMax}", $"--provider-address={layout.MachinesAddress}"] : [],
    ];

    /// <summary>Nodes that cost nothing come and go faster than upstream's ten minutes: who tries them out wants to see it.</summary>
    public IReadOnlyList<string> Autoscaler() =>
    [
        $"--kubeconfig={Kubeconfig("cluster-autoscaler")}", $"--cloud-config={layout.ConfFile("machines.yaml")}", "--address=",
        "--leader-elect=false",
        "--scan-interval=5s", "--scale-down-unneeded-time=1m", "--scale-down-delay-after-add=1m", "--node-delete-delay-after-taint=1s",
    ];

    /// <summary>The pods' range of this node, as written into the CNI configuration.</summary>
    public string PodRange => podRange;

    /// <summary>Where other nodes reach this one.</summary>
    public string NodeAddress => nodeAddress;

    /// <summary>The same on a machine whose address has changed.</summary>
    public ComponentPlan At(string address) => new(options, layout, address, podNetwork, podRange) { BalancerPort = BalancerPort };

    /// <summary>The same with a balancer of API servers on this node.</summary>
    public ComponentPlan With(int balancerPort) => new(options, layout, nodeAddress, podNetwork, podRange) { BalancerPort = balancerPort };
}
