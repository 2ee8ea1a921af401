using Kapell.ApiServer.Aggregation;
using Kapell.ApiServer.Discovery;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.UsageMetrics;

namespace Kapell.ApiServer;

/// <summary>
/// An immutable snapshot of the served resources, with their discovery and OpenAPI documents. A request uses one snapshot from start to
/// end.
/// </summary>
public sealed class Catalogue
{
    private readonly HashSet<(string Group, string Version)> _versions;

    private Catalogue(ResourceSet resources, IReadOnlyList<ISubresourceEndpoint> endpoints, DiscoveryDocuments discovery,
        OpenApiDocuments openApi)
    {
        _versions = [.. resources.All.Select(r => (r.Group, r.Version)),
            .. endpoints.Select(e => (e.Discovery.Resource.Group, e.Discovery.Resource.Version))];
        Resources = resources;
        Discovery = discovery;
        OpenApi = openApi;
    }

    /// <summary>The served built-in and custom resources.</summary>
    public ResourceSet Resources { get; }

    /// <summary>The OpenAPI documents of the served resources.</summary>
    public OpenApiDocuments OpenApi { get; }

    internal DiscoveryDocuments Discovery { get; }

    /// <summary>True when something is served under this group and version.</summary>
    public bool Knows(string group, string version) => _versions.Contains((group, version));

    internal static Catalogue Of(IReadOnlyList<ResourceDefinition> resources, IReadOnlyList<ISubresourceEndpoint> endpoints,
        IReadOnlyList<AggregatedApi> aggregated)
    {
        ResourceSet set = new(resources);
        if (aggregated.Any(static a => a.Group == UsageEndpoint.Group))
        {
            // Clients choose the newest listed version: the built-in v1 would bypass a metrics-server that serves only v1beta1.
            endpoints = [.. endpoints.Where(static e => e is not UsageEndpoint)];
        }

        return new Catalogue(set, endpoints, new DiscoveryDocuments(set, endpoints, aggregated),
            new OpenApiDocuments(BuiltinSchemas.Set, [.. set.All, .. EndpointKinds.Of(endpoints)]));
    }
}
