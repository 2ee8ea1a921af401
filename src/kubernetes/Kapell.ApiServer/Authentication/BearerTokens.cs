using System.Security.Cryptography;
using System.Text;
using Kapell.ApiServer.Http;
using Kapell.Transport.Tokens;

namespace Kapell.ApiServer.Authentication;

/// <summary>
/// Authenticates bearer tokens: those of service accounts, bootstrap tokens, static tokens, and tokens of OpenID Connect issuers and
/// webhooks. Requests and TokenReview use it.
/// </summary>
internal sealed class BearerTokens(
    ServiceAccountTokens accounts, BootstrapTokens? bootstrap, StaticTokens? fixedTokens, TokenIssuers issuers, WebhookTokens? webhook,
    TimeProvider time)
{
    /// <summary>How long a successful authentication is cached, and so how long a deleted pod's token can still work.</summary>
    /// <remarks>Kubernetes: apiserver/pkg/authentication/token/cache/cached_token_authenticator.go</remarks>
    private static readonly TimeSpan Kept = TimeSpan.FromSeconds(10);

    private readonly TimedCache<AuthenticationResult> _verdicts = new(time);

    [ThreadStatic]
    private static IncrementalHash? _hash;

    public ServiceAccountTokens Accounts => accounts;

    public async ValueTask<AuthenticationResult> AuthenticateAsync(string token, IReadOnlyList<string> audiences,
        CancellationToken cancellation)
    {
        string key = string.Concat(DigestOf(token), " ", audiences is [var only] ? only : string.Join(' ', audiences));
        if (_verdicts.TryGet(key, out AuthenticationResult known))
        {
            return known;
        }

        AuthenticationResult result = await JudgeAsync(token, audiences, cancellation);
        if (result.User is null && webhook is not null
            && await webhook.AuthenticateAsync(token, audiences, cancellation) is { User: not null } other)
        {
            result = other;
        }

        if (result.User is null)
        {
            _verdicts.Remove(key);
            return result;
        }

        _verdicts.Set(key, result, Kept);
        return result;
    }

    private static string DigestOf(string token)
    {
        // Hashing in one call looks the algorithm up in OpenSSL each time, which costs several times the hash.
        _hash ??= IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        _hash.AppendData(Encoding.UTF8.GetBytes(token));
        return Convert.ToHexString(_hash.GetHashAndReset());
    }

    private async ValueTask<AuthenticationResult> JudgeAsync(string token, IReadOnlyList<string> audiences, CancellationToken cancellation)
    {
        Jwt? jwt = Jwt.TryParse(token);
        if (jwt is not null && accounts.IsOurs(jwt))
        {
            return await accounts.FaultAsync(jwt, audiences, cancellation) is { } fault ? AuthenticationResult.Fail(fault)
                : await accounts.UserOfAsync(jwt, cancellation);
        }

        // Tokens other than service account tokens are valid only for the API server's own audiences.
        if (!audiences.Any(accounts.ApiAudiences.Contains) && accounts.ApiAudiences.Count > 0)
        {
            return AuthenticationResult.Fail("token is not for the audiences");
        }

        if (fixedTokens?.Find(token) is { } user)
        {
            return AuthenticationResult.Of(user);
        }

        if (jwt is not null && await issuers.AuthenticateAsync(jwt, cancellation) is { } judged && judged != AuthenticationResult.NotMine)
        {
            return judged with { Audiences = audiences.Intersect(accounts.ApiAudiences) };
        }

        return bootstrap is null ? AuthenticationResult.Fail("unknown token") : await bootstrap.AuthenticateAsync(token, cancellation);
    }
}
