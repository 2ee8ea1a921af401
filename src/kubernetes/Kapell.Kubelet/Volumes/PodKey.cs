using System.Formats.Asn1;
using System.Runtime.Versioning;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Org.BouncyCastle.Math.EC.Rfc8032;

namespace Kapell.Kubelet.Volumes;

/// <summary>A private key generated for a podCertificate projection, and the proof that the kubelet holds it.</summary>
/// <param name="Pem">The key as PKCS#8, ending with a line break.</param>
/// <param name="Request">A PKCS#10 request (DER) without subject or extensions, signed with the key.</param>
[SupportedOSPlatform("linux")]
internal sealed record PodKey(string Pem, byte[] Request)
{
    private const string Ed25519Oid = "1.3.101.112";

    /// <exception cref="CryptographicException">The key type is unknown, or this node cannot generate it.</exception>
    public static PodKey Generate(string keyType) => keyType switch
    {
        "RSA3072" => OfRsa(3072),
        "RSA4096" => OfRsa(4096),
        "ECDSAP256" => OfCurve(ECCurve.NamedCurves.nistP256, HashAlgorithmName.SHA256),
        "ECDSAP384" => OfCurve(ECCurve.NamedCurves.nistP384, HashAlgorithmName.SHA384),
        "ECDSAP521" => OfCurve(ECCurve.NamedCurves.nistP521, HashAlgorithmName.SHA512),
        "ED25519" => OfEd25519(),
        _ => throw new CryptographicException($"keyType \"{keyType}\" is unknown to this kubelet"),
    };

    public override string ToString() => "private key of a pod";

    private static PodKey OfRsa(int bits)
    {
        using RSA key = RSA.Create(bits);
        CertificateRequest request = new(new X500DistinguishedName(""), key, HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1);
        return new PodKey(key.ExportPkcs8PrivateKeyPem() + "\n", request.CreateSigningRequest());
    }

    private static PodKey OfCurve(ECCurve curve, HashAlgorithmName hash)
    {
        using ECDsa key = ECDsa.Create(curve);
        CertificateRequest request = new(new X500DistinguishedName(""), key, hash);
        return new PodKey(key.ExportPkcs8PrivateKeyPem() + "\n", request.CreateSigningRequest());
    }

    // The structures are those of RFC 2986 (request) and RFC 8410 (key).
    private static PodKey OfEd25519()
    {
        byte[] seed = RandomNumberGenerator.GetBytes(Ed25519.SecretKeySize);
        byte[] publicKey = new byte[Ed25519.PublicKeySize];
        Ed25519.GeneratePublicKey(seed, 0, publicKey, 0);
        byte[] algorithm = Sequence(static w => w.WriteObjectIdentifier(Ed25519Oid));
        byte[] content = Sequence(w =>
        {
            w.WriteInteger(0);
            w.PushSequence().Dispose(); // the empty subject
            using (w.PushSequence())
            {
                w.WriteEncodedValue(algorithm);
                w.WriteBitString(publicKey);
            }

            w.PushSetOf(new Asn1Tag(TagClass.ContextSpecific, 0)).Dispose(); // no attributes
        });
        byte[] signature = new byte[Ed25519.SignatureSize];
        Ed25519.Sign(seed, 0, content, 0, content.Length, signature, 0);
        byte[] request = Sequence(w =>
        {
            w.WriteEncodedValue(content);
            w.WriteEncodedValue(algorithm);
            w.WriteBitString(signature);
        });
        byte[] key = Sequence(w =>
        {
            w.WriteInteger(0);
            w.WriteEncodedValue(algorithm);
            using (w.PushOctetString())
            {
                w.WriteOctetString(seed);
            }
        });
        return new PodKey(PemEncoding.WriteString("PRIVATE KEY", key) + "\n", request);
    }

    private static byte[] Sequence(Action<AsnWriter> write)
    {
        AsnWriter writer = new(AsnEncodingRules.DER);
        using (writer.PushSequence())
        {
            write(writer);
        }

        return writer.Encode();
    }
}
