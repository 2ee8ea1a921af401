using System.Net;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Kapell.Transport.Tokens;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Authentication;

/// <summary>Serves TokenReview: authenticates a bearer token and returns its user.</summary>
internal sealed class TokenReviewEndpoint(BearerTokens tokens) : ISubresourceEndpoint
{
    private const string ApiGroup = "authentication.k8s.io";

    public GroupResource Resource => new(ApiGroup, "tokenreviews");

    public string Subresource => "";

    public EndpointDiscovery Discovery => new(
        new GroupVersionResource(ApiGroup, "v1", "tokenreviews"), "tokenreviews", "tokenreview", false,
        new GroupVersionKind(ApiGroup, "v1", "TokenReview"), ["create"]);

    public bool LongRunning(RequestInfo info) => false;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        JsonObject review = await EndpointJson.ReadAsync(context, ApiGroup + "/v1", "TokenReview", cancellation);
        JsonObject spec = review.ObjectOrNew("spec");
        string token = spec.Text("token");
        if (token.Length == 0)
        {
            throw new StatusException(Status.BadRequest("token is required for TokenReview in authentication"));
        }

        string[] wanted = [.. (spec.Array("audiences") ?? []).Select(a => a.AsText()).OfType<string>()];
        IReadOnlyList<string> audiences = wanted.Length > 0 ? wanted : tokens.Accounts.ApiAudiences;
        AuthenticationResult result = await tokens.AuthenticateAsync(token, audiences, cancellation);
        JsonObject status = [];
        if (result.User is { } found)
        {
            IEnumerable<string> matched = result.Audiences
                ?? audiences.Intersect(Jwt.TryParse(token) is { } jwt && jwt.Audiences.Count > 0 ? jwt.Audiences
                    : tokens.Accounts.ApiAudiences);
            status["authenticated"] = true;
            status["user"] = UserJson.Of(
                found.Groups.Contains(UserInfo.AllAuthenticated) ? found
                    : found with { Groups = [.. found.Groups, UserInfo.AllAuthenticated] });
            status["audiences"] = new JsonArray([.. matched.Select(a => (JsonNode)a)]);
        }
        else
        {
            status["user"] = new JsonObject();
            status["error"] = "[invalid bearer token, " + result.Failure + "]";
        }

        review["status"] = status;
        review.ObjectOrNew("metadata");
        await EndpointJson.WriteAsync(context, StatusCodes.Status201Created, review, cancellation);
    }
}

/// <summary>Serves SelfSubjectReview: returns the caller's user info (kubectl auth whoami).</summary>
internal sealed class SelfReviewEndpoint(TimeProvider time) : ISubresourceEndpoint
{
    private const string ApiGroup = "authentication.k8s.io";
    private const string Plural = "selfsubjectreviews";

    public GroupResource Resource => new(ApiGroup, Plural);

    public string Subresource => "";

    public EndpointDiscovery Discovery => new(
        new GroupVersionResource(ApiGroup, "v1", Plural), Plural, "selfsubjectreview", false,
        new GroupVersionKind(ApiGroup, "v1", "SelfSubjectReview"), ["create"]);

    public bool LongRunning(RequestInfo info) => false;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        JsonObject review = await EndpointJson.ReadAsync(context, ApiGroup + "/v1", "SelfSubjectReview", cancellation);
        review.ObjectOrNew("metadata")["creationTimestamp"] = KubeTime.Format(time.GetUtcNow());
        review["status"] = new JsonObject { ["userInfo"] = UserJson.Of(user) };
        await EndpointJson.WriteAsync(context, StatusCodes.Status201Created, review, cancellation);
    }
}

/// <summary>
/// Serves /.well-known/openid-configuration and /openid/v1/jwks, so that third parties can verify service account tokens.
/// </summary>
/// <param name="document">Called for each request, because an external signer rotates its keys.</param>
internal sealed class IssuerDiscoveryEndpoint(string path, string mediaType, Func<JsonObject> document) : IPathEndpoint
{
    public string Path => path;

    public async Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancellation)
    {
        byte[] body = JsonBytes.Of(document());
        context.Response.ContentType = mediaType;
        context.Response.Headers.CacheControl = "public, max-age=3600";
        context.Response.ContentLength = body.Length;
        await context.Response.BodyWriter.WriteAsync(body, cancellation);
    }

    public static IEnumerable<IPathEndpoint> For(ServiceAccountTokens tokens, ServerOptions options)
    {
        yield return new IssuerDiscoveryEndpoint("/openid/v1/jwks", "application/jwk-set+json",
            () => new JsonObject { ["keys"] = new JsonArray([.. tokens.Signer.Published.Select(k => (JsonNode)k.ToJwk())]) });
        yield return new IssuerDiscoveryEndpoint("/.well-known/openid-configuration", "application/json", () => new JsonObject
        {
            ["issuer"] = tokens.Issuer,
            ["jwks_uri"] = options.ServiceAccountJwksUri is { Length: > 0 } given ? given
                : $"https://{AuthorityOf(options)}/openid/v1/jwks",
            ["response_types_supported"] = new JsonArray("id_token"),
            ["subject_types_supported"] = new JsonArray("public"),
            ["id_token_signing_alg_values_supported"] = new JsonArray(
                [.. tokens.Signer.Published.Select(k => k.Algorithm).Distinct().Select(a => (JsonNode)a)]),
        });
    }

    private static string AuthorityOf(ServerOptions options)
    {
        string host = options.ExternalHostname.Length > 0 ? options.ExternalHostname
            : options.AdvertiseAddress.Length > 0 ? options.AdvertiseAddress : "127.0.0.1";
        return !host.StartsWith('[') && IPAddress.TryParse(host, out IPAddress? address)
            ? new IPEndPoint(address, options.SecurePort).ToString()
            : host.Contains(':', StringComparison.Ordinal) && !host.EndsWith(']') ? host : $"{host}:{options.SecurePort}";
    }
}
