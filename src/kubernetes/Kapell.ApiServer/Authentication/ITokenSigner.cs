using System.Text.Json.Nodes;
using Kapell.Transport.Tokens;

namespace Kapell.ApiServer.Authentication;

/// <summary>The holder of the keys of service account tokens: key files, or an external signer.</summary>
internal interface ITokenSigner
{
    bool CanSign { get; }

    /// <summary>The keys that OpenID discovery lists.</summary>
    IReadOnlyList<TokenKey> Published { get; }

    /// <summary>The longest lifetime of a token that the signer supports.</summary>
    TimeSpan LifeMax { get; }

    /// <summary>Returns the signed token in compact form.</summary>
    ValueTask<string> SignAsync(JsonObject claims, CancellationToken cancellation);

    /// <summary>True if one of the keys verifies the token's signature.</summary>
    ValueTask<bool> VerifyAsync(Jwt token, CancellationToken cancellation);
}
