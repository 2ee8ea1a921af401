using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Kapell.ApiServer.Authentication;

/// <summary>
/// Wraps the other authenticators: authenticates the caller with them, then returns the user in the <c>Impersonate-*</c> headers if the
/// caller may impersonate that user.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/filters/impersonation</remarks>
internal sealed class ImpersonatingAuthenticator(IReadOnlyList<IAuthenticator> inner, IAuthorizer access) : IAuthenticator
{
    private const string Prefix = "Impersonate-";
    private const string UserHeader = "Impersonate-User";
    private const string GroupHeader = "Impersonate-Group";
    private const string UidHeader = "Impersonate-Uid";
    private const string ExtraPrefix = "Impersonate-Extra-";
    private const string AuthenticationGroup = "authentication.k8s.io";

    public async ValueTask<AuthenticationResult> AuthenticateAsync(HttpContext context, CancellationToken cancellation)
    {
        AuthenticationResult refused = AuthenticationResult.NotMine;
        foreach (IAuthenticator authenticator in inner)
        {
            AuthenticationResult result = await authenticator.AuthenticateAsync(context, cancellation);
            if (result.User is { } user)
            {
                return AuthenticationResult.Of(
                    IsAsked(context.Request.Headers) ? await ImpersonateAsync(context, user, cancellation) : user);
            }

            refused = refused.Failure is null || result.IsTold ? result : refused;
        }

        return refused;
    }

    private static bool IsAsked(IHeaderDictionary headers)
    {
        foreach (string header in headers.Keys)
        {
            if (header.StartsWith(Prefix, StringComparison.OrdinalIgnoreCase))
            {
                return true;
            }
        }

        return false;
    }

    private async ValueTask<UserInfo> ImpersonateAsync(HttpContext context, UserInfo caller, CancellationToken cancellation)
    {
        IHeaderDictionary headers = context.Request.Headers;
        string name = headers[UserHeader].ToString();
        string uid = headers[UidHeader].ToString();
        string[] groups = [.. headers[GroupHeader].OfType<string>()];
        Dictionary<string, IReadOnlyList<string>> extra = ExtraOf(headers);
        if (name.Length == 0)
        {
            // Impersonate-Group, -Uid and -Extra require Impersonate-User.
            return groups.Length == 0 && uid.Length == 0 && extra.Count == 0
                ? caller
                : throw new StatusException(Status.InternalError("requested [{...}] without impersonating a user"));
        }

        UserInfo asking = caller.Groups.Contains(UserInfo.AllAuthenticated) ? caller
            : caller with { Groups = [.. caller.Groups, UserInfo.AllAuthenticated] };
        UserInfo wanted = new() { Name = name, Uid = uid, Groups = groups, Extra = extra };
        try
        {
            await DemandUnconstrainedAsync(asking, wanted, cancellation);
        }
        catch (StatusException e) when (e.Status.Code == 403 && context.Features.Get<RequestInfo>() is { } info)
        {
            if (await new ConstrainedImpersonation(access).GroupsAsync(asking, wanted, info, cancellation) is not { } granted)
            {
                throw;
            }

            groups = granted;
        }

        RemoveHeaders(headers);
        context.Features.Set(new Impersonator(asking));
        return wanted with { Groups = GroupsOf(name, ServiceAccountTokens.AccountOf(name), groups) };
    }

    /// <summary>Requires the unconstrained verb impersonate on the user name, the UID, each group and each extra.</summary>
    private async ValueTask DemandUnconstrainedAsync(UserInfo asking, UserInfo wanted, CancellationToken cancellation)
    {
        (string name, string uid) = (wanted.Name, wanted.Uid);
        await DemandAsync(ServiceAccountTokens.AccountOf(name) is { } key
            ? new AuthorizationAttributes { User = asking, Verb = "impersonate", Version = "v1", Resource = "serviceaccounts",
                Namespace = key.Namespace, Name = key.Name }
            : new AuthorizationAttributes { User = asking, Verb = "impersonate", Version = "v1", Resource = "users", Name = name },
            cancellation);
        foreach (string group in wanted.Groups)
        {
            await DemandAsync(new AuthorizationAttributes { User = asking, Verb = "impersonate", Version = "v1", Resource = "groups",
                Name = group }, cancellation);
        }

        if (uid.Length > 0)
        {
            await DemandAsync(new AuthorizationAttributes
            {
                User = asking, Verb = "impersonate", Group = AuthenticationGroup, Version = "v1", Resource = "uids", Name = uid,
            }, cancellation);
        }

        foreach ((string extraKey, string value) in wanted.Extra.SelectMany(e => e.Value.Select(v => (e.Key, v))))
        {
            await DemandAsync(new AuthorizationAttributes
            {
                User = asking, Verb = "impersonate", Group = AuthenticationGroup, Version = "v1", Resource = "userextras",
                Subresource = extraKey, Name = value,
            }, cancellation);
        }
    }

    private async ValueTask DemandAsync(AuthorizationAttributes wanted, CancellationToken cancellation)
    {
        AuthorizationResult decision = await access.AuthorizeAsync(wanted, cancellation);
        if (!decision.Allowed)
        {
            string why = decision.Reason.Length > 0 ? wanted.Denial() + ": " + decision.Reason : wanted.Denial();
            throw new StatusException(Status.Forbidden(new GroupResource(wanted.Group, wanted.Resource), wanted.Name, why));
        }
    }

    private static string[] GroupsOf(string name, ObjectKey? account, string[] groups)
    {
        if (account is { } key && groups.Length == 0)
        {
            groups = [ServiceAccountTokens.GroupAll, ServiceAccountTokens.GroupAll + ":" + key.Namespace];
        }

        if (name == UserInfo.Anonymous)
        {
            return groups.Contains(UserInfo.AllUnauthenticated) ? groups : [.. groups, UserInfo.AllUnauthenticated];
        }

        return groups.Contains(UserInfo.AllAuthenticated) || groups.Contains(UserInfo.AllUnauthenticated) ? groups
            : [.. groups, UserInfo.AllAuthenticated];
    }

    private static Dictionary<string, IReadOnlyList<string>> ExtraOf(IHeaderDictionary headers)
    {
        Dictionary<string, IReadOnlyList<string>> extra = new(StringComparer.Ordinal);
        foreach ((string header, StringValues values) in headers)
        {
            if (header.StartsWith(ExtraPrefix, StringComparison.OrdinalIgnoreCase))
            {
                string key = Uri.UnescapeDataString(header[ExtraPrefix.Length..].ToLowerInvariant());
                extra[key] = [.. extra.GetValueOrDefault(key, []), .. values.OfType<string>()];
            }
        }

        return extra;
    }

    private static void RemoveHeaders(IHeaderDictionary headers)
    {
        foreach (string header in headers.Keys.Where(k => k.StartsWith(Prefix, StringComparison.OrdinalIgnoreCase)).ToArray())
        {
            headers.Remove(header);
        }
    }
}
