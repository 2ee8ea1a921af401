using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;
using Kapell.Core.Certificates;

namespace Kapell.Controllers.Running;

/// <summary>Signs certificate requests with a cluster CA. Thread-safe.</summary>
/// <remarks>Kubernetes: pkg/controller/certificates/authority</remarks>
internal sealed class ClusterSigner(X509Certificate2 authority, AsymmetricAlgorithm key, TimeSpan longest, Prng random)
{
    private const string ServerAuth = "1.3.6.1.5.5.7.3.1";
    private static readonly TimeSpan Backdate = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan Shortest = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan ShortLived = TimeSpan.FromHours(8);

    private static readonly Dictionary<string, X509KeyUsageFlags> KeyUsages = new(StringComparer.Ordinal)
    {
        ["signing"] = X509KeyUsageFlags.DigitalSignature, ["digital signature"] = X509KeyUsageFlags.DigitalSignature,
        ["content commitment"] = X509KeyUsageFlags.NonRepudiation, ["key encipherment"] = X509KeyUsageFlags.KeyEncipherment,
        ["key agreement"] = X509KeyUsageFlags.KeyAgreement, ["data encipherment"] = X509KeyUsageFlags.DataEncipherment,
        ["cert sign"] = X509KeyUsageFlags.KeyCertSign, ["crl sign"] = X509KeyUsageFlags.CrlSign,
        ["encipher only"] = X509KeyUsageFlags.EncipherOnly,
        ["decipher only"] = X509KeyUsageFlags.DecipherOnly,
    };

    private static readonly Dictionary<string, string> ExtendedUsages = new(StringComparer.Ordinal)
    {
        ["any"] = "2.5.29.37.0", ["server auth"] = ServerAuth, ["client auth"] = "1.3.6.1.5.5.7.3.2",
        ["code signing"] = "1.3.6.1.5.5.7.3.3",
        ["email protection"] = "1.3.6.1.5.5.7.3.4", ["s/mime"] = "1.3.6.1.5.5.7.3.4", ["ipsec end system"] = "1.3.6.1.5.5.7.3.5",
        ["ipsec tunnel"] = "1.3.6.1.5.5.7.3.6", ["ipsec user"] = "1.3.6.1.5.5.7.3.7", ["timestamping"] = "1.3.6.1.5.5.7.3.8",
        ["ocsp signing"] = "1.3.6.1.5.5.7.3.9", ["microsoft sgc"] = "1.3.6.1.4.1.311.10.3.3", ["netscape sgc"] = "2.16.840.1.113730.4.1",
    };

    private readonly Lock _gate = new(); // guards the key: .NET key objects are not thread-safe

    /// <param name="flags">The common prefix of the two flags, for error messages.</param>
    /// <exception cref="FlagException">A file cannot be read, or holds no certificate or key.</exception>
    public static ClusterSigner Load(string flags, string certificateFile, string keyFile, TimeSpan longest, Prng random)
    {
        string file = certificateFile;
        try
        {
            X509Certificate2 authority = X509Certificate2.CreateFromPem(File.ReadAllText(certificateFile));
            file = keyFile;
            string pem = File.ReadAllText(keyFile);
            AsymmetricAlgorithm key = authority.GetECDsaPublicKey() is not null ? ECDsa.Create() : RSA.Create();
            key.ImportFromPem(pem);
            return new ClusterSigner(authority, key, longest, random);
        }
        catch (Exception e) when (e is CryptographicException or IOException or UnauthorizedAccessException or ArgumentException)
        {
            throw new FlagException($"--{flags}-cert-file, --{flags}-key-file: {file}: {e.Message}");
        }
    }

    /// <param name="seconds">The requested lifetime (spec.expirationSeconds); 0 for the signer's maximum.</param>
    /// <param name="backdates">False begins the certificate now, instead of earlier for clocks that are behind.</param>
    /// <returns>The certificate as PEM.</returns>
    /// <exception cref="CryptographicException">The CA certificate has expired.</exception>
    public string Sign(SigningRequest request, IReadOnlyList<string> usages, long seconds, DateTimeOffset now, bool backdates = true)
    {
        DateTimeOffset end = authority.NotAfter;
        if (now >= end)
        {
            throw new CryptographicException($"the signer has expired: NotAfter={end:u}");
        }

        // The signer's maximum wins over the minimum of ten minutes.
        TimeSpan life = seconds <= 0 ? longest
            : TimeSpan.FromSeconds(Math.Min(Math.Max(seconds, Shortest.TotalSeconds), longest.TotalSeconds));
        DateTimeOffset until = now + life - (life < ShortLived ? TimeSpan.Zero : Backdate);
        byte[] serial = new byte[16];
        lock (_gate)
        {
            BinaryPrimitives.WriteUInt64BigEndian(serial, random.NextUInt64() >> 1 | 1UL << 62); // positive, without a leading zero byte
            BinaryPrimitives.WriteUInt64BigEndian(serial.AsSpan(8), random.NextUInt64());
            X509SignatureGenerator generator = key is RSA rsa
                ? X509SignatureGenerator.CreateForRSA(rsa, RSASignaturePadding.Pkcs1) : X509SignatureGenerator.CreateForECDsa((ECDsa)key);
            using X509Certificate2 made = Prepare(request, usages).Create(authority.SubjectName, generator,
                backdates ? now - Backdate : now,
                until < end ? until : end, serial);
            return made.ExportCertificatePem() + "\n";
        }
    }

    private CertificateRequest Prepare(SigningRequest request, IReadOnlyList<string> usages)
    {
        CertificateRequest leaf = new(request.Request.SubjectName, request.Request.PublicKey, HashAlgorithmName.SHA256);
        X509KeyUsageFlags flags = X509KeyUsageFlags.None;
        OidCollection extended = [];
        foreach (string usage in usages)
        {
            if (KeyUsages.TryGetValue(usage, out X509KeyUsageFlags flag))
            {
                flags |= flag;
            }
            else if (ExtendedUsages.TryGetValue(usage, out string? oid))
            {
                extended.Add(new Oid(oid));
            }
        }

        leaf.CertificateExtensions.Add(new X509BasicConstraintsExtension(false, false, 0, true));
        if (flags != X509KeyUsageFlags.None)
        {
            leaf.CertificateExtensions.Add(new X509KeyUsageExtension(flags, true));
        }

        if (extended.Count > 0)
        {
            leaf.CertificateExtensions.Add(new X509EnhancedKeyUsageExtension(extended, false));
        }

        leaf.CertificateExtensions.Add(X509AuthorityKeyIdentifierExtension.CreateFromCertificate(authority, true, false));
        if (request.AlternativeNames is { } names)
        {
            leaf.CertificateExtensions.Add(names);
        }

        return leaf;
    }
}
