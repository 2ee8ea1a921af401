using Kapell.ApiServer.Http;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Authentication;

/// <summary>Finds the bearer token of a request: the Authorization header, or the WebSocket subprotocol browsers must use.</summary>
internal sealed class TokenAuthenticator(BearerTokens tokens) : IAuthenticator
{
    private const string AddressKey = "kapell.io/address";

    public async ValueTask<AuthenticationResult> AuthenticateAsync(HttpContext context, CancellationToken cancellation)
    {
        string? token = FromHeader(context.Request) ?? FromSubprotocol(context.Request);
        AuthenticationResult result = token is null ? AuthenticationResult.NotMine
            : await tokens.AuthenticateAsync(token, tokens.Accounts.ApiAudiences, cancellation);
        return result.User is { } user && user.Name.StartsWith(BootstrapTokens.UserPrefix, StringComparison.Ordinal)
            ? result with { User = WithAddress(user, context) } : result;
    }

    /// <summary>
    /// Adds the client's IP address to a bootstrap token's user. CSRs record it, so an approver sees the requesting machine.
    /// </summary>
    private static UserInfo WithAddress(UserInfo user, HttpContext context) => user with
    {
        Extra = new Dictionary<string, IReadOnlyList<string>> { [AddressKey] = [ClientAddress.Of(context)] },
    };

    private static string? FromHeader(HttpRequest request)
    {
        string text = request.Headers.Authorization.ToString().Trim();
        int space = text.IndexOf(' ', StringComparison.Ordinal);
        if (space <= 0 || !text.AsSpan(0, space).Equals("bearer", StringComparison.OrdinalIgnoreCase))
        {
            return null;
        }

        string token = text[(space + 1)..].Trim();
        return token.Length == 0 ? null : token;
    }

    private static string? FromSubprotocol(HttpRequest request)
    {
        foreach (string? value in request.Headers.SecWebSocketProtocol)
        {
            foreach (string protocol in (value ?? "").Split(',', StringSplitOptions.TrimEntries))
            {
                if (protocol.StartsWith(CallerCredentials.TokenProtocol, StringComparison.Ordinal))
                {
                    return Decode(protocol[CallerCredentials.TokenProtocol.Length..]);
                }
            }
        }

        return null;
    }

    /// <summary>Decodes base64url. Invalid text is returned unchanged, and then fails as an unknown token with 401.</summary>
    private static string Decode(string text) => System.Buffers.Text.Base64Url.IsValid(text)
        ? System.Text.Encoding.UTF8.GetString(System.Buffers.Text.Base64Url.DecodeFromChars(text)) : text;
}

/// <summary>
/// The last authenticator: decides whether a request without credentials continues as system:anonymous or fails with 401. With the
/// AlwaysAllow authorizer only the health and version paths are open; upstream disables anonymous requests there.
/// </summary>
/// <param name="anonymous">Whether a path is open to system:anonymous.</param>
/// <param name="everythingAllowed">True if the authorizers allow every request.</param>
internal sealed class NoCredentialsAuthenticator(Func<string, bool> anonymous, bool everythingAllowed) : IAuthenticator
{
    public ValueTask<AuthenticationResult> AuthenticateAsync(HttpContext context, CancellationToken cancellation) =>
        ValueTask.FromResult(anonymous(context.Request.Path.Value ?? "/")
            && (!everythingAllowed || IsPublic(context.Request.Path.Value ?? ""))
            ? AuthenticationResult.NotMine
            : AuthenticationResult.Fail("no credentials"));

    private static bool IsPublic(string path) => path.TrimEnd('/') is "/healthz" or "/livez" or "/readyz" or "/version";
}
