using System.Net;
using Kapell.Base;
using Kapell.Component.Settings;

namespace Kapell.Network.Proxy;

/// <summary>The command line of <c>kapell proxy</c>.</summary>
internal sealed class ProxyFlags
{
    private readonly FlagSet _flags = new("kapell proxy",
        "Forwards service addresses to their endpoints, with nftables rules on this node. Needs root.");
    private readonly FlagValue<string> _hostname;
    private readonly FlagValue<string> _mode;
    private readonly FlagValue<string> _cluster;
    private readonly FlagValue<string> _service;
    private readonly FlagValue<IReadOnlyList<string>> _nodePorts;
    private readonly FlagValue<bool> _masqueradeAll;
    private readonly FlagValue<bool> _cleanup;
    private readonly FlagValue<string> _table;
    private readonly FlagValue<string> _interface;
    private readonly FlagValue<string> _prefix;
    private readonly FlagValue<bool> _policies, _ingress;
    private readonly FlagValue<string> _cniNetwork, _cniRanges, _policyFile;
    private readonly FlagValue<string> _dns;
    private readonly FlagValue<string> _apiServer;
    private readonly FlagValue<string> _config;
    private readonly FlagValue<string> _health;
    private readonly FlagValue<string> _metrics;
    private readonly FlagValue<bool> _hardFail, _initOnly, _loopback;
    private readonly FlagValue<int> _markBit, _oomScore;

    public ProxyFlags()
    {
        _config = _flags.String("config", "", "A file with a KubeProxyConfiguration. Flags take precedence.");
        Written = new WrittenSettings(_flags);
        Connection = new ConnectionFlags(_flags, burst: 10);
        _hostname = _flags.String("hostname-override", "", "The node's name; empty for the machine's.");
        _mode = _flags.String("proxy-mode", "nftables", "Only nftables is served by this version.");
        _cluster = _flags.String("cluster-cidr", "", "The cluster's pod CIDRs, separated by commas.");
        _nodePorts = _flags.List("nodeport-addresses", [],
            "Ranges of the node's addresses on which node ports answer, or localhost, or all; empty for all.");
        _masqueradeAll = _flags.Bool("masquerade-all", false, "Masquerade (SNAT) every connection to a service.");
        _health = _flags.String("healthz-bind-address", "0.0.0.0:10256",
            "Where /healthz and /livez say whether the rules are in place; empty for none.");
        _metrics = _flags.String("metrics-bind-address", "127.0.0.1:10249", "Where /metrics and /proxyMode are; empty for none.");
        _cleanup = _flags.Bool("cleanup", false, "Remove all rules of the proxy and end.");
        _hardFail = _flags.Bool("bind-address-hard-fail", false, "Exit if the health or metrics address is in use.");
        _loopback = _flags.Bool("iptables-localhost-nodeports", true, "Node ports may answer on 127.0.0.0/8.");
        _markBit = _flags.Int("iptables-masquerade-bit", NftNames.UsualMarkBit, "The bit of the packet mark, 0 to 31, that asks for SNAT.");
        _oomScore = _flags.Int("oom-score-adj", 0, "The process's oom_score_adj, -1000 to 1000. Unless given, it stays as inherited.");
        _initOnly = _flags.Bool("init-only", false, "Set the sysctls of the --conntrack flags and end, for a privileged init container.");
        Conntrack = new ConntrackFlags(_flags);
        _flags.Group("This program's own");
        _service = _flags.String("service-cluster-ip-range", "",
            "The service CIDRs. Packets to addresses in them that match no service are rejected on the node.");
        _table = _flags.String("nft-table", "kapell-proxy", "Name of the tables that hold the rules.");
        _interface = _flags.String("pod-bridge-interface", "", "The bridge of this cluster's pods, where a machine has several clusters.");
        _prefix = _flags.String("pod-interface-name-prefix", "", "The name prefix of all clusters' pod bridges.");
        _policies = _flags.Bool("network-policies", false,
            "Also enforce network policies. Needs permission to read them, pods and namespaces.");
        _policyFile = _flags.String("network-policies-file", "", "A file that gets the policies' last rules, for nft -f after a reboot.");
        _cniNetwork = _flags.String("cni-network", "",
            "The name of the pods' CNI network. Policies then take the addresses of this node's pods from the CNI's cache.");
        _cniRanges = _flags.String("cni-network-cidr", "",
            "This node's CIDRs in --cni-network. While any policy exists, a new pod there sends nothing until its rules are in place.");
        _ingress = _flags.Bool("ingress-on-servers", false,
            "The API servers' nodes run kapell ingress, which network policies select as a pod of kube-system.");
        _dns = _flags.String("node-dns-address", "",
            "The address of this node's own DNS server. The service kube-dns leads there, unless its endpoints are pods.");
        _apiServer = _flags.String("node-apiserver-address", "",
            "ADDRESS:PORT of this node's apiserver-balancer. The service kubernetes leads there.");
        Common = new CommonFlags(_flags, isControlPlane: false);
        UnusedProxyFlags.Add(_flags);
        _flags.Examples.Add("kapell proxy --kubeconfig=/etc/kubernetes/proxy.conf --cluster-cidr=10.244.0.0/16 "
            + "--service-cluster-ip-range=10.96.0.0/12");
    }

    /// <summary>The suffix that turns the proxy's table name into that of the NetworkPolicy tables.</summary>
    public const string PolicySuffix = "-policies";

    public FlagSet Set => _flags;

    public CommonFlags Common { get; }

    public ConnectionFlags Connection { get; }

    public ConntrackFlags Conntrack { get; }

    public WrittenSettings Written { get; }

    public bool InitOnly => _initOnly.Value;

    public bool DemandsPorts => _hardFail.Value;

    /// <summary>The value of <c>--oom-score-adj</c>, or null if the flag was not given.</summary>
    public int? OomScore => !_flags.WasSet("oom-score-adj") ? null
        : _oomScore.Value is >= -1000 and <= 1000 ? _oomScore.Value : throw new FlagException("--oom-score-adj must be from -1000 to 1000");

    public bool Cleanup => _cleanup.Value;

    /// <summary>
    /// Parses the arguments and the config file. Returns false if only <see cref="CommonFlags.Answer"/> is to be printed.
    /// </summary>
    public bool Parse(IReadOnlyList<string> args)
    {
        _flags.ParseFlagsOnly(args);
        if (Common.Answer is not null)
        {
            return false;
        }

        if (_config.Value.Length > 0)
        {
            ProxySettingsFile.Format.Read(_config.Value, _flags);
        }

        if (_mode.Value is not ("" or "nftables"))
        {
            throw new FlagException($"--proxy-mode={_mode.Value}: only nftables is served by this version");
        }

        return Connection.Kubeconfig.Value.Length > 0 || Connection.NeedsNoKubeconfig || Cleanup || InitOnly || Written.IsWanted ? true
            : throw new FlagException("--kubeconfig is needed: the API server to work for");
    }

    public ProxyOptions Options() => new()
    {
        NodeName = (_hostname.Value.Length > 0 ? _hostname.Value : Environment.MachineName).ToLowerInvariant(), Table = _table.Value,
        ServiceRanges = Ranges("service-cluster-ip-range", _service.Value), ClusterRanges = Ranges("cluster-cidr", _cluster.Value),
        NodePortAddresses = NodePortRanges(_nodePorts.Value), PodInterface = _interface.Value,
        PodInterfacePrefix = _prefix.Value,
        NodeDnsAddress = _dns.Value.Length == 0 || IPAddress.TryParse(_dns.Value, out _) ? _dns.Value
            : throw new FlagException($"--node-dns-address: \"{_dns.Value}\" is not an address"),
        NodeApiServer = _apiServer.Value.Length == 0 ? null
            : IPEndPoint.TryParse(_apiServer.Value, out IPEndPoint? server) && server.Port > 0 ? server
            : throw new FlagException($"--node-apiserver-address: \"{_apiServer.Value}\" is not ADDRESS:PORT"),
        MasqueradeAll = _masqueradeAll.Value, PolicyTable = _policies.Value ? _table.Value + PolicySuffix : "",
        NodePortsOnLoopback = _loopback.Value, HasIngress = _ingress.Value,
        PolicyFile = _policyFile.Value, CniNetwork = _cniNetwork.Value, CniRanges = Ranges("cni-network-cidr", _cniRanges.Value),
        MarkBit = _markBit.Value is >= 0 and <= 31 ? _markBit.Value
            : throw new FlagException("--iptables-masquerade-bit must be from 0 to 31"),
    };

    /// <summary>The address of the health endpoint, or null if it is disabled.</summary>
    public IPEndPoint? HealthAddress => Address("healthz-bind-address", _health.Value, 10256);

    public IPEndPoint? MetricsAddress => Address("metrics-bind-address", _metrics.Value, 10249);

    private static IPEndPoint? Address(string flag, string text, int port) =>
        text.Length == 0 ? null
        : IPAddress.TryParse(text, out IPAddress? address) ? new IPEndPoint(address, port)
        : IPEndPoint.TryParse(text, out IPEndPoint? both) ? both
        : throw new FlagException($"--{flag}: \"{text}\" is not ADDRESS:PORT");

    /// <summary>Expands the keywords of --nodeport-addresses. An empty result means all local addresses.</summary>
    private static IPNetwork[] NodePortRanges(IReadOnlyList<string> entries)
    {
        IPNetwork[] ranges = Ranges("nodeport-addresses", string.Join(',', entries.Select(static e => e switch
        {
            "all" => "",
            "localhost" => "127.0.0.0/8,::1/128",
            "primary" => throw new FlagException(
                "--nodeport-addresses=primary is refused: the rules do not follow the Node's addresses; give the range of the nodes"),
            _ => e,
        })));
        return entries.Contains("all") ? [] : ranges;
    }

    private static IPNetwork[] Ranges(string flag, string text) =>
    [
        .. text.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries)
            .Select(r => IPNetwork.TryParse(r, out IPNetwork range) ? range
                : throw new FlagException($"--{flag}: \"{r}\" is not a range of addresses")),
    ];
}
