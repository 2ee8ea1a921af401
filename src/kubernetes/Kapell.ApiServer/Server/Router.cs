using Kapell.ApiServer.Aggregation;
using Kapell.ApiServer.History;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.UsageMetrics;
using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Server;

/// <summary>
/// Resolves a request, once. A handler is chosen only if the path has exactly the scope, name and verb that the handler serves. The
/// attributes that are authorized and audited are therefore the ones that the handler acts on.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/endpoints/installer.go registerResourceHandlers</remarks>
internal sealed class Router(IEnumerable<ISubresourceEndpoint> endpoints, CatalogueSource source, ApiServiceController aggregation)
{
    // Kubernetes: apiserver/pkg/server/handler.go serviceErrorHandler
    public static readonly Status NoSuchResource = new()
    {
        Code = 404, Reason = "NotFound", Message = "the server could not find the requested resource",
    };

    private static readonly Status NotAllowed = new()
    {
        Code = 405, Reason = "MethodNotAllowed", Message = "the server does not allow this method on the requested resource",
    };

    private readonly Dictionary<(GroupVersionResource, string Subresource), (ISubresourceEndpoint Handler, Shape Shape)> _endpoints =
        endpoints.ToDictionary(static e => (e.Discovery.Resource, e.Subresource),
            static e => (e, new Shape(e.Discovery.Namespaced, e.Discovery.Verbs, IsProxy: e.Subresource == "proxy")));

    public Route Resolve(HttpContext context)
    {
        RequestTarget.Reread(context);
        PastMoment.TakeFrom(context);
        string method = context.Request.Method;
        RequestInfo info = RequestInfo.Parse(method, context.Request.Path.Value ?? "/", context.Request.Query);
        if (HasDotSegment(info) || info.Path.StartsWith("//", StringComparison.Ordinal))
        {
            return new Route.Refused(info, null);
        }

        if (aggregation.Find(info.Path) is { } api)
        {
            return new Route.Aggregated(info, api);
        }

        return info.IsResourceRequest ? ResolveResource(info, method, source.Current) : new Route.Page(info);
    }

    private Route ResolveResource(RequestInfo info, string method, Catalogue catalogue)
    {
        GroupVersionResource resource = new(info.Group, info.Version, info.Resource);
        // An APIService for one version of the metrics API replaces all built-in versions, so that autoscalers fall back to it.
        if (_endpoints.TryGetValue((resource, info.Subresource), out (ISubresourceEndpoint Handler, Shape Shape) endpoint)
            && (info.Group != UsageEndpoint.Group || catalogue.Knows(info.Group, info.Version)))
        {
            return RefusalOf(info, method, endpoint.Shape) is { } refusal ? new Route.Refused(info, refusal, IsKnownResource: true)
                : new Route.Endpoint(info, endpoint.Handler);
        }

        if (!catalogue.Resources.TryGet(resource, out ResourceDefinition? definition))
        {
            return new Route.Refused(info, catalogue.Knows(info.Group, info.Version) ? NoSuchResource : null);
        }

        SubresourceDefinition? sub = info.Subresource.Length == 0 ? null
            : definition.Subresources.FirstOrDefault(s => s.Name == info.Subresource);
        if (info.Subresource.Length > 0 && sub is null or { PrepareForUpdate: null, View: null })
        {
            return new Route.Refused(info, NoSuchResource);
        }

        // As upstream, a custom resource ignores an empty namespace in its path.
        info = definition.Custom is not null && info.Namespace.Length == 0 ? info with { IsBelowNamespace = false } : info;
        return RefusalOf(info, method, new Shape(definition.Namespaced, sub?.Verbs ?? definition.Verbs)) is { } status
            ? new Route.Refused(info, status, IsKnownResource: true) : new Route.Stored(info, definition, sub);
    }

    /// <returns>404 if the resource has no such path, 405 if the path has no such verb, otherwise null.</returns>
    private static Status? RefusalOf(RequestInfo info, string method, Shape shape)
    {
        bool isCollection = info.Parts.Count == 1, isSubresource = info.Subresource.Length > 0;
        bool isAllNamespaces = shape.Namespaced && info.Namespace.Length == 0;
        // A Namespace is authorized as if it were in itself. Every other cluster-scoped object needs cluster-wide rights.
        bool isInScope = shape.Namespaced ? (isAllNamespaces ? isCollection && shape.Verbs.Contains("list") : info.IsBelowNamespace)
            : !info.IsBelowNamespace && (info.Namespace.Length == 0 || info is { Group: "", Resource: "namespaces" });
        bool isWhole = isCollection
            || (info.NameInPath && (info.Parts.Count == (isSubresource ? 3 : 2) || shape.IsProxy) && (isSubresource || shape.HasItems));
        if (!isInScope || !isWhole || (info.VerbInPath && (info.Verb != "watch" || !shape.Verbs.Contains("watch"))))
        {
            return NoSuchResource;
        }

        bool fits = info.Verb switch
        {
            _ when shape.IsProxy => info.Verb.Length > 0 || method == "OPTIONS",
            "list" or "watch" => method is "GET" or "HEAD",
            "create" => (isCollection || isSubresource) && !isAllNamespaces,
            "deletecollection" => !isAllNamespaces,
            _ => !isCollection,
        };
        return fits && (shape.IsProxy || shape.Verbs.Contains(info.Verb)) ? null : NotAllowed;
    }

    /// <summary>True if a segment is <c>.</c> or <c>..</c>, except in the path that a proxy passes to its backend.</summary>
    private static bool HasDotSegment(RequestInfo info)
    {
        ReadOnlySpan<char> path = info.Path.AsSpan(0, info.Path.Length - (info.Subresource == "proxy" ? info.Subpath.Length : 0));
        foreach (Range segment in path.Split('/'))
        {
            if (path[segment] is "." or "..")
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>The paths and verbs of a resource or subresource.</summary>
    /// <param name="IsProxy">True if any method is served, and the path may go on after the subresource.</param>
    private readonly record struct Shape(bool Namespaced, IReadOnlyList<string> Verbs, bool IsProxy = false)
    {
        /// <summary>False for reviews and bindings, which are only posted to their collection.</summary>
        public bool HasItems => Verbs is not ["create"];
    }
}
