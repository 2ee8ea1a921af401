using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Kapell.Component.Pki;

/// <summary>
/// One of the cluster's CAs, with an ECDSA or RSA key. The key stays in the data folder, readable by the owner only. A renewed CA keeps its
/// key and name, so certificates that it issued before stay valid.
/// </summary>
internal sealed class CertificateAuthority : IDisposable
{
    private const string ServerUsage = "1.3.6.1.5.5.7.3.1", ClientUsage = "1.3.6.1.5.5.7.3.2";
    private static readonly TimeSpan AuthorityLife = TimeSpan.FromDays(3650);
    private static readonly TimeSpan LeafLife = TimeSpan.FromDays(365);
    private readonly X509Certificate2 _certificate;
    private readonly AsymmetricAlgorithm _key;
    private readonly TimeProvider _time;

    private CertificateAuthority(X509Certificate2 certificate, AsymmetricAlgorithm key, TimeProvider time)
    {
        _certificate = certificate;
        _key = key;
        _time = time;
    }

    /// <summary>
    /// Creates a self-signed CA certificate for a key, which is new or, for a renewal, the existing one. It is valid since 1970, so that
    /// no wrong clock makes it or its certificates "not valid yet".
    /// </summary>
    /// <param name="former">The CA that it replaces, and that it lasts at least as long as; null for none.</param>
    public static CertificateAuthority Create(string commonName, AsymmetricAlgorithm key, TimeProvider time,
        X509Certificate2? former = null)
    {
        X509Certificate2? renewed = former is not null && HasKey(former, key) ? former : null;
        X500DistinguishedName subject = renewed?.SubjectName ?? new("CN=" + commonName);
        CertificateRequest request = key is RSA rsa ? new(subject, rsa, HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1)
            : new(subject, (ECDsa)key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, true));
        request.CertificateExtensions.Add(new X509KeyUsageExtension(
            X509KeyUsageFlags.KeyCertSign | X509KeyUsageFlags.CrlSign | X509KeyUsageFlags.DigitalSignature, true));
        request.CertificateExtensions.Add(
            renewed is null ? new X509SubjectKeyIdentifierExtension(request.PublicKey, false) : IdOf(renewed));
        DateTimeOffset end = time.GetUtcNow() + AuthorityLife;
        if (former is not null && former.NotAfter > end)
        {
            end = former.NotAfter;
        }

        return new CertificateAuthority(request.CreateSelfSigned(DateTimeOffset.UnixEpoch, end), key, time);
    }

    /// <param name="certificate">A certificate of this key, as it was read from a file.</param>
    public static CertificateAuthority Load(X509Certificate2 certificate, AsymmetricAlgorithm key, TimeProvider time) =>
        new(key is RSA rsa ? certificate.CopyWithPrivateKey(rsa) : certificate.CopyWithPrivateKey((ECDsa)key), key, time);

    public static bool HasKey(X509Certificate2 certificate, AsymmetricAlgorithm key) =>
        certificate.PublicKey.ExportSubjectPublicKeyInfo().AsSpan().SequenceEqual(key.ExportSubjectPublicKeyInfo());

    /// <summary>A CA's subject key identifier. For a CA without one, such as an old kubeadm's, it is computed from the key.</summary>
    public static X509SubjectKeyIdentifierExtension IdOf(X509Certificate2 authority) =>
        authority.Extensions.OfType<X509SubjectKeyIdentifierExtension>().FirstOrDefault() ?? new(authority.PublicKey, false);

    public X509Certificate2 Certificate => _certificate;

    public string KeyPem => _key.ExportPkcs8PrivateKeyPem() + "\n";

    /// <summary>
    /// Issues a certificate, for one year by default. NotBefore is that of the CA, as with kubeadm, so that a machine whose clock is behind
    /// accepts it. A node's client certificate is valid only from now: otherwise it would look revoked if the node was once removed.
    /// </summary>
    /// <param name="since">The NotBefore of the certificate that this one renews, which a node keeps; null for none.</param>
    public (string CertificatePem, string KeyPem) Issue(CertificateRequestFacts facts, TimeSpan? life = null, DateTimeOffset? since = null)
    {
        using ECDsa key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        X500DistinguishedNameBuilder subject = new();
        foreach (string group in facts.Groups)
        {
            subject.AddOrganizationName(group);
        }

        subject.AddCommonName(facts.CommonName);
        CertificateRequest request = new(subject.Build(), key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(false, false, 0, true));
        request.CertificateExtensions.Add(new X509KeyUsageExtension(X509KeyUsageFlags.DigitalSignature, true));
        request.CertificateExtensions.Add(new X509EnhancedKeyUsageExtension(Usages(facts.Use), false));
        CertificateNames.AddTo(request, facts.AlternativeNames);
        DateTimeOffset now = _time.GetUtcNow();
        bool isNode = facts.Use == CertificateUse.Client && facts.CommonName.StartsWith("system:node:", StringComparison.Ordinal);
        DateTimeOffset begin = _certificate.NotBefore;
        DateTimeOffset nodeBegin = since < now ? since.Value : now;
        if (isNode && nodeBegin > begin)
        {
            begin = nodeBegin;
        }

        using X509Certificate2 leaf = Sign(request, begin, now + (life ?? LeafLife));
        return (leaf.ExportCertificatePem() + "\n", key.ExportPkcs8PrivateKeyPem() + "\n");
    }

    /// <summary>
    /// Cross-signs the CA that replaces this one. Servers send the result in their chain, so that clients that trust only this CA keep
    /// working.
    /// </summary>
    public string LinkTo(CertificateAuthority next)
    {
        CertificateRequest request = new(next._certificate.SubjectName, next._certificate.PublicKey, HashAlgorithmName.SHA256);
        foreach (X509Extension extension in next._certificate.Extensions)
        {
            request.CertificateExtensions.Add(extension);
        }

        using X509Certificate2 link = Sign(request, _certificate.NotBefore, _certificate.NotAfter);
        return link.ExportCertificatePem() + "\n";
    }

    /// <summary>Reads a certificate's extended key usages.</summary>
    public static CertificateUse UseOf(X509Certificate2 certificate)
    {
        CertificateUse use = 0;
        foreach (Oid usage in certificate.Extensions.OfType<X509EnhancedKeyUsageExtension>()
            .SelectMany(e => e.EnhancedKeyUsages.Cast<Oid>()))
        {
            use |= usage.Value switch { ServerUsage => CertificateUse.Server, ClientUsage => CertificateUse.Client, _ => 0 };
        }

        return use;
    }

    private X509Certificate2 Sign(CertificateRequest request, DateTimeOffset begin, DateTimeOffset end)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(end.AddSeconds(-1), _certificate.NotAfter); // NotAfter has whole seconds
        request.CertificateExtensions.Add(X509AuthorityKeyIdentifierExtension.CreateFromSubjectKeyIdentifier(IdOf(_certificate)));
        X509SignatureGenerator signer = _key is RSA rsa ? X509SignatureGenerator.CreateForRSA(rsa, RSASignaturePadding.Pkcs1)
            : X509SignatureGenerator.CreateForECDsa((ECDsa)_key);
        return request.Create(_certificate.SubjectName, signer, begin, end, NewSerial());
    }

    private static byte[] NewSerial()
    {
        byte[] serial = RandomNumberGenerator.GetBytes(16);
        serial[0] &= 0x7f; // positive
        return serial;
    }

    public void Dispose()
    {
        _certificate.Dispose();
        _key.Dispose();
    }

    private static OidCollection Usages(CertificateUse use)
    {
        OidCollection usages = [];
        if (use.HasFlag(CertificateUse.Server))
        {
            usages.Add(new Oid(ServerUsage));
        }

        if (use.HasFlag(CertificateUse.Client))
        {
            usages.Add(new Oid(ClientUsage));
        }

        return usages;
    }
}
