using Kapell.Base;
using Kapell.Etcd.Proxy.Forwarding;
using Kapell.Etcd.Server.Flags;
using Kapell.Transport.Tls;

namespace Kapell.Etcd.Server.Commands;

/// <summary>The flags of <c>etcd grpc-proxy start</c>.</summary>
/// <remarks>etcd: server/etcdmain/grpc_proxy.go</remarks>
internal sealed class GrpcProxyFlags
{
    private const string NoKeepAlive = "Accepted without effect: clients may ping as often as they like.";
    private readonly FlagSet _flags = new("etcd grpc-proxy start", "Serves etcd's API in front of a cluster, and merges equal watches.");
    private readonly FlagValue<string> _listen;
    private readonly FlagValue<string> _metrics;
    private readonly FlagValue<IReadOnlyList<string>> _endpoints;
    private readonly FlagValue<TimeSpan> _sync;
    private readonly FlagValue<TimeSpan> _keepAliveTime;
    private readonly KeepAliveFlags _keepAlive;
    private readonly FlagValue<TimeSpan> _keepAliveTimeout;
    private readonly FlagValue<bool> _idlePings;
    private readonly FlagValue<string> _domain;
    private readonly FlagValue<string> _service;
    private readonly FlagValue<bool> _insecureDiscovery;
    private readonly FlagValue<string> _dataDir;
    private readonly FlagValue<int> _sendMax;
    private readonly FlagValue<int> _receiveMax;
    private readonly FlagValue<string> _cert;
    private readonly FlagValue<string> _key;
    private readonly FlagValue<string> _ca;
    private readonly FlagValue<bool> _skipVerify;
    private readonly FlagValue<string> _ownCert;
    private readonly FlagValue<string> _ownKey;
    private readonly FlagValue<string> _ownCa;
    private readonly FlagValue<IReadOnlyList<string>> _ciphers;
    private readonly FlagValue<bool> _autoTls;
    private readonly FlagValue<string> _crl;
    private readonly FlagValue<int> _years;
    private readonly FlagValue<string> _tlsMin;
    private readonly FlagValue<string> _tlsMax;
    private readonly FlagValue<string> _advertise;
    private readonly FlagValue<string> _resolverPrefix;
    private readonly FlagValue<int> _resolverTtl;
    private readonly FlagValue<string> _namespace;
    private readonly FlagValue<string> _leasing;
    private readonly FlagValue<bool> _ordering;
    private readonly FlagValue<bool> _debug;
    private readonly FlagValue<long> _streams;

    public GrpcProxyFlags()
    {
        _listen = _flags.String("listen-addr", "127.0.0.1:23790", "Where to accept clients, as host:port.");
        _domain = _flags.String("discovery-srv", "", "Find the members in this domain's SRV records instead of --endpoints.");
        _service = _flags.String("discovery-srv-name", "", "With NAME, look up _etcd-client-ssl-NAME and _etcd-client-NAME.");
        _metrics = _flags.String("metrics-addr", "", "A further URL for the metrics and health pages.");
        _insecureDiscovery = _flags.Bool("insecure-discovery", false, "Use discovered members without checking their TLS.");
        _endpoints = _flags.List("endpoints", ["127.0.0.1:2379"], "The members to forward to, as host:port,...");
        _sync = _flags.Duration("endpoints-auto-sync-interval", TimeSpan.Zero,
            "How often to refresh --endpoints from the member list; 0 for never.");
        _keepAliveTime = _flags.Duration("dial-keepalive-time", TimeSpan.Zero,
            "Ping a member after this much silence; 0 for never.");
        _keepAliveTimeout = _flags.Duration("dial-keepalive-timeout", TimeSpan.FromSeconds(20),
            "Drop the connection to a member that leaves a ping unanswered this long.");
        _idlePings = _flags.Bool("permit-without-stream", false,
            "Also ping members while no call is open.");
        _advertise = _flags.String("advertise-client-url", "127.0.0.1:23790",
            "The address for clients that the proxy publishes below --resolver-prefix.");
        _resolverPrefix = _flags.String("resolver-prefix", "",
            "Key prefix below which the proxies of one group publish their addresses.");
        _resolverTtl = _flags.Int("resolver-ttl", 0, "Seconds that the published address outlives the proxy.");
        _namespace = _flags.String("namespace", "", "Confine clients to the keys with this prefix, which they do not see.");
        _flags.Bool("enable-pprof", false, "Accepted without effect: there is no Go runtime to profile.");
        _dataDir = _flags.String("data-dir", "default.proxy", "Where --auto-tls keeps its certificate and key.");
        _sendMax = _flags.Int("max-send-bytes", 1536 * 1024, "The largest request to forward to a member.");
        _receiveMax = _flags.Int("max-recv-bytes", int.MaxValue, "The largest response to take from a member.");
        _flags.Duration("grpc-keepalive-min-time", TimeSpan.FromSeconds(5), NoKeepAlive);
        _keepAlive = new KeepAliveFlags(_flags);
        _cert = _flags.String("cert", "", "Client certificate (PEM) to present to the members.");
        _key = _flags.String("key", "", "Private key (PEM) of --cert.");
        _ca = _flags.String("cacert", "", "PEM file of the CAs that the members' certificates must chain to.");
        _skipVerify = _flags.Bool("insecure-skip-tls-verify", false,
            "Trust any certificate of a member. Anybody on the network path can then pose as one.");
        _ownCert = _flags.String("cert-file", "", "Serving certificate (PEM) for clients.");
        _ownKey = _flags.String("key-file", "", "Private key (PEM) of --cert-file.");
        _ownCa = _flags.String("trusted-ca-file", "", "Demand of each client a certificate from a CA in this PEM file.");
        _ciphers = _flags.List("listen-cipher-suites", [], "Limit clients' TLS 1.2 to these cipher suites.");
        _autoTls = _flags.Bool("auto-tls", false, "Without --cert-file, serve clients with a self-signed certificate.");
        _crl = _flags.String("client-crl-file", "", "Refuse clients whose certificate this CRL revokes.");
        _years = _flags.Int("self-signed-cert-validity", 1, "Years until the certificate of --auto-tls expires.");
        _tlsMin = _flags.String("tls-min-version", "TLS1.2",
            "The oldest protocol to accept: TLS1.2 or TLS1.3.");
        _tlsMax = _flags.String("tls-max-version", "", "The newest protocol to accept: TLS1.2 or TLS1.3; empty for no limit.");
        _ordering = _flags.Bool("experimental-serializable-ordering", false,
            "Never answer a serializable read from an older revision than an earlier read.");
        _leasing = _flags.String("experimental-leasing-prefix", "",
            "Cache keys in the proxy for linearizable reads, and record their ownership below this prefix.");
        _flags.Bool("experimental-enable-grpc-logging", false, "Accepted without effect: calls are counted, see /proxy/metrics.");
        _debug = _flags.Bool("debug", false, "Also log debug messages.");
        _streams = _flags.Long("max-concurrent-streams", uint.MaxValue, "Limit of open calls on one HTTP/2 connection.");
    }

    public bool HelpWanted => _flags.HelpWanted;

    public string Help() => _flags.Help();

    /// <exception cref="FlagException">The command line is invalid; the message says why.</exception>
    public GrpcProxyOptions Parse(IReadOnlyList<string> args)
    {
        _flags.Parse(args);
        Check();
        TlsRules rules = TlsRules.Parse(_tlsMin.Value, _tlsMax.Value, _ciphers.Value);
        return new GrpcProxyOptions
        {
            ListenAddress = _listen.Value,
            MetricsUrl = _metrics.Value,
            Endpoints = _endpoints.Value,
            SyncInterval = _sync.Value,
            KeepAliveTime = _keepAliveTime.Value,
            KeepAliveTimeout = _keepAliveTimeout.Value,
            PingsWhenIdle = _idlePings.Value,
            Domain = _domain.Value,
            ServiceName = _service.Value,
            InsecureDiscovery = _insecureDiscovery.Value,
            DataDirectory = _dataDir.Value,
            SendBytesMax = _sendMax.Value,
            ReceiveBytesMax = _receiveMax.Value,
            Upstream = new UpstreamTls(_cert.Value, _key.Value, _ca.Value, _skipVerify.Value),
            Tls = new ServerTls(_ownCert.Value, _ownKey.Value, false, _ownCa.Value) { CrlFile = _crl.Value, Rules = rules },
            AutoTls = _autoTls.Value && _ownCert.Value.Length == 0,
            SelfSignedYears = _years.Value,
            AdvertiseUrl = _advertise.Value,
            ResolverPrefix = _resolverPrefix.Value,
            ResolverTtl = _resolverTtl.Value,
            Namespace = _namespace.Value,
            OrdersReads = _ordering.Value,
            LeasingPrefix = _leasing.Value,
            Debug = _debug.Value,
            ConcurrentStreamsMax = (int)Math.Clamp(_streams.Value, 1, int.MaxValue),
            KeepAlive = _keepAlive.Policy,
        };
    }

    private void Check()
    {
        string? wrong = _flags.HelpWanted ? null
            : _flags.Arguments is not ["start"] ? "the subcommand is start"
            : _resolverPrefix.Value.Length > 0 && _resolverTtl.Value < 1 ? $"invalid resolver-ttl {_resolverTtl.Value}"
            : _resolverPrefix.Value.Length == 0 && _resolverTtl.Value > 0 ? "invalid resolver-prefix \"\""
            : _resolverPrefix.Value.Length > 0 && _advertise.Value.Length == 0 ? "invalid advertise-client-url \"\""
            : _autoTls.Value && _years.Value < 1 ? "selfSignedCertValidity is invalid,it should be greater than 0"
            : null;
        if (wrong is not null)
        {
            throw new FlagException(wrong);
        }
    }
}
