using Kapell.ApiServer.Http;
using Kapell.Base;

namespace Kapell.ApiServer.Authorization;

/// <summary>Extension methods on <see cref="AuthorizationAttributes"/> that the authorizers share.</summary>
internal static class AttributesReading
{
    public static string CombinedResource(this AuthorizationAttributes request) =>
        request.Subresource.Length == 0 ? request.Resource : request.Resource + "/" + request.Subresource;

    /// <summary>The message of a 403 response, in upstream's words.</summary>
    /// <remarks>Kubernetes: apiserver/pkg/endpoints/handlers/responsewriters forbiddenMessage</remarks>
    public static string Denial(this AuthorizationAttributes request)
    {
        string user = GoQuote.Of(request.User.Name);
        if (!request.IsResourceRequest)
        {
            return $"User {user} cannot {request.Verb} path {GoQuote.Of(request.Path)}";
        }

        string what = $"User {user} cannot {request.Verb} resource {GoQuote.Of(request.CombinedResource())} in API group "
            + $"{GoQuote.Of(request.Group)}";
        return request.Namespace.Length > 0 ? $"{what} in the namespace {GoQuote.Of(request.Namespace)}" : what + " at the cluster scope";
    }
}
