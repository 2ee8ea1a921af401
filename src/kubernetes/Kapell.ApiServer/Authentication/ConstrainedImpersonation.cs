using Kapell.ApiServer.Http;
using Kapell.Machinery;

namespace Kapell.ApiServer.Authentication;

/// <summary>
/// Authorizes impersonation that is limited to certain requests (KEP-5284). The caller needs <c>impersonate:MODE</c> on the identity, and
/// <c>impersonate-on:MODE:VERB</c> on the requested resource.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/filters/impersonation/mode.go</remarks>
internal sealed class ConstrainedImpersonation(IAuthorizer access)
{
    /// <returns>The groups of the impersonated user; null if no mode allows the request.</returns>
    public async ValueTask<string[]?> GroupsAsync(UserInfo caller, UserInfo wanted, RequestInfo info, CancellationToken cancellation)
    {
        AuthorizationAttributes request = AuthorizationAttributes.Of(caller, info);
        AuthorizationAttributes Identity(string resource, string name) =>
            new() { User = caller, Verb = "", Group = "authentication.k8s.io", Version = "v1", Resource = resource, Name = name };

        // Nodes and service accounts have fixed groups, so only their names can be impersonated.
        bool isNameOnly = wanted is { Uid: "", Groups.Count: 0, Extra.Count: 0 };
        if (wanted.Name.StartsWith(RemovedNodes.NodePrefix, StringComparison.Ordinal))
        {
            string node = wanted.Name[RemovedNodes.NodePrefix.Length..];
            bool runsThere = ServiceAccountTokens.AccountOf(caller.Name) is not null
                && caller.Extra.GetValueOrDefault(ServiceAccountTokens.NodeNameExtra) is [string own] && own == node;
            return isNameOnly && Names.IsDns1123Subdomain(node).Count == 0
                && ((runsThere && await AllowsAsync("associated-node", request, [Identity("nodes", "*")], cancellation))
                    || await AllowsAsync("arbitrary-node", request, [Identity("nodes", node)], cancellation)) ? ["system:nodes"] : null;
        }

        if (ServiceAccountTokens.AccountOf(wanted.Name) is { } account)
        {
            return isNameOnly && await AllowsAsync("serviceaccount", request,
                [Identity("serviceaccounts", account.Name) with { Namespace = account.Namespace }], cancellation) ? [] : null;
        }

        // system:masters would bypass authorization of the impersonated user, and an empty name would match any rule without names.
        bool isValid = !wanted.Groups.Any(static g => g is "" or UserInfo.Masters)
            && wanted.Extra.All(static e => e.Key.IndexOf('/', StringComparison.Ordinal) > 0 && !e.Value.Contains(""));
        AuthorizationAttributes[] parts =
        [
            Identity("users", wanted.Name), .. wanted.Groups.Select(g => Identity("groups", g)),
            .. wanted.Uid.Length > 0 ? [Identity("uids", wanted.Uid)] : Array.Empty<AuthorizationAttributes>(),
            .. wanted.Extra.SelectMany(e => e.Value.Select(v => Identity("userextras", v) with { Subresource = e.Key })),
        ];
        return isValid && await AllowsAsync("user-info", request, parts, cancellation) ? [.. wanted.Groups] : null;
    }

    private async ValueTask<bool> AllowsAsync(string mode, AuthorizationAttributes request, AuthorizationAttributes[] identity,
        CancellationToken cancellation)
    {
        foreach (AuthorizationAttributes needed in identity.Select(part => part with { Verb = $"impersonate:{mode}" })
            .Prepend(request with { Verb = $"impersonate-on:{mode}:{request.Verb}" }))
        {
            if (!(await access.AuthorizeAsync(needed, cancellation)).Allowed)
            {
                return false;
            }
        }

        return true;
    }
}
