using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.ApiServer.Authentication;

/// <summary>One public key of an issuer's JWKS (RFC 7517), which verifies JWS signatures (RFC 7518).</summary>
internal sealed class IssuerKey
{
    /// <summary>The algorithms that --oidc-signing-algs accepts. All are asymmetric.</summary>
    public static readonly IReadOnlyList<string> Algorithms = ["ES256", "ES384", "ES512", "PS256", "PS384", "PS512", "RS256", "RS384",
        "RS512"];

    private readonly RSA? _rsa;
    private readonly ECDsa? _ecdsa;
    private readonly string _algorithm;

    private IssuerKey(string id, string algorithm, RSA? rsa, ECDsa? ecdsa) => (Id, _algorithm, _rsa, _ecdsa) = (id, algorithm, rsa, ecdsa);

    public string Id { get; }

    /// <summary>Parses a JWK; null if it is invalid, not a signing key, or of an unsupported type.</summary>
    public static IssuerKey? TryRead(JsonObject jwk)
    {
        if (jwk.Text("use") is not ("" or "sig"))
        {
            return null;
        }

        try
        {
            string id = jwk.Text("kid"), algorithm = jwk.Text("alg");
            switch (jwk.Text("kty"))
            {
                case "RSA":
                    return new IssuerKey(id, algorithm,
                        RSA.Create(new RSAParameters { Modulus = Bytes(jwk, "n"), Exponent = Bytes(jwk, "e") }), null);
                case "EC" when CurveOf(jwk.Text("crv")) is { } curve:
                    return new IssuerKey(id, algorithm, null,
                        ECDsa.Create(new ECParameters { Curve = curve, Q = new ECPoint { X = Bytes(jwk, "x"), Y = Bytes(jwk, "y") } }));
                default:
                    return null;
            }
        }
        catch (Exception e) when (e is CryptographicException or FormatException or ArgumentException)
        {
            // Skip the invalid key; the issuer's other keys may still be usable.
            return null;
        }
    }

    /// <param name="algorithm">The token's <c>alg</c>, which must be in <see cref="Algorithms"/> and match the key.</param>
    /// <param name="signed">The signing input: the encoded header and claims.</param>
    /// <param name="signature">The decoded signature.</param>
    public bool Verify(string algorithm, byte[] signed, byte[] signature)
    {
        if (!Algorithms.Contains(algorithm) || (_algorithm.Length > 0 && _algorithm != algorithm))
        {
            return false;
        }

        HashAlgorithmName hash = algorithm[2..] switch { "256" => HashAlgorithmName.SHA256, "384" => HashAlgorithmName.SHA384,
            _ => HashAlgorithmName.SHA512 };
        return algorithm[0] switch
        {
            'R' => _rsa?.VerifyData(signed, signature, hash, RSASignaturePadding.Pkcs1) == true,
            'P' => _rsa?.VerifyData(signed, signature, hash, RSASignaturePadding.Pss) == true,
            _ => _ecdsa is not null && algorithm == AlgorithmOf(_ecdsa) && _ecdsa.VerifyData(signed, signature, hash),
        };
    }

    private static string AlgorithmOf(ECDsa key) => key.KeySize switch { 256 => "ES256", 384 => "ES384", _ => "ES512" };

    private static ECCurve? CurveOf(string name) => name switch
    {
        "P-256" => ECCurve.NamedCurves.nistP256,
        "P-384" => ECCurve.NamedCurves.nistP384,
        "P-521" => ECCurve.NamedCurves.nistP521,
        _ => null,
    };

    private static byte[] Bytes(JsonObject jwk, string name) =>
        Base64Url.DecodeFromChars(jwk.Text(name)) is { Length: > 0 } bytes ? bytes : throw new FormatException($"the key has no {name}");
}
