using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Kapell.Base;
using Kapell.Consul.Settings;
using Microsoft.AspNetCore.Server.Kestrel.Https;

namespace Kapell.Consul.Cluster;

/// <summary>
/// How agents recognize each other: by certificates of their CA, by the shared key, by both or not at all. With the key alone, TLS runs on
/// a key pair that every agent derives from it.
/// </summary>
internal sealed class AgentTls
{
    private readonly SecuritySettings _security;
    private readonly string _domain;
    private readonly X509Certificate2? _own, _derived;
    private readonly X509Certificate2Collection _chain = [];
    private readonly TrustAnchors? _anchors;

    public AgentTls(AgentSettings settings, TimeProvider time)
    {
        (_security, _domain) = (settings.Security, settings.Domain);
        _anchors = _security.CaFile.Length > 0 ? TrustAnchors.FromPemFile(_security.CaFile) : null;
        if (_security.CertFile.Length > 0)
        {
            _own = TlsCertificate.FromPemFile(_security.CertFile, _security.KeyFile);
            _chain.ImportFromPemFile(_security.CertFile);
        }

        if (_security.Key.Length > 0)
        {
            using ECDsa key = ECDsa.Create(new ECParameters { Curve = ECCurve.NamedCurves.nistP256, D = Derive("tls") });
            _derived = TlsCertificate.Prepare(new CertificateRequest("CN=Kapell agent", key, HashAlgorithmName.SHA256)
                .CreateSelfSigned(time.GetUtcNow().AddDays(-1), time.GetUtcNow().AddYears(10)));
            Proof = Convert.ToHexStringLower(Derive("proof"));
        }
    }

    /// <summary>What a caller sends, inside TLS, to show that it has the shared key; empty without one.</summary>
    public string Proof { get; } = "";

    public HttpsConnectionAdapterOptions? ForAgents =>
        _security.AgentsUseTls ? Serving(_security.VerifiesAgents, _security.VerifiesServerName)
        : _derived is null ? null : new HttpsConnectionAdapterOptions { ServerCertificate = _derived };

    public HttpsConnectionAdapterOptions ForClients => Serving(_security.VerifiesClients, isAsked: false);

    /// <summary>The options for calling another agent. Its address is not checked, because Consul's certificates do not name it.</summary>
    public SslClientAuthenticationOptions Calling => new()
    {
        ClientCertificateContext = _security.AgentsUseTls ? SslStreamCertificateContext.Create(_own!, _chain, offline: true) : null,
        CertificateChainPolicy = new X509ChainPolicy { DisableCertificateDownloads = true, RevocationMode = X509RevocationMode.NoCheck },
        RemoteCertificateValidationCallback = (_, shown, chain, _) => shown is X509Certificate2 certificate
            && Fault(certificate, chain) is var fault
            && (fault is null ? true : throw new AuthenticationException(fault)),
    };

    public bool HasProof(string? shown) =>
        CryptographicOperations.FixedTimeEquals(Encoding.UTF8.GetBytes(shown ?? ""), Encoding.UTF8.GetBytes(Proof));

    /// <param name="certificate">The caller's verified certificate, if it showed one.</param>
    public bool IsServer(X509Certificate2? certificate, string datacenter) => !_security.VerifiesServerName
        || (certificate is not null && NamesOf(certificate).Contains($"server.{datacenter}.{_domain}", StringComparer.OrdinalIgnoreCase));

    private static IEnumerable<string> NamesOf(X509Certificate2 certificate) =>
        certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>().SelectMany(static names => names.EnumerateDnsNames());

    private byte[] Derive(string purpose) =>
        HKDF.DeriveKey(HashAlgorithmName.SHA256, _security.Key, 32, info: Encoding.ASCII.GetBytes("kapell consul " + purpose));

    private string? Fault(X509Certificate2 certificate, X509Chain? chain) => !_security.AgentsUseTls
        ? (certificate.GetPublicKey().AsSpan().SequenceEqual(_derived!.GetPublicKey()) ? null
            : "the other agent has another key in encrypt")
        : _anchors!.Verify(certificate, chain?.ChainPolicy.ExtraStore, TrustAnchors.ServerUsage) is not X509ChainStatusFlags.NoError
            and var flags
        ? $"the other agent's certificate is not trusted by ca_file: {flags}"
        : !_security.VerifiesServerName
            || NamesOf(certificate).Any(name => name.Split('.', 3) is ["server", _, var domain] && domain == _domain)
        ? null : $"the other agent's certificate does not name server.DATACENTER.{_domain}";

    private HttpsConnectionAdapterOptions Serving(bool isRequired, bool isAsked) => new()
    {
        ServerCertificate = _own,
        ServerCertificateChain = _chain,
        ClientCertificateMode = isRequired ? ClientCertificateMode.RequireCertificate
            : isAsked ? ClientCertificateMode.AllowCertificate : ClientCertificateMode.NoCertificate,
        ClientCertificateValidation = (certificate, chain, _) =>
            _anchors!.Verify(certificate, chain?.ChainPolicy.ExtraStore, TrustAnchors.ClientUsage) == X509ChainStatusFlags.NoError,
        OnAuthenticate = static (_, handshake) =>
            handshake.CertificateChainPolicy = new X509ChainPolicy
            {
                DisableCertificateDownloads = true,
                RevocationMode = X509RevocationMode.NoCheck
            },
    };
}
