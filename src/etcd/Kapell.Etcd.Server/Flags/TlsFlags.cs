using Kapell.Base;
using Kapell.Transport.Tls;

namespace Kapell.Etcd.Server.Flags;

/// <summary>The TLS flags of the client and peer ports: certificates, trusted CAs and allowed names.</summary>
internal sealed class TlsFlags
{
    private readonly FlagValue<string> _certFile;
    private readonly FlagValue<string> _keyFile;
    private readonly FlagValue<bool> _clientCertAuth;
    private readonly FlagValue<string> _trustedCa;
    private readonly FlagValue<string> _peerCertFile;
    private readonly FlagValue<string> _peerKeyFile;
    private readonly FlagValue<bool> _peerClientCertAuth;
    private readonly FlagValue<string> _peerTrustedCa;
    private readonly FlagValue<bool> _autoTls;
    private readonly FlagValue<bool> _peerAutoTls;
    private readonly FlagValue<ulong> _selfSignedYears;
    private readonly FlagValue<string> _clientCrl;
    private readonly FlagValue<string> _peerCrl;
    private readonly FlagValue<IReadOnlyList<string>> _ciphers;
    private readonly FlagValue<string> _tlsMin;
    private readonly FlagValue<string> _tlsMax;
    private readonly FlagValue<string> _peerClientCert;
    private readonly FlagValue<string> _peerClientKey;
    private readonly FlagValue<IReadOnlyList<string>> _allowedNames;
    private readonly FlagValue<IReadOnlyList<string>> _allowedHost;
    private readonly FlagValue<IReadOnlyList<string>> _peerAllowedNames;
    private readonly FlagValue<IReadOnlyList<string>> _peerAllowedHost;
    private readonly FlagValue<bool> _skipAddresses;

    public TlsFlags(FlagSet flags)
    {
        _certFile = flags.String("cert-file", "", "Path to the client server TLS cert file.");
        _keyFile = flags.String("key-file", "", "Path to the client server TLS key file.");
        _clientCertAuth = flags.Bool("client-cert-auth", false, "Enable client cert authentication.");
        _trustedCa = flags.String("trusted-ca-file", "", "Path to the client server TLS trusted CA cert file.");
        _peerCertFile = flags.String("peer-cert-file", "", "Path to the peer server TLS cert file.");
        _peerKeyFile = flags.String("peer-key-file", "", "Path to the peer server TLS key file.");
        _peerClientCertAuth = flags.Bool("peer-client-cert-auth", false, "Enable peer client cert authentication.");
        _peerTrustedCa = flags.String("peer-trusted-ca-file", "", "Path to the peer server TLS trusted CA file.");
        _autoTls = flags.Bool("auto-tls", false, "Client TLS using generated certificates.");
        _peerAutoTls = flags.Bool("peer-auto-tls", false,
            "Peer TLS using self-generated certificates if --peer-key-file and --peer-cert-file are not provided.");
        _selfSignedYears = flags.Unsigned("self-signed-cert-validity", 1,
            "The validity period in years of certificates that are generated.");
        _clientCrl = flags.String("client-crl-file", "", "Path to the client certificate revocation list file.");
        _peerCrl = flags.String("peer-crl-file", "", "Path to the peer certificate revocation list file.");
        _ciphers = flags.List("cipher-suites", [], "Comma-separated list of supported TLS cipher suites between client/server and peers.");
        _tlsMin = flags.String("tls-min-version", "TLS1.2", "Minimum TLS version supported by etcd. Possible values: TLS1.2, TLS1.3.");
        _tlsMax = flags.String("tls-max-version", "", "Maximum TLS version supported by etcd. Possible values: TLS1.2, TLS1.3.");
        _peerClientCert = flags.String("peer-client-cert-file", "",
            "Path to an explicit peer client TLS cert file otherwise peer cert file will be used.");
        _peerClientKey = flags.String("peer-client-key-file", "",
            "Path to an explicit peer client TLS key file otherwise peer key file will be used.");
        _allowedNames = flags.List("client-cert-allowed-cn", [],
            "Required CN for client certs connecting to the client endpoint (etcd: in the configuration file alone).");
        _allowedHost = flags.List("client-cert-allowed-hostname", [], "Allowed SAN hostname for client cert authentication.");
        _peerAllowedNames = flags.List("peer-cert-allowed-cn", [], "Required CN for client certs connecting to the peer endpoint.");
        _peerAllowedHost = flags.List("peer-cert-allowed-hostname", [], "Allowed TLS hostname for inter peer authentication.");
        _skipAddresses = flags.Bool("peer-skip-client-san-verification", false,
            "Skip verification of SAN field in client certificate for peer connections: of the address that a peer calls from.");
        flags.Alias("experimental-peer-skip-client-san-verification", "peer-skip-client-san-verification");
    }

    public bool ClientsMustShowCertificates => _clientCertAuth.Value;

    /// <summary>Whether clients can be served with TLS.</summary>
    public bool ServesClients => _autoTls.Value || (_certFile.Value.Length > 0 && _keyFile.Value.Length > 0);

    public bool MakesClientCertificate => _autoTls.Value && _certFile.Value.Length == 0;

    public bool MakesPeerCertificate => _peerAutoTls.Value && _peerCertFile.Value.Length == 0;

    /// <exception cref="FlagException">A TLS version or cipher suite is unknown, or the values contradict each other.</exception>
    public (ServerTls Clients, ServerTls Peers) Settings()
    {
        TlsRules rules = TlsRules.Parse(_tlsMin.Value, _tlsMax.Value, _ciphers.Value);
        ServerTls clients = new(_certFile.Value, _keyFile.Value, _clientCertAuth.Value, _trustedCa.Value)
        {
            CrlFile = _clientCrl.Value, Rules = rules, AllowedCommonNames = _allowedNames.Value, AllowedHostNames = _allowedHost.Value,
        };
        ServerTls peers = new(_peerCertFile.Value, _peerKeyFile.Value, _peerClientCertAuth.Value, _peerTrustedCa.Value)
        {
            CrlFile = _peerCrl.Value,
            Rules = rules,
            ClientCertFile = _peerClientCert.Value,
            ClientKeyFile = _peerClientKey.Value,
            AllowedCommonNames = _peerAllowedNames.Value,
            AllowedHostNames = _peerAllowedHost.Value,
            ChecksCallerAddress = !_skipAddresses.Value,
        };
        return (clients, peers);
    }

    /// <summary>Returns the validity in years of self-signed certificates.</summary>
    /// <remarks>etcd: client/pkg/transport/listener.go SelfCert; server/embed/config.go configFromFile</remarks>
    /// <exception cref="FlagException">A certificate must be generated, but the validity flag is zero.</exception>
    public int SelfSignedYears(bool fromFile) =>
        _selfSignedYears.Value > 0 ? (int)Math.Min(_selfSignedYears.Value, int.MaxValue)
        : (MakesClientCertificate || MakesPeerCertificate) && !fromFile
        ? throw new FlagException("selfSignedCertValidity is invalid,it should be greater than 0")
        : 1;
}
