using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Mvcc.Auth;
using Kapell.Transport.Tokens;

namespace Kapell.Etcd.Server.Authentication;

/// <summary>
/// Signs and verifies JWTs that carry the user, the auth revision and the expiry. Any member with the key accepts them, also after a
/// restart.
/// </summary>
/// <remarks>etcd: server/auth/jwt.go</remarks>
internal sealed class JwtTokens
{
    private static readonly TimeSpan AlmostASecond = TimeSpan.FromTicks(TimeSpan.TicksPerSecond - 1);
    private static readonly TimeSpan LifetimeDefault = TimeSpan.FromMinutes(5);

    private readonly TokenKey _key;
    private readonly TimeSpan _lifetime;
    private readonly bool _verifyOnly;

    private JwtTokens(TokenKey key, TimeSpan lifetime, bool verifyOnly) => (_key, _lifetime, _verifyOnly) = (key, lifetime, verifyOnly);

    /// <exception cref="FlagException">The keys or the signing method are invalid; the message matches etcd's.</exception>
    public static JwtTokens Load(IReadOnlyDictionary<string, string> options)
    {
        string method = options.GetValueOrDefault("sign-method", "");
        if (method == "EdDSA")
        {
            throw new FlagException("auth: sign-method EdDSA is not supported by this version of Kapell; choose ES256 or RS256");
        }

        bool known = method.Length == 5 && method[..2] is "RS" or "PS" or "ES" or "HS" && method[2..] is "256" or "384" or "512";
        try
        {
            string ttl = options.GetValueOrDefault("ttl", "");
            TimeSpan lifetime = ttl.Length == 0 ? LifetimeDefault : GoDuration.Parse(ttl);
            byte[] publicKey = ReadFile(options.GetValueOrDefault("pub-key", ""));
            byte[] privateKey = ReadFile(options.GetValueOrDefault("priv-key", ""));
            return known ? Load(method, lifetime, publicKey, privateKey) : throw new FormatException(method);
        }
        catch (Exception e) when (e is FormatException or IOException or UnauthorizedAccessException)
        {
            throw new FlagException("auth: invalid auth options");
        }
    }

    /// <summary>Signs a token for the user; null if this member has only the public key.</summary>
    public string? Sign(string user, ulong revision, DateTimeOffset now)
    {
        if (_verifyOnly)
        {
            return null;
        }

        JsonObject claims = new()
        {
            // Round up to whole seconds; otherwise a one-second token could expire at once.
            ["exp"] = (now + _lifetime + AlmostASecond).ToUnixTimeSeconds(),
            ["revision"] = revision,
            ["username"] = user,
        };
        return Jwt.Sign(claims, _key, new JsonObject { ["typ"] = "JWT" });
    }

    /// <summary>Returns the token's user; null if the token is invalid or expired.</summary>
    public Caller? Verify(string token, DateTimeOffset now)
    {
        try
        {
            return Jwt.TryParse(token) is { } jwt && jwt.IsSignedBy(_key) ? ReadClaims(jwt.Claims, now.ToUnixTimeSeconds()) : null;
        }
        catch (Exception e) when (e is FormatException or KeyNotFoundException or InvalidOperationException or CryptographicException)
        {
            // A malformed token is simply invalid.
            return null;
        }
    }

    private static Caller? ReadClaims(JsonElement root, double now)
    {
        bool over = root.TryGetProperty("exp", out JsonElement end) && end.GetDouble() <= now;
        bool early = root.TryGetProperty("nbf", out JsonElement begin) && begin.GetDouble() > now;
        double revision = root.GetProperty("revision").GetDouble();
        return over || early || revision is not (>= 0 and < ulong.MaxValue)
            ? null
            : new Caller(root.GetProperty("username").GetString(), (ulong)revision);
    }

    private static JwtTokens Load(string method, TimeSpan lifetime, byte[] publicKey, byte[] privateKey)
    {
        if (method[0] == 'H')
        {
            return privateKey.Length > 0 ? new JwtTokens(new TokenKey(privateKey, method), lifetime, verifyOnly: false)
                : throw new FlagException("auth: missing key data");
        }

        if (publicKey.Length == 0 && privateKey.Length == 0)
        {
            throw new FlagException("auth: missing key data");
        }

        try
        {
            AsymmetricAlgorithm? shown = publicKey.Length == 0 ? null : Import(method, publicKey);
            AsymmetricAlgorithm? own = privateKey.Length == 0 ? null : Import(method, privateKey);
            if (shown is not null && own is not null
                && !shown.ExportSubjectPublicKeyInfo().AsSpan().SequenceEqual(own.ExportSubjectPublicKeyInfo()))
            {
                throw new FlagException("auth: public and private keys don't match");
            }

            return new JwtTokens(new TokenKey(own ?? shown!, algorithm: method), lifetime, verifyOnly: own is null);
        }
        catch (Exception e) when (e is ArgumentException or CryptographicException)
        {
            throw new FlagException($"auth: the key for {method} cannot be read: {e.Message}");
        }
    }

    // A certificate is accepted in place of its public key, as in golang-jwt.
    private static AsymmetricAlgorithm Import(string method, byte[] pem)
    {
        string text = Encoding.ASCII.GetString(pem);
        if (text.Contains("-----BEGIN CERTIFICATE-----", StringComparison.Ordinal))
        {
            using X509Certificate2 certificate = X509Certificate2.CreateFromPem(text);
            text = certificate.PublicKey.ExportSubjectPublicKeyInfo() is { Length: > 0 } key ? PemEncoding.WriteString("PUBLIC KEY", key)
                : text;
        }

        if (method[0] != 'E')
        {
            RSA rsa = RSA.Create();
            rsa.ImportFromPem(text);
            return rsa;
        }

        ECDsa curve = ECDsa.Create();
        curve.ImportFromPem(text);
        return curve;
    }

    private static byte[] ReadFile(string path) => path.Length == 0 ? [] : File.ReadAllBytes(path);
}
