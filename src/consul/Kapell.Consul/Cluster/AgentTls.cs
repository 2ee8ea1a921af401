using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Consul.Http;
using Kapell.Consul.Settings;
using Kapell.Transport.Probing;

namespace Kapell.Consul.Cluster;

/// <summary>
/// How agents recognize each other: by certificates of their CA, by the shared key, by both or not at all. An agent that has credentials
/// but does not enforce them tries TLS first and takes plain text too, so that a running data centre can turn them on. Thread-safe.
/// </summary>
internal sealed class AgentTls(AgentSettings settings, Keyring keyring, TimeProvider time)
{
    // The server names by which a caller asks for the certificate that it can verify. Older agents send none.
    private const string ByKey = "key.kapell.invalid", ByAuthority = "ca.kapell.invalid";
    private readonly SecuritySettings _security = settings.Security;

    // Shown by a client that must use TLS, and has neither a certificate nor a key. Nobody trusts it.
    private readonly Lazy<SharedKey> _unknown = new(() => new SharedKey(RandomNumberGenerator.GetBytes(32), time.GetUtcNow()));
    private volatile TlsFiles _rpc = TlsFiles.Load(settings.Security.Rpc);
    private volatile TlsFiles _https = TlsFiles.Load(settings.Security.Https);

    public Keyring Keyring => keyring;

    public bool HasKey => keyring.Keys.Length > 0;

    public bool DemandsKey => HasKey && _security.DemandsKey;

    public bool HasCredentials => HasKey || _security.Rpc.HasCa;

    public bool AcceptsPlain => !_security.AgentsUseTls && !DemandsKey;

    public bool SendsPlain => !_security.AgentsUseTls && !(HasKey && _security.ProvesKey);

    /// <summary>The schemes with which a server calls the other members of the store. The membership has the first.</summary>
    public string[] StoreSchemes => (SendsPlain, HasCredentials) switch
    {
        (false, _) => ["https"],
        (true, true) => ["http", "https"],
        (true, false) => ["http"],
    };

    /// <summary>The proof of the shared key; empty while a call may go in plain text.</summary>
    public string Proof => HasKey && _security.ProvesKey ? keyring.Keys[0].Proof : "";

    public PortTls? ForAgents => HasCredentials ? new PortTls(ServingAgents, AcceptsPlain) : null;

    public PortTls ForClients => new(
        (_, refused) => _https.Serving(_https.Own, _security.Https.VerifiesIncoming, _security.Https.VerifiesIncoming, refused),
        AcceptsPlain: false);

    /// <summary>Reads the certificates again, for new connections. A file that is no longer named stays in use.</summary>
    /// <exception cref="FlagException">A file is invalid; nothing has changed.</exception>
    public void Reload(SecuritySettings next)
    {
        static TlsFiles Renewed(TlsFiles old, TlsFiles read) =>
            old with { Own = read.Own ?? old.Own, Anchors = read.Anchors ?? old.Anchors };
        (_rpc, _https) = (Renewed(_rpc, TlsFiles.Load(next.Rpc)), Renewed(_https, TlsFiles.Load(next.Https)));
    }

    /// <summary>Returns the options for calling an agent. Its address is not checked: Consul's certificates do not name it.</summary>
    public SslClientAuthenticationOptions Calling(Callee callee)
    {
        // A client has no server's certificate, so it must show the key before it gets keys or the proof of one.
        bool isByKey = callee switch
        {
            Callee.KeyHolder => true,
            Callee.LostAgent when Proof.Length > 0 => true,
            _ => HasKey && !_security.AgentsUseTls,
        };
        return new SslClientAuthenticationOptions
        {
            TargetHost = isByKey ? ByKey : ByAuthority,
            AllowTlsResume = false, // All agents have the same server name.
            ClientCertificateContext = _rpc.Own,
            EnabledSslProtocols = _rpc.Rules.Protocols,
            CipherSuitesPolicy = _rpc.Rules.Policy(),
            CertificateChainPolicy = TlsFiles.Offline(),
            RemoteCertificateValidationCallback = (_, shown, chain, _) =>
                shown is X509Certificate2 certificate && (isByKey ? DemandKey(certificate) : DemandAuthority(certificate, chain, callee)),
        };
    }

    /// <summary>Returns a check's options: with <c>enable_agent_tls_for_checks</c>, the agent's CA, certificate and name.</summary>
    public SslClientAuthenticationOptions ForCheck(CheckDefinition check, string host)
    {
        string? agentName = settings.Checks.AgentServerName;
        SslClientAuthenticationOptions options = ProbeTls.For(check.ServerName ?? agentName ?? host, !check.SkipsVerify);
        if (agentName is null)
        {
            return options;
        }

        TlsFiles files = _rpc;
        options.ClientCertificateContext = files.Own;
        options.EnabledSslProtocols = files.Rules.Protocols;
        options.CipherSuitesPolicy = files.Rules.Policy();
        return check.SkipsVerify || files.Anchors is null ? options : files.Anchors.Configure(options);
    }

    public bool Accepts(string proof)
    {
        byte[] shown = Encoding.UTF8.GetBytes(proof);
        return proof.Length == 0 ? !DemandsKey
            : keyring.Keys.Any(key => CryptographicOperations.FixedTimeEquals(shown, Encoding.UTF8.GetBytes(key.Proof)));
    }

    /// <param name="certificate">The caller's verified certificate, if it showed one.</param>
    public bool IsServer(X509Certificate2? certificate, string datacenter)
    {
        if (certificate is null)
        {
            return !_security.VerifiesServerName && !_security.Rpc.VerifiesIncoming;
        }

        return !_security.VerifiesServerName
            || NamesOf(certificate).Contains($"server.{datacenter}.{settings.Domain}", StringComparer.OrdinalIgnoreCase);
    }

    private static IEnumerable<string> NamesOf(X509Certificate2 certificate) =>
        certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>().SelectMany(static names => names.EnumerateDnsNames());

    private bool DemandKey(X509Certificate2 certificate)
    {
        if (!keyring.Keys.Any(key => key.Certificate.TargetCertificate.GetPublicKey().AsSpan().SequenceEqual(certificate.GetPublicKey())))
        {
            throw new AuthenticationException("the other agent has another key in encrypt. On an agent that has missed a rotation, delete "
                + "serf/local.keyring, and set encrypt to the new key");
        }

        return true;
    }

    private bool DemandAuthority(X509Certificate2 certificate, X509Chain? chain, Callee callee)
    {
        // A client under auto_encrypt has no certificate of the CA.
        if (callee == Callee.LostAgent && _security.AdmitsByToken)
        {
            return true;
        }

        X509ChainStatusFlags flags = _rpc.Verify(certificate, chain, TrustAnchors.ServerUsage);
        if (flags != X509ChainStatusFlags.NoError)
        {
            throw new AuthenticationException($"the other agent's certificate is not trusted by ca_file: {flags}");
        }

        bool namesServer = NamesOf(certificate).Any(name => name.Split('.', 3) is ["server", _, string rest] && rest == settings.Domain);
        if (callee == Callee.Server && _security.VerifiesServerName && !namesServer)
        {
            throw new AuthenticationException($"the other agent's certificate does not name server.DATACENTER.{settings.Domain}");
        }

        return true;
    }

    private SslServerAuthenticationOptions ServingAgents(string serverName, Action<string> refused)
    {
        TlsFiles files = _rpc;
        SslStreamCertificateContext? derived = keyring.Keys.FirstOrDefault()?.Certificate;
        bool isByKey = serverName == ByKey || (serverName != ByAuthority && !_security.AgentsUseTls);
        SslStreamCertificateContext shown = (isByKey ? derived : null) ?? files.Own ?? _unknown.Value.Certificate;
        bool verifies = _security.Rpc.VerifiesIncoming;
        return files.Serving(shown, asks: verifies || _security.VerifiesServerName, demands: verifies && !_security.AdmitsByToken, refused);
    }
}
