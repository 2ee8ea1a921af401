using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>
/// The result of one <see cref="IAuthenticator"/>: a user, no opinion (both null), or a failure. A failure leads to 401 unless another
/// authenticator accepts the request.
/// </summary>
public readonly record struct AuthenticationResult(UserInfo? User, string? Failure)
{
    /// <summary>The audiences for which the token is valid; null if they are to be read from the token itself.</summary>
    public IEnumerable<string>? Audiences { get; init; }

    /// <summary>True if the failure's text is sent to the client, which is safe once the client has proved its identity.</summary>
    public bool IsTold { get; init; }

    /// <summary>The result for a request without credentials that this authenticator handles.</summary>
    public static AuthenticationResult NotMine => default;

    /// <summary>Creates a successful result.</summary>
    public static AuthenticationResult Of(UserInfo user) => new(user, null);

    /// <summary>Creates the result for invalid credentials.</summary>
    public static AuthenticationResult Fail(string why) => new(null, why);
}

/// <summary>
/// An authentication method, such as client certificates or tokens. Authenticators are tried in order until one returns a user; the server
/// then adds the group <c>system:authenticated</c>. Must be safe for concurrent use.
/// </summary>
public interface IAuthenticator
{
    /// <summary>Authenticates a request from its credentials.</summary>
    ValueTask<AuthenticationResult> AuthenticateAsync(HttpContext context, CancellationToken cancel);
}

/// <summary>The user and the action that an authorizer decides on, like upstream's authorizer.Attributes.</summary>
public sealed record AuthorizationAttributes
{
    /// <summary>The user whose action is authorized.</summary>
    public required UserInfo User { get; init; }

    /// <summary>The API verb, or the lower-case HTTP method of a non-resource request.</summary>
    public required string Verb { get; init; }

    /// <summary>The object's namespace; empty for cluster-scoped resources and for requests across all namespaces.</summary>
    public string Namespace { get; init; } = "";

    /// <summary>The API group; empty for the core group.</summary>
    public string Group { get; init; } = "";

    /// <summary>The API version, such as <c>v1</c>.</summary>
    public string Version { get; init; } = "";

    /// <summary>The plural resource name, such as <c>pods</c>.</summary>
    public string Resource { get; init; } = "";

    /// <summary>The subresource, such as <c>status</c>; empty for the resource itself.</summary>
    public string Subresource { get; init; } = "";

    /// <summary>The object's name; empty for a request on a whole collection.</summary>
    public string Name { get; init; } = "";

    /// <summary>True for a request for an API resource, false if <see cref="Path"/> is to be authorized.</summary>
    public bool IsResourceRequest { get; init; } = true;

    /// <summary>The URL path, by which non-resource requests are authorized.</summary>
    public string Path { get; init; } = "";

    /// <summary>The request's unparsed field selector, which the Node authorizer and webhooks use.</summary>
    public string FieldSelector { get; init; } = "";

    /// <summary>The request's unparsed label selector, which is passed to webhooks.</summary>
    public string LabelSelector { get; init; } = "";

    /// <summary>True for the verbs get, list and watch.</summary>
    public bool IsReadOnly => Verb is "get" or "list" or "watch";

    /// <summary>Creates the attributes of a user's request.</summary>
    public static AuthorizationAttributes Of(UserInfo user, RequestInfo info) => new()
    {
        User = user, Verb = info.Verb, Namespace = info.Namespace, Group = info.Group, Version = info.Version, Resource = info.Resource,
        Subresource = info.Subresource, Name = info.Name, IsResourceRequest = info.IsResourceRequest, Path = info.Path,
        FieldSelector = info.FieldSelector, LabelSelector = info.LabelSelector,
    };
}

/// <summary>An authorizer's decision.</summary>
public enum Decision
{
    /// <summary>The next authorizer decides. If none allows the request, it is refused.</summary>
    NoOpinion,

    /// <summary>The request is allowed.</summary>
    Allow,

    /// <summary>The request is refused, and no other authorizer is consulted.</summary>
    Deny,
}

/// <summary>An authorization decision and its reason. The reason of a refusal is sent to the client.</summary>
public readonly record struct AuthorizationResult(Decision Decision, string Reason)
{
    /// <summary>True if the request is allowed.</summary>
    public bool Allowed => Decision == Decision.Allow;

    /// <summary>True for an explicit denial, false for both allow and no opinion.</summary>
    public bool Denied => Decision == Decision.Deny;

    /// <summary>Creates a result that allows the request.</summary>
    public static AuthorizationResult Allow(string reason = "") => new(Decision.Allow, reason);

    /// <summary>Creates a result that leaves the request to the next authorizer.</summary>
    public static AuthorizationResult NoOpinion(string reason = "") => new(Decision.NoOpinion, reason);

    /// <summary>Creates an explicit denial, after which no other authorizer is consulted. Only webhooks deny.</summary>
    public static AuthorizationResult Deny(string reason) => new(Decision.Deny, reason);
}

/// <summary>Decides whether a user may perform an action: RBAC, a webhook, or a chain that stops at the first allow or deny.</summary>
public interface IAuthorizer
{
    /// <summary>Decides whether the user in the attributes may perform their action.</summary>
    ValueTask<AuthorizationResult> AuthorizeAsync(AuthorizationAttributes attributes, CancellationToken cancel);
}
