namespace Kapell.ApiServer.Http;

/// <summary>The settings of one OpenID Connect issuer (--oidc-*).</summary>
public sealed record OidcOptions
{
    /// <summary>The issuer's https URL, which must equal the <c>iss</c> claim of its tokens.</summary>
    public required string IssuerUrl { get; init; }

    /// <summary>The client ID, which must be one of a token's audiences.</summary>
    public required string ClientId { get; init; }

    /// <summary>The path of the CA bundle for the issuer's TLS certificate. Empty: the system's trust store.</summary>
    public string CaFile { get; init; } = "";

    /// <summary>The claim that holds the user name.</summary>
    public string UsernameClaim { get; init; } = "sub";

    /// <summary>The prefix of user names. Empty: the issuer URL and '#', unless the claim is <c>email</c>. <c>-</c>: no prefix.</summary>
    public string UsernamePrefix { get; init; } = "";

    /// <summary>The claim that holds the user's groups. Empty: groups are not read.</summary>
    public string GroupsClaim { get; init; } = "";

    /// <summary>The prefix of group names.</summary>
    public string GroupsPrefix { get; init; } = "";

    /// <summary>The claims that a token must have, with their required values.</summary>
    public IReadOnlyList<(string Claim, string Value)> RequiredClaims { get; init; } = [];

    /// <summary>The accepted JWS signature algorithms.</summary>
    public IReadOnlyList<string> SigningAlgorithms { get; init; } = ["RS256"];
}
