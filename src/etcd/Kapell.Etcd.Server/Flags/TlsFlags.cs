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
        _certFile = flags.String("cert-file", "", "Serving certificate (PEM) for clients.");
        _keyFile = flags.String("key-file", "", "Private key (PEM) of --cert-file.");
        _clientCertAuth = flags.Bool("client-cert-auth", false, "Demand a certificate of each client. Needs --trusted-ca-file.");
        _trustedCa = flags.String("trusted-ca-file", "", "Demand of each client a certificate from a CA in this PEM file.");
        _peerCertFile = flags.String("peer-cert-file", "", "Certificate (PEM) to present to other members.");
        _peerKeyFile = flags.String("peer-key-file", "", "Private key (PEM) of --peer-cert-file.");
        _peerClientCertAuth = flags.Bool("peer-client-cert-auth", false, "Demand a certificate of each calling member.");
        _peerTrustedCa = flags.String("peer-trusted-ca-file", "", "PEM file of the CAs that other members' certificates must chain to.");
        _autoTls = flags.Bool("auto-tls", false, "Without --cert-file, serve clients with a self-signed certificate.");
        _peerAutoTls = flags.Bool("peer-auto-tls", false,
            "Without --peer-cert-file, encrypt the traffic between members with a self-signed certificate.");
        _selfSignedYears = flags.Unsigned("self-signed-cert-validity", 1,
            "Years until the certificates of --auto-tls and --peer-auto-tls expire.");
        _clientCrl = flags.String("client-crl-file", "", "Refuse clients whose certificate this CRL revokes.");
        _peerCrl = flags.String("peer-crl-file", "", "Refuse members whose certificate this CRL revokes.");
        _ciphers = flags.List("cipher-suites", [], "Limit TLS 1.2 to these cipher suites, for clients and members.");
        _tlsMin = flags.String("tls-min-version", "TLS1.2", "The oldest protocol to accept: TLS1.2 or TLS1.3.");
        _tlsMax = flags.String("tls-max-version", "", "The newest protocol to accept: TLS1.2 or TLS1.3; empty for no limit.");
        _peerClientCert = flags.String("peer-client-cert-file", "",
            "Certificate (PEM) for calling other members, instead of --peer-cert-file.");
        _peerClientKey = flags.String("peer-client-key-file", "",
            "Private key (PEM) of --peer-client-cert-file.");
        _allowedNames = flags.List("client-cert-allowed-cn", [],
            "Admit only clients whose certificate has one of these common names (etcd: in the configuration file alone).");
        _allowedHost = flags.List("client-cert-allowed-hostname", [], "Admit only clients with a certificate for one of these hosts.");
        _peerAllowedNames = flags.List("peer-cert-allowed-cn", [], "Admit only members whose certificate has one of these common names.");
        _peerAllowedHost = flags.List("peer-cert-allowed-hostname", [], "Admit only members with a certificate for one of these hosts.");
        _skipAddresses = flags.Bool("peer-skip-client-san-verification", false,
            "Admit a member that calls from an address which its certificate does not name.");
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
