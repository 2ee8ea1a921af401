using System.Globalization;
using System.Net;
using Kapell.Base;
using Kapell.Cli.Settings;
using Kapell.Cluster;
using Kapell.Cluster.Settings;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Network.Ingress;
using Kapell.Node.Images;
using Kapell.Node.Runtime;
using Kapell.Traffic.Annotations;
using Kapell.Traffic.Ingress;

namespace Kapell.Cli.Up;

/// <summary>Declares and checks the flags of <c>kapell up</c>.</summary>
internal sealed class UpFlags
{
    private const int SimulatedNodesMax = 20_000;

    /// <summary>Three heartbeats of a kubelet, so that one lost heartbeat evicts nothing.</summary>
    private static readonly TimeSpan FailoverMin = TimeSpan.FromSeconds(30);
    private const string Everyday = """
        Everyday flags:
            --name NAME       a cluster of its own for development, in the background
            --workers N       with --name: further nodes on this machine
            --port 8080:80    with --name: forward a port of localhost to the node
            --registry        accept pushes of images on localhost
            --apply FOLDER    apply these manifests, and again when they change
            --config FILE     take the settings from a file, which may be kind's
            --data-dir DIR    the folder of a cluster without a name
            --detach          run in the background
            --tls-san NAME    another name or address for the API server's certificate
            --dry-run         print how the cluster would start, and why
        """;

    private readonly FlagValue<bool> _consul, _noNode, _hosting;
    private readonly FlagValue<string> _cluster, _service, _disable, _virtualIp, _simulated, _apply, _hostingImage, _hostingDomain;
    private readonly FlagValue<string> _kubeconfigMode, _kubeconfigGroup;
    private readonly FlagValue<int> _voters, _etcd, _peer, _secure, _hostingPort;
    private readonly FlagValue<bool> _backupVolumes, _seccomp, _accessLog;
    private readonly FlagValue<TimeSpan> _failover;
    private readonly BackupFlags _backups;
    private readonly IngressFlags _ingress;
    private readonly FlagValue<IReadOnlyList<string>> _plugins, _runtime, _names, _classes, _proxies;

    public UpFlags()
    {
        FlagSet flags = new("kapell up",
            "Brings up a whole cluster on this machine: store, API server, scheduler, controllers and one node. The node runs real "
                + "containers where it can, which needs Linux, and simulates them elsewhere.\n"
                + "Run again after a stop or a crash, everything is still there. The flags of a start that succeeds are saved for later "
                + "ones. kapell config shows what is in force.\n\n" + Everyday);
        All = new SettingFlags(flags);
        Kind = flags.Choice("node", NodeChoice.Auto, [NodeChoice.Auto, NodeChoice.Real, NodeChoice.Simulated],
            "real, simulated, or auto: simulated where containers cannot run, unless the data folder has had a real node."
                + " Without root, a simulated node stays so until this says real.");
        DryRun = flags.Bool("dry-run", false, "Print the kind of node, the privilege and the processes of this start; change nothing.");
        _noNode = flags.Bool("no-node", false, "Run only the control plane, which needs no root. Machines that join get a tunnel to it.");
        Node = new NodeFlags(All, "The cluster's data folder; the kubeconfig is DIR/kubeconfig, the process id DIR/kapell.pid.");
        Development = new DevelopmentFlags(All);
        flags.Group("Cluster");
        _cluster = flags.String("cluster-cidr", "",
            "The CIDR for pods; empty takes 10.244.0.0/16, or the next that no other cluster of this machine has, and keeps it. An IPv6 "
                + "range makes an IPv6-only cluster, and a pair such as 10.244.0.0/16,fd00:10:244::/56 a dual-stack one, whose first "
                + "family is primary.");
        _service = flags.String("service-cidr", "",
            "The CIDR for services; empty takes 10.96.0.0/12, or the next range that this machine does not use, and keeps it. It has "
                + "the IP families of --cluster-cidr; for IPv6 empty takes fd00:10:96::/112.");
        _names = flags.List("tls-san", [], "More DNS names and addresses for the API server's certificate.");
        _consul = flags.Bool("consul", false,
            "Run a Consul server on 127.0.0.1:8500 whose catalog has the cluster's Services; this machine's pods resolve *.consul.");
        _hosting = flags.Bool("hosting", false, "Run the clusters that kapell cluster create asks for, as pods. All servers share it.");
        _hostingImage = flags.String("hosting-image", NodeImage.Reference,
            "With --hosting: the image of kapell images build --node.");
        _hostingDomain = flags.String("hosting-domain", "",
            "With --hosting: a DNS domain whose wildcard record leads to the servers. Each cluster gets NAME.NAMESPACE.DOMAIN.");
        _apply = flags.String("apply", "", "A folder of manifests, applied at the start and whenever a file changes. Nothing is deleted.");
        _disable = flags.String("disable", "",
            "Components to disable, such as to run your own, separated by commas: " + string.Join(", ", ClusterOptions.Parts)
                + ". cni also disables routes and network-policies.");
        _voters = flags.Int("voters", 3,
            "The number of voting members of the store, 3 or 5. Further servers are learners, and one is promoted when a voter is lost.");
        _failover = flags.Duration("failover-after", TimeSpan.Zero,
            "How long after a machine's death its pods are replaced, at least 30s; 0 is upstream's six minutes.");
        _virtualIp = flags.String("virtual-ip", "",
            "With several servers: an unused IPv4 or IPv6 address in their network. One healthy server holds it, for "
                + "kubectl on other machines. Each server needs the flag.");
        _simulated = flags.String("simulated-nodes", "0",
            "The number of simulated nodes to add. The pods of namespace \"simulated\" are scheduled to them, and run no containers. " +
                "MIN:MAX starts an autoscaler that scales the nodes with the pods.");
        flags.Group("Backups");
        _backupVolumes = flags.Bool("backup-volumes", false,
            "Include all nodes' local-path volumes in the periodic backups. They share a restic repository.");
        _backups = new BackupFlags(flags);
        flags.Group("Ingress");
        _classes = flags.List("ingress-class", [], IngressClasses.Help, IngressClasses.FaultOf);
        _proxies = flags.List("ingress-trusted-proxies", [], TrustedProxies.Help, TrustedProxies.FaultOf);
        _ingress = new IngressFlags(flags, "ingress-", usualMetricsAddress: "127.0.0.1:10266");
        _accessLog = flags.Bool("ingress-access-log", false, "Write a line of JSON for each request to DIR/log/access.log.");
        flags.Group("Guards");
        _plugins = flags.List("enable-admission-plugins", [],
            "Admission plugins to enable in addition to the default ones: AlwaysPullImages, DenyServiceExternalIPs, EventRateLimit, " +
                "PodNodeSelector, PodTolerationRestriction. Their settings are in DIR/conf/admission.yaml.");
        _runtime = flags.List("runtime-config", [],
            "APIs to switch on or off, such as storagemigration.k8s.io/v1beta1=true, autoscaling/v1=false, api/beta=true. Beta APIs are "
                + "off by default.");
        _seccomp = flags.Bool("seccomp-default", false, "Containers without a seccomp profile get containerd's default profile.");
        _kubeconfigMode = flags.String("kubeconfig-mode", "",
            "The mode of DIR/kubeconfig, whose readers administer the cluster. Default: 600, or 640 with --kubeconfig-group.");
        _kubeconfigGroup = flags.String("kubeconfig-group", "", "The group of DIR/kubeconfig, by name or number.");
        Node.AddComponents(ComponentFlag.Parts);
        flags.Group("Ports");
        _etcd = flags.Int("etcd-port", 2379, "The store's client port.");
        _peer = flags.Int("etcd-peer-port", 2380, "The store's peer port.");
        _secure = flags.Int("secure-port", 6443, "The API server's port.");
        _hostingPort = flags.Int("hosting-port", HostingSettings.Port, "With --hosting: the one port of all hosted clusters.");
        Node.AddPorts(flags);
        Node.AddLogs(flags);
        flags.Examples.Add("kapell up                         # then: export KUBECONFIG=/var/lib/kapell/kubeconfig; kubectl get nodes");
        flags.Examples.Add("kapell up --name dev --registry --workers 2");
        flags.Examples.Add("kapell up --offline --detach --data-dir /tmp/one");
        flags.Examples.Add("kapell up --tls-san k8s.example.org --kubelet-arg maxPods=250");
    }

    public SettingFlags All { get; }

    public NodeFlags Node { get; }

    public DevelopmentFlags Development { get; }

    public FlagValue<bool> DryRun { get; }

    /// <summary>The value of <c>--node</c>.</summary>
    public FlagValue<string> Kind { get; }

    /// <exception cref="FlagException">A flag's value is invalid.</exception>
    public ClusterOptions Read()
    {
        string[] disabled = _disable.Value.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries);
        if (disabled.FirstOrDefault(d => !ClusterOptions.Parts.Contains(d)) is { } unknown)
        {
            string advice = K3sKeys.Parts.TryGetValue(unknown, out string? ours)
                ? $"that part of k3s is called {ours} here" : $"it is one of {string.Join(", ", ClusterOptions.Parts)}";
            throw new FlagException($"--disable: there is no part \"{unknown}\"; {advice}");
        }

        if (_voters.Value is not (3 or 5))
        {
            throw new FlagException($"--voters={_voters.Value}: must be 3 or 5; with fewer than three servers one votes");
        }

        if (_failover.Value != TimeSpan.Zero && _failover.Value < FailoverMin)
        {
            throw new FlagException($"--failover-after must be at least {GoDuration.Format(FailoverMin)}: a node reports every 10 s");
        }

        IPAddress? ip = null;
        if (_virtualIp.Value.Length > 0 && !IPAddress.TryParse(_virtualIp.Value, out ip))
        {
            throw new FlagException($"--virtual-ip=\"{_virtualIp.Value}\": must be an IP address");
        }

        string[] names = [.. _names.Value.Select(static n => IPAddress.TryParse(n, out IPAddress? a) ? $"{a}" : n.ToLowerInvariant())];
        NodeFlags.CheckEach("tls-san", names, static n => IPAddress.TryParse(n, out _) || Names.IsDns1123Subdomain(n).Count == 0
            || Names.IsWildcardDns1123Subdomain(n).Count == 0 ? null : "must be a DNS name or an IP address, without a port");
        NodeFlags.CheckEach("cluster-cidr", [_cluster.Value], IpFamilies.FaultOfPodRanges);
        NodeFlags.CheckEach("service-cidr", [_service.Value], IpFamilies.FaultOfServiceRanges);
        (int nodes, int nodesMax) = Range(_simulated.Value);
        ClusterOptions node = Node.Read();
        if (_noNode.Value && ((string[])["node", "node-label", "node-taint", "kubelet-arg", "proxy-arg", "consul", "virtual-ip", "hosting"])
            .FirstOrDefault(name => !All.Set.HasDefault(name)) is { } ofNode)
        {
            throw new FlagException($"--{ofNode} needs a node, which --no-node leaves out");
        }

        if (node.IsBoundByUser && ip is not null)
        {
            throw new FlagException("--virtual-ip needs an API server on all addresses; remove --bind-address");
        }

        if (_hosting.Value)
        {
            _ = HostingCommand.Read($"localhost:{_hostingPort.Value}", _hostingImage.Value, _hostingDomain.Value);
        }

        return node with
        {
            HasNoNode = _noNode.Value,
            HostingImage = _hosting.Value ? _hostingImage.Value : "",
            HostingDomain = _hostingDomain.Value,
            HostingPort = _hostingPort.Value,
            VirtualIp = ip?.ToString() ?? "",
            BackupVolumes = _backupVolumes.Value,
            Backup = _backups.Read(node.NodeName),
            OpenBucket = BackupSource.OpenBucket,
            RegistryPort = Development.RegistryPort,
            Voters = _voters.Value,
            FailoverAfter = _failover.Value == TimeSpan.Zero ? null : _failover.Value,
            EtcdPort = _etcd.Value,
            EtcdPeerPort = _peer.Value,
            SecurePort = _secure.Value,
            ClusterCidr = IpFamilies.Canonical(_cluster.Value),
            ServiceCidr = IpFamilies.Canonical(_service.Value),
            TlsNames = names,
            KubeconfigAccess = KubeconfigAccess.Parse(_kubeconfigMode.Value, _kubeconfigGroup.Value),
            IngressClasses = _classes.Value,
            TrustedProxies = _proxies.Value,
            IngressAddresses = _ingress.Addresses,
            IngressPublished = _ingress.Published,
            IngressMetricsAddress = _ingress.ReadMetricsAddress(),
            IngressMemoryBytes = _ingress.ReadMemoryBytes(),
            IngressAccessLog = _accessLog.Value,
            ApplyFolder = _apply.Value,
            Consul = _consul.Value && disabled.Contains("dns")
                ? throw new FlagException("--consul needs the DNS server, which --disable names") : _consul.Value,
            Disabled = disabled.Contains("cni") ? [.. disabled.Union(["routes", "network-policies"])] : disabled,
            AdmissionPlugins = _plugins.Value,
            RuntimeConfig = _runtime.Value,
            SeccompDefault = _seccomp.Value,
            SimulatedNodes = nodes,
            SimulatedNodesMax = nodesMax,
        };
    }

    /// <returns>The numbers of <c>MIN:MAX</c>; the maximum is 0 if only one number is given.</returns>
    private static (int Min, int Max) Range(string text)
    {
        int[] numbers = [.. text.Split(':')
            .Select(static n => int.TryParse(n, NumberStyles.None, CultureInfo.InvariantCulture, out int number) ? number : -1)];
        return numbers.Length <= 2 && Array.TrueForAll(numbers, static n => n is >= 0 and <= SimulatedNodesMax)
            && (numbers.Length == 1 || (numbers[1] > 0 && numbers[0] <= numbers[1]))
            ? (numbers[0], numbers.ElementAtOrDefault(1))
            : throw new FlagException($"--simulated-nodes={text}: must be a number from 0 to {SimulatedNodesMax}, or two such as 1:50");
    }
}
