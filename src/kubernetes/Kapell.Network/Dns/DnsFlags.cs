using System.Net;
using Kapell.Base;
using Kapell.Component.Logging;
using Kapell.Component.Settings;

namespace Kapell.Network.Dns;

/// <summary>The command line of <c>kapell dns</c>.</summary>
internal sealed class DnsFlags
{
    private const int DnsPort = 53;
    private readonly FlagSet _flags = new("kapell dns",
        "Serves DNS for a cluster's services and pods, and forwards other queries to upstream servers.");
    private readonly FlagValue<string> _kubeconfig;
    private readonly FlagValue<string> _address;
    private readonly FlagValue<int> _port;
    private readonly FlagValue<string> _domain;
    private readonly FlagValue<string> _resolvConf;
    private readonly FlagValue<string> _upstream;
    private readonly FlagValue<string> _stubs;
    private readonly FlagValue<string> _status;
    private readonly FlagValue<string> _state;
    private readonly FlagValue<bool> _shares, _waits, _custom;
    private readonly FlagValue<string> _corefile;

    public DnsFlags()
    {
        _kubeconfig = _flags.String("kubeconfig", "",
            "Path of the kubeconfig for the API server. Without it names are answered from --state-file only.");
        _address = _flags.String("bind-address", "0.0.0.0", "The address that is listened on.");
        _port = _flags.Int("port", DnsPort, "The port, for UDP and TCP.");
        _domain = _flags.String("cluster-domain", "cluster.local", "The domain of the cluster's names.");
        _upstream = _flags.String("upstream", "", "Upstream DNS servers, separated by commas; empty refuses outside names.");
        _resolvConf = _flags.String("resolv-conf", "", "A resolv.conf with further upstream DNS servers.");
        _stubs = _flags.String("stub-domains", "", "Domains with servers of their own: example.org=192.0.2.1,corp=192.0.2.2:5353");
        _status = _flags.String("status-address", "",
            "Where /health, /ready and /metrics are served, such as 127.0.0.1:9153; empty disables them.");
        _state = _flags.String("state-file", "", "File for the last known records, served while the API server is unreachable.");
        _shares = _flags.Bool("permit-port-sharing", false,
            "Let another server listen on the same address (SO_REUSEPORT), such as the one that takes over.");
        _waits = _flags.Bool("wait-for-port", false, "While another program has the port, try again instead of exiting.");
        _custom = _flags.Bool("coredns-custom", false, "Serve the records and zones of the ConfigMap kube-system/coredns-custom.");
        _corefile = _flags.String("conf", "",
            "A Corefile, instead of the flags for address, domain, servers and status. In a pod no --kubeconfig is needed with it.");
        Logging = new LoggingFlags(_flags);
        _flags.Examples.Add("kapell dns --kubeconfig=/etc/kubernetes/dns.conf --resolv-conf=/etc/resolv.conf");
    }

    public string Kubeconfig => _kubeconfig.Value;

    /// <summary>True if the server replaces CoreDNS in its pod and has no kubeconfig.</summary>
    public bool UsesServiceAccount => Kubeconfig.Length == 0 && _corefile.Value.Length > 0 && InCluster.IsAvailable;

    public LoggingFlags Logging { get; }

    /// <summary>Sentences for the log about settings without effect. <see cref="Options"/> adds those of the Corefile.</summary>
    public List<string> Notices { get; } = [];

    public string Help() => _flags.Help();

    /// <summary>Parses the arguments. Returns false if only the help was requested.</summary>
    public bool Parse(IReadOnlyList<string> args)
    {
        _flags.ParseFlagsOnly(args);
        Notices.AddRange(_flags.Notices);
        return !_flags.HelpWanted && (_kubeconfig.Value.Length + _state.Value.Length > 0 || UsesServiceAccount ? true
            : throw new FlagException(
                "--kubeconfig is needed: the API server to work for; or --state-file, with names that another server kept"));
    }

    public DnsOptions Options()
    {
        if (_corefile.Value.Length > 0)
        {
            return FromCorefile();
        }

        IPAddress address = IPAddress.TryParse(_address.Value, out IPAddress? given) ? given
            : throw new FlagException($"--bind-address: \"{_address.Value}\" is not an address");
        bool IsOther(IPEndPoint server) => !server.Address.Equals(address) || server.Port != _port.Value; // or a query would loop
        IReadOnlyList<IPEndPoint> ReadResolvConf()
        {
            try
            {
                return _resolvConf.Value.Length == 0 ? [] : [.. ServersIn(_resolvConf.Value).Where(IsOther)];
            }
            catch (Exception e) when (e is FileNotFoundException or DirectoryNotFoundException)
            {
                return []; // a machine without a network
            }
        }

        _ = ReadResolvConf(); // an unreadable file stops the start
        return new DnsOptions
        {
            Address = new IPEndPoint(address, _port.Value), Domain = _domain.Value, StubDomains = Stubs(_stubs.Value),
            Upstream = [.. Servers("upstream", _upstream.Value).Where(IsOther)], ReadMoreUpstream = ReadResolvConf,
            StateFile = _state.Value, SharesPort = _shares.Value, ReadsCustom = _custom.Value, WaitsForPort = _waits.Value,
            Status = _status.Value.Length == 0 ? [] : Servers("status-address", _status.Value) is [IPEndPoint one] ? [one]
                : throw new FlagException("--status-address: one address is expected"),
        };
    }

    private DnsOptions FromCorefile()
    {
        string[] replaced = ["bind-address", "port", "cluster-domain", "upstream", "resolv-conf", "stub-domains", "status-address"];
        if (Array.Find(replaced, _flags.WasSet) is { } flag)
        {
            throw new FlagException($"--{flag} cannot be combined with --conf; write the setting into the Corefile");
        }

        Corefile file = new(_corefile.Value, ServersIn);
        DnsOptions options = file.Parse(File.ReadAllText(_corefile.Value));
        Notices.AddRange(file.Notices);
        return options.Upstream.FirstOrDefault(u => IPAddress.IsLoopback(u.Address) && u.Port == options.Address.Port) is { } self
            ? throw new FlagException($"--conf {_corefile.Value}: forward leads to {self}, which is this server; name the real upstream "
                + "servers there, or in the kubelet's resolvConf")
            : options with
            {
                StateFile = _state.Value, SharesPort = _shares.Value, ReadsCustom = _custom.Value, WaitsForPort = _waits.Value,
            };
    }

    private static IEnumerable<IPEndPoint> ServersIn(string resolvConf) =>
        File.ReadLines(resolvConf).Select(l => l.Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries))
            .Where(w => w is ["nameserver", ..] && w.Length > 1 && IPAddress.TryParse(w[1].Split('%')[0], out _))
            .Select(w => new IPEndPoint(IPAddress.Parse(w[1].Split('%')[0]), DnsPort));

    private static Dictionary<string, IReadOnlyList<IPEndPoint>> Stubs(string text)
    {
        Dictionary<string, IReadOnlyList<IPEndPoint>> stubs = new(StringComparer.Ordinal);
        foreach (string pair in text.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries))
        {
            string[] parts = pair.Split('=', 2);
            string domain = parts[0].Trim('.').ToLowerInvariant();
            IPEndPoint[] servers = parts.Length == 2 && domain.Length > 0 ? Servers("stub-domains", parts[1])
                : throw new FlagException($"--stub-domains: \"{pair}\" is not domain=server");
            stubs[domain] = [.. stubs.GetValueOrDefault(domain, []), .. servers];
        }

        return stubs;
    }

    private static IPEndPoint[] Servers(string flag, string text) =>
    [
        .. text.Split(',', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries).Select(s =>
            IPEndPoint.TryParse(s, out IPEndPoint? server) ? new IPEndPoint(server.Address, server.Port == 0 ? DnsPort : server.Port)
                : throw new FlagException($"--{flag}: \"{s}\" is not an address")),
    ];
}
