using Kapell.ApiServer.Http;

namespace Kapell.ApiServer.Authorization;

/// <summary>An authorizer that decides synchronously from in-memory state, such as RBAC and Node.</summary>
internal interface IMemoryAuthorizer : IAuthorizer
{
    AuthorizationResult Decide(AuthorizationAttributes request);

    ValueTask<AuthorizationResult> IAuthorizer.AuthorizeAsync(AuthorizationAttributes request, CancellationToken cancellation) =>
        ValueTask.FromResult(Decide(request));
}

/// <summary>Consults authorizers in order until one allows or denies, and collects their reasons.</summary>
/// <remarks>Kubernetes: apiserver/pkg/authorization/union</remarks>
internal sealed class AuthorizerUnion(IReadOnlyList<IAuthorizer> rules) : IAuthorizer
{
    public const string PrivilegedGroup = "system:masters";

    public async ValueTask<AuthorizationResult> AuthorizeAsync(AuthorizationAttributes request, CancellationToken cancellation)
    {
        if (request.User.Groups.Contains(PrivilegedGroup))
        {
            return AuthorizationResult.Allow();
        }

        List<string>? reasons = null;
        foreach (IAuthorizer rule in rules)
        {
            AuthorizationResult decision = await rule.AuthorizeAsync(request, cancellation);
            if (decision.Allowed)
            {
                return decision;
            }

            if (decision.Reason.Length > 0)
            {
                (reasons ??= []).Add(decision.Reason);
            }

            if (decision.Denied)
            {
                return AuthorizationResult.Deny(string.Join('\n', reasons ?? []));
            }
        }

        return AuthorizationResult.NoOpinion(string.Join('\n', reasons ?? []));
    }
}

/// <summary>The authorizer of --authorization-mode=AlwaysAllow.</summary>
internal sealed class AlwaysAllowRule : IMemoryAuthorizer
{
    public AuthorizationResult Decide(AuthorizationAttributes request) => AuthorizationResult.Allow();
}

/// <summary>The authorizer of --authorization-mode=RBAC.</summary>
internal sealed class RbacRule(RbacIndex index) : IMemoryAuthorizer
{
    public AuthorizationResult Decide(AuthorizationAttributes request)
    {
        List<string> errors = [];
        if (index.Visit(request.User.Name, request.User.Groups, request.Namespace, r => r.Allows(request), errors) is { } reason)
        {
            return AuthorizationResult.Allow(reason);
        }

        return AuthorizationResult.NoOpinion(errors.Count switch
        {
            0 => "",
            1 => "RBAC: " + errors[0],
            _ => "RBAC: [" + string.Join(", ", errors.Distinct()) + "]",
        });
    }
}

/// <summary>The authorizer of --authorization-mode=AlwaysDeny.</summary>
internal sealed class AlwaysDenyRule : IMemoryAuthorizer
{
    public AuthorizationResult Decide(AuthorizationAttributes request) => AuthorizationResult.NoOpinion("Everything is forbidden.");
}
