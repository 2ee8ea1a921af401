using Kapell.Base;

namespace Kapell.Etcd.Server.Authentication;

/// <summary>The authentication settings: token type and lifetime, bcrypt cost and client certificates.</summary>
internal sealed record AuthSettings
{
    public const int BcryptCostDefault = 10;
    private const int BcryptCostMin = 4;
    private const int BcryptCostMax = 31;

    public TokenKind Tokens { get; init; } = TokenKind.Simple;

    /// <summary>The JWT signer and verifier; set only when <see cref="Tokens"/> selects JWT.</summary>
    public JwtTokens? Jwt { get; init; }

    public TimeSpan SimpleTokenLifetime { get; init; } = TimeSpan.FromSeconds(300);

    public int BcryptCost { get; init; } = BcryptCostDefault;

    /// <summary>True if a client certificate's common name identifies the user when no token is sent.</summary>
    public bool UsesCertificates { get; init; }

    /// <summary>Reads <c>--auth-token</c>: a kind, then <c>,name=value</c>.</summary>
    /// <remarks>etcd: server/auth/store.go NewTokenProvider</remarks>
    /// <exception cref="FlagException">The option is invalid; the message matches etcd's.</exception>
    public static AuthSettings Parse(string tokenOption, TimeSpan lifetime, int bcryptCost, bool usesCertificates)
    {
        string[] parts = tokenOption.Split(',');
        Dictionary<string, string> options = new(StringComparer.Ordinal);
        foreach (string part in parts.Skip(1))
        {
            string[] pair = part.Split('=');
            if (pair.Length != 2 || !options.TryAdd(pair[0], pair[1]))
            {
                throw new FlagException("auth: invalid auth options");
            }
        }

        AuthSettings settings = new()
        {
            SimpleTokenLifetime = lifetime > TimeSpan.Zero ? lifetime : TimeSpan.FromSeconds(300),

            // A cost outside bcrypt's range falls back to the default.
            // etcd: server/auth/store.go NewAuthStore
            BcryptCost = bcryptCost is >= BcryptCostMin and <= BcryptCostMax ? bcryptCost : BcryptCostDefault,
            UsesCertificates = usesCertificates,
        };
        return parts[0] switch
        {
            "simple" => settings,
            "" => settings with { Tokens = TokenKind.None },
            "jwt" => settings with { Tokens = TokenKind.Jwt, Jwt = JwtTokens.Load(options) },
            _ => throw new FlagException("auth: invalid auth options"),
        };
    }
}

/// <summary>The kind of token that a client gets for its password.</summary>
internal enum TokenKind
{
    /// <summary>No tokens are issued, so password authentication is unusable.</summary>
    None,
    Simple,
    Jwt,
}
