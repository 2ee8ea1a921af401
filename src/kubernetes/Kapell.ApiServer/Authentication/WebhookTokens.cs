using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Authentication;

/// <summary>Authenticates tokens by sending TokenReviews to the webhook of <c>--authentication-token-webhook-config-file</c>.</summary>
/// <remarks>Kubernetes: apiserver/plugin/pkg/authenticator/token/webhook</remarks>
/// <param name="server">The webhook.</param>
/// <param name="options">The TokenReview version and the cache TTLs.</param>
/// <param name="own">The audiences assumed if the response names none.</param>
/// <param name="time">The cache's clock.</param>
/// <param name="log">Logs failed calls.</param>
internal sealed class WebhookTokens(RemoteServer server, WebhookOptions options, IReadOnlyList<string> own, TimeProvider time, ILogger log)
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(10);
    private readonly TimedCache<AuthenticationResult> _answers = new(time);

    public async ValueTask<AuthenticationResult> AuthenticateAsync(string token, IReadOnlyList<string> audiences,
        CancellationToken cancellation)
    {
        string key = Convert.ToHexString(SHA256.HashData(Encoding.UTF8.GetBytes(token))) + ' ' + string.Join(' ', audiences);
        if (_answers.TryGet(key, out AuthenticationResult known))
        {
            return known;
        }

        JsonObject spec = new() { ["token"] = token };
        if (audiences.Count > 0)
        {
            spec["audiences"] = new JsonArray([.. audiences.Select(static a => (JsonNode)a)]);
        }

        try
        {
            JsonObject review = new() { ["kind"] = "TokenReview", ["apiVersion"] = "authentication.k8s.io/" + options.Version,
                ["spec"] = spec };
            AuthenticationResult result = ResultOf((await server.AskAsync(review, Patience, cancellation)).Object("status"), audiences);
            _answers.Set(key, result, result.User is null ? options.NoLife : options.YesLife);
            return result;
        }
        catch (RemoteFailedException e)
        {
            HttpLog.RemoteFailed(log, "the authentication webhook call failed", e.Message);
            return AuthenticationResult.Fail(e.Message);
        }
    }

    private AuthenticationResult ResultOf(JsonObject? status, IReadOnlyList<string> wanted)
    {
        string[] good = [.. wanted.Intersect(status.HasItems("audiences") ? status.Texts("audiences") : own)];
        if (!status.Bool("authenticated") || status.Object("user") is not { } user || user.Text("username").Length == 0)
        {
            return AuthenticationResult.Fail(status.Text("error") is { Length: > 0 } error ? error : "unknown token");
        }

        return wanted.Count > 0 && good.Length == 0 ? AuthenticationResult.Fail("token is not for the audiences")
            : AuthenticationResult.Of(new UserInfo
        {
            Name = user.Text("username"), Uid = user.Text("uid"), Groups = [.. user.Texts("groups")],
            Extra = (user.Object("extra") ?? []).ToDictionary(static e => e.Key,
                e => (IReadOnlyList<string>)[.. user.Object("extra").Texts(e.Key)], StringComparer.Ordinal),
        }) with { Audiences = good };
    }
}
