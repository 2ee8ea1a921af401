using Kapell.Machinery;
using Microsoft.AspNetCore.Http;

namespace Kapell.ApiServer.Http;

/// <summary>The discovery entry of an <see cref="ISubresourceEndpoint"/>.</summary>
/// <param name="Name">The subresource's or resource's plural name: <c>pods/log</c>, <c>selfsubjectaccessreviews</c>.</param>
/// <param name="Verbs">The verbs that discovery lists. The router refuses all others.</param>
public sealed record EndpointDiscovery(
    GroupVersionResource Resource, string Name, string Singular, bool Namespaced, GroupVersionKind Kind, IReadOnlyList<string> Verbs)
{
    /// <summary>The resource's short names for kubectl.</summary>
    public IReadOnlyList<string> ShortNames { get; init; } = [];
}

/// <summary>
/// Serves a subresource with its own logic (pods/log, pods/binding, serviceaccounts/token), or a resource that is not stored
/// (selfsubjectaccessreviews). Called after authentication and authorization; writes the response itself. A <see cref="StatusException"/>
/// becomes the response if nothing was sent yet.
/// </summary>
public interface ISubresourceEndpoint
{
    /// <summary>The group and plural resource of the endpoint. <see cref="Discovery"/> has the version.</summary>
    GroupResource Resource { get; }

    /// <summary>The subresource's name; empty if the endpoint serves the resource itself.</summary>
    string Subresource { get; }

    /// <summary>The endpoint's entry in the discovery documents.</summary>
    EndpointDiscovery Discovery { get; }

    /// <summary>
    /// True for streaming requests (log -f, exec, attach, portforward, proxy), which are exempt from the request timeout and the in-flight
    /// limits.
    /// </summary>
    bool LongRunning(RequestInfo info);

    /// <summary>True if the endpoint negotiates the response format itself, because it supports Table output.</summary>
    bool HasTables => false;

    /// <summary>Handles an authorized request and writes the response.</summary>
    Task HandleAsync(HttpContext context, RequestInfo info, UserInfo user, CancellationToken cancel);
}
