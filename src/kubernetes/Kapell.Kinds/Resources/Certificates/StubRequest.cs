using System.Formats.Asn1;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Kapell.Base;
using Kapell.Machinery;
using EdDsa = Org.BouncyCastle.Math.EC.Rfc8032.Ed25519;

namespace Kapell.Kinds.Resources.Certificates;

/// <summary>The PKCS#10 request (RFC 2986) of a PodCertificateRequest. Only its public key and its self-signature matter.</summary>
/// <remarks>Kubernetes: pkg/apis/certificates/validation validateStubPKCS10Request</remarks>
internal sealed class StubRequest
{
    private const int BytesMax = 10 * 1024;
    private const string Rsa = "1.2.840.113549.1.1.1", Ecdsa = "1.2.840.10045.2.1", Ed25519 = "1.3.101.112";
    private const string P224 = "1.3.132.0.33", P256 = "1.2.840.10045.3.1.7", P384 = "1.3.132.0.34", P521 = "1.3.132.0.35";
    private static readonly FieldPath Path = FieldPath.New("spec", "stubPKCS10Request");

    private readonly byte[] _encoded;
    private readonly ReadOnlyMemory<byte> _signedPart;
    private readonly string _keyAlgorithm;
    private readonly string _curve;
    private readonly byte[] _key;
    private readonly long _modulusBits;
    private readonly string _signatureAlgorithm;
    private readonly byte[] _signature;

    private StubRequest(byte[] encoded)
    {
        _encoded = encoded;
        AsnReader whole = new(encoded, AsnEncodingRules.DER), request = whole.ReadSequence();
        whole.ThrowIfNotEmpty();
        _signedPart = request.PeekEncodedValue();
        AsnReader info = request.ReadSequence();
        _ = info.ReadInteger(); // The version.
        _ = info.ReadSequence(); // The subject.
        AsnReader keyInfo = info.ReadSequence(), algorithm = keyInfo.ReadSequence();
        _keyAlgorithm = algorithm.ReadObjectIdentifier();
        _curve = _keyAlgorithm == Ecdsa ? algorithm.ReadObjectIdentifier() : "";
        _key = keyInfo.ReadBitString(out _);
        _modulusBits = _keyAlgorithm == Rsa ? new AsnReader(_key, AsnEncodingRules.DER).ReadSequence().ReadInteger().GetBitLength() : 0;
        _signatureAlgorithm = request.ReadSequence().ReadObjectIdentifier();
        _signature = request.ReadBitString(out _);
    }

    /// <summary>Returns the first error of a base64-encoded request; null if the request is valid.</summary>
    public static FieldError? ErrorOf(string base64) =>
        base64.Length == 0 ? FieldError.InvalidWithoutValue(FieldPath.New("spec"),
            "exactly one of (stubPKCS10Request) or (pkixPublicKey, proofOfPossession) must be set")
        : base64.TrimEnd('=').Length * 3 / 4 > BytesMax ? FieldError.TooLong(Path, BytesMax)
        : Parse(base64) is not { } request ? FieldError.InvalidWithoutValue(Path, "must be a valid PKCS#10 CSR")
        : request.KeyError() ?? (request.IsSigned() ? null : FieldError.InvalidWithoutValue(Path, "invalid signature"));

    /// <summary>True if the certificate is issued to the public key of the base64-encoded request.</summary>
    public static bool HasKeyOf(string base64, X509Certificate2 certificate) => Parse(base64) is { } request
        && certificate.GetKeyAlgorithm() == request._keyAlgorithm && certificate.GetPublicKey().AsSpan().SequenceEqual(request._key);

    private static StubRequest? Parse(string base64)
    {
        try
        {
            return new StubRequest(GoBase64.Decode(base64));
        }
        catch (Exception e) when (e is AsnContentException or FormatException)
        {
            return null;
        }
    }

    private FieldError? KeyError() => _keyAlgorithm switch
    {
        Ed25519 => null,
        Ecdsa => _curve is P256 or P384 or P521 ? null
            : FieldError.Invalid(Path, "curve " + (_curve == P224 ? "P-224" : _curve),
                "elliptic public keys must use curve P256, P384, or P521"),
        Rsa => _modulusBits is 3072 or 4096 ? null
            : FieldError.Invalid(Path, $"{_modulusBits}-bit modulus", "RSA keys must have modulus size 3072 or 4096"),
        _ => FieldError.InvalidWithoutValue(Path, "unknown public key type; supported types are Ed25519, ECDSA, and RSA"),
    };

    private bool IsSigned()
    {
        if (_keyAlgorithm == Ed25519)
        {
            return _signatureAlgorithm == Ed25519 && _key.Length == EdDsa.PublicKeySize && _signature.Length == EdDsa.SignatureSize
                && EdDsa.Verify(_signature, 0, _key, 0, _signedPart.ToArray(), 0, _signedPart.Length);
        }

        try
        {
            // Loading verifies the signature. The hash and padding given here would only apply to a certificate made from the request.
            _ = CertificateRequest.LoadSigningRequest(_encoded, HashAlgorithmName.SHA256, CertificateRequestLoadOptions.Default,
                RSASignaturePadding.Pkcs1);
            return true;
        }
        catch (Exception e) when (e is CryptographicException or NotSupportedException)
        {
            return false;
        }
    }
}
