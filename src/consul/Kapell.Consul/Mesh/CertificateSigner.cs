using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;
using Kapell.Transport.Tokens;

namespace Kapell.Consul.Mesh;

/// <summary>Signs the mesh's certificates with the private key of a root.</summary>
internal sealed class CertificateSigner(string privateKey) : IDisposable
{
    private const int CommonNameLengthMax = 64;

    // Certificates are backdated, for peers whose clocks are behind.
    private static readonly TimeSpan ClockSkew = TimeSpan.FromMinutes(1);

    private readonly AsymmetricAlgorithm _key = PemKey.Read(privateKey);

    public string KeyType => _key is RSA ? "rsa" : "ec";

    public int KeyBits => _key.KeySize;

    public static void CheckKeyKind(string type, int bits) =>
        ConsulException.ThrowIf((type, bits) is not (("ec", 256 or 384 or 521) or ("rsa", 2048 or 3072 or 4096)),
            "the CA's key must be ec with 256, 384 or 521 bits, or rsa with 2048, 3072 or 4096", 400);

    /// <returns>A new private key, as PEM.</returns>
    public static string NewKey(string type, int bits)
    {
        CheckKeyKind(type, bits);
        using AsymmetricAlgorithm key = type == "rsa" ? RSA.Create(bits) : ECDsa.Create(ECCurve.CreateFromFriendlyName($"nistP{bits}"));
        return key.ExportPkcs8PrivateKeyPem();
    }

    /// <summary>Formats a serial number or a key ID as Consul does: <c>0a:1b</c>.</summary>
    public static string Hex(ReadOnlySpan<byte> bytes) => BitConverter.ToString(bytes.ToArray()).Replace('-', ':').ToLowerInvariant();

    public static X509SubjectKeyIdentifierExtension KeyIdOf(X509Certificate2 certificate) =>
        certificate.Extensions.OfType<X509SubjectKeyIdentifierExtension>().FirstOrDefault() ?? new(certificate.PublicKey, critical: false);

    public bool Owns(X509Certificate2 certificate) =>
        certificate.PublicKey.ExportSubjectPublicKeyInfo().AsSpan().SequenceEqual(_key.ExportSubjectPublicKeyInfo());

    public X509Certificate2 SignRoot(string trustDomain, DateTimeOffset now, TimeSpan life)
    {
        PublicKey key = new(_key);
        X509SubjectKeyIdentifierExtension id = new(key, critical: false);
        X500DistinguishedName name = new(RootNameOf(key));
        return Sign(AuthorityRequest(name, key, id, trustDomain), name, id, now, now + life);
    }

    /// <summary>True if the root is one of <see cref="SignRoot"/>, and not a user's own.</summary>
    public static bool IsGenerated(X509Certificate2 root) => root.Subject == RootNameOf(root.PublicKey) && root.Issuer == root.Subject;

    /// <summary>Signs a generated root again, with a later end. Its start stays, so a clock that is ahead does no harm.</summary>
    public X509Certificate2 Extend(X509Certificate2 root, string trustDomain, DateTimeOffset end)
    {
        DateTimeOffset signedAt = root.NotBefore.ToUniversalTime() + ClockSkew;
        return SignRoot(trustDomain, signedAt, end - signedAt);
    }

    /// <summary>Certifies the key of the next root as an intermediate of this one.</summary>
    public X509Certificate2 CrossSign(X509Certificate2 root, X509Certificate2 next, string trustDomain, DateTimeOffset now) =>
        Sign(AuthorityRequest(next.SubjectName, next.PublicKey, KeyIdOf(next), trustDomain),
            root.SubjectName, KeyIdOf(root), now, next.NotAfter);

    public X509Certificate2 SignLeaf(X509Certificate2 root, SpiffeId identity, PublicKey key, DateTimeOffset now, TimeSpan life)
    {
        DateTimeOffset rootEnd = root.NotAfter;
        ConsulException.ThrowIf(rootEnd <= now, "the CA's root has expired; run: kapell consul connect ca rotate");
        X500DistinguishedName name = new("CN=" + identity.Service[..Math.Min(identity.Service.Length, CommonNameLengthMax)]);
        CertificateRequest request = new(name, key, HashAlgorithmName.SHA256)
        {
            CertificateExtensions =
            {
                X509BasicConstraintsExtension.CreateForEndEntity(critical: true),
                new X509KeyUsageExtension(X509KeyUsageFlags.DigitalSignature | X509KeyUsageFlags.KeyAgreement, critical: true),
                new X509EnhancedKeyUsageExtension([new Oid(TrustAnchors.ClientUsage), new Oid(TrustAnchors.ServerUsage)], critical: false),
                new X509SubjectKeyIdentifierExtension(key, critical: false),
                SpiffeId.AlternativeName(identity.ToString()),
            },
        };
        return Sign(request, root.SubjectName, KeyIdOf(root), now, now + life < rootEnd ? now + life : rootEnd);
    }

    public void Dispose() => _key.Dispose();

    private static string RootNameOf(PublicKey key) =>
        $"CN=Kapell mesh CA {new X509SubjectKeyIdentifierExtension(key, critical: false).SubjectKeyIdentifier![..8]}";

    private static CertificateRequest AuthorityRequest(X500DistinguishedName name, PublicKey key, X509Extension keyId, string trustDomain)
    {
        const X509KeyUsageFlags Usage = X509KeyUsageFlags.KeyCertSign | X509KeyUsageFlags.CrlSign | X509KeyUsageFlags.DigitalSignature;
        return new CertificateRequest(name, key, HashAlgorithmName.SHA256)
        {
            CertificateExtensions =
            {
                X509BasicConstraintsExtension.CreateForCertificateAuthority(),
                new X509KeyUsageExtension(Usage, critical: true),
                keyId,
                SpiffeId.AlternativeName("spiffe://" + trustDomain),
            },
        };
    }

    private X509Certificate2 Sign(CertificateRequest request, X500DistinguishedName issuer, X509SubjectKeyIdentifierExtension issuerId,
        DateTimeOffset now, DateTimeOffset end)
    {
        request.CertificateExtensions.Add(X509AuthorityKeyIdentifierExtension.CreateFromSubjectKeyIdentifier(issuerId));
        X509SignatureGenerator generator = _key is RSA rsa
            ? X509SignatureGenerator.CreateForRSA(rsa, RSASignaturePadding.Pkcs1)
            : X509SignatureGenerator.CreateForECDsa((ECDsa)_key);
        return request.Create(issuer, generator, now - ClockSkew, end, RandomNumberGenerator.GetBytes(16));
    }
}
