using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text.Json.Nodes;

namespace Kapell.Transport.Tokens;

/// <summary>A key that signs or verifies tokens with one algorithm of RFC 7518. Safe for concurrent use: the key never changes.</summary>
internal sealed class TokenKey
{
    private readonly RSA? _rsa;
    private readonly ECDsa? _ecdsa;
    private readonly byte[]? _secret;

    /// <param name="id">Null: the hash of the public key, as Kubernetes names its keys.</param>
    /// <param name="algorithm">Null: RS256, or the algorithm of the curve.</param>
    /// <exception cref="CryptographicException">The key does not fit the algorithm.</exception>
    public TokenKey(AsymmetricAlgorithm key, string? id = null, string? algorithm = null)
    {
        string[] possible = AlgorithmsOf(key);
        Algorithm = algorithm ?? possible[0];
        if (!possible.Contains(Algorithm))
        {
            throw new CryptographicException($"a key of {key.KeySize} bits for {possible[0]} does not fit {Algorithm}");
        }

        _rsa = key as RSA;
        _ecdsa = key as ECDsa;
        Id = id ?? Base64Url.EncodeToString(SHA256.HashData(key.ExportSubjectPublicKeyInfo()));
    }

    /// <param name="algorithm">HS256, HS384 or HS512.</param>
    public TokenKey(byte[] secret, string algorithm) => (_secret, Algorithm, Id) = (secret, algorithm, "");

    public string Id { get; }

    public string Algorithm { get; }

    private HashAlgorithmName Hash => new("SHA" + Algorithm[2..]);

    private RSASignaturePadding Padding => Algorithm[0] == 'P' ? RSASignaturePadding.Pss : RSASignaturePadding.Pkcs1;

    /// <summary>Returns the algorithms that fit a key, the usual one first.</summary>
    public static string[] AlgorithmsOf(AsymmetricAlgorithm key) => key switch
    {
        RSA => ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"],
        ECDsa { KeySize: 256 } => ["ES256"],
        ECDsa { KeySize: 384 } => ["ES384"],
        ECDsa { KeySize: 521 } => ["ES512"],
        _ => throw new CryptographicException("a key for tokens must be RSA, or ECDSA on curve P-256, P-384 or P-521"),
    };

    public byte[] Sign(ReadOnlySpan<byte> data)
    {
        if (_secret is not null)
        {
            return CryptographicOperations.HmacData(Hash, _secret, data);
        }

        return _rsa is not null ? _rsa.SignData(data, Hash, Padding) : _ecdsa!.SignData(data, Hash);
    }

    public bool Verify(ReadOnlySpan<byte> data, ReadOnlySpan<byte> signature)
    {
        if (_secret is not null)
        {
            return CryptographicOperations.FixedTimeEquals(Sign(data), signature);
        }

        return _rsa is not null ? _rsa.VerifyData(data, signature, Hash, Padding) : _ecdsa!.VerifyData(data, signature, Hash);
    }

    /// <summary>Returns the public key as a JWK (RFC 7517).</summary>
    public JsonObject ToJwk()
    {
        JsonObject jwk = new() { ["use"] = "sig", ["kty"] = _rsa is not null ? "RSA" : "EC", ["kid"] = Id };
        if (_rsa is not null)
        {
            RSAParameters rsa = _rsa.ExportParameters(false);
            jwk["alg"] = Algorithm;
            jwk["n"] = Base64Url.EncodeToString(rsa.Modulus);
            jwk["e"] = Base64Url.EncodeToString(rsa.Exponent);
            return jwk;
        }

        ECParameters ec = _ecdsa!.ExportParameters(false);
        jwk["crv"] = "P-" + _ecdsa.KeySize;
        jwk["alg"] = Algorithm;
        jwk["x"] = Base64Url.EncodeToString(ec.Q.X);
        jwk["y"] = Base64Url.EncodeToString(ec.Q.Y);
        return jwk;
    }
}
