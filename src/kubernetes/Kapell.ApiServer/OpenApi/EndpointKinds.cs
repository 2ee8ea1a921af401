using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;

namespace Kapell.ApiServer.OpenApi;

/// <summary>
/// Describes kinds that are served but not stored, such as bindings and reviews, as resource definitions, so that <c>kubectl explain</c>
/// knows them.
/// </summary>
internal static class EndpointKinds
{
    public static IEnumerable<ResourceDefinition> Of(IEnumerable<ISubresourceEndpoint> endpoints) => endpoints
        .Select(static e => e.Discovery).Where(static d => d.Verbs.Count > 0 && !d.Name.Contains('/', StringComparison.Ordinal))
        .Select(static d => new ResourceDefinition
        {
            Group = d.Resource.Group, Version = d.Resource.Version, Kind = d.Kind.Kind, Plural = d.Name, Singular = d.Singular,
            Namespaced = d.Namespaced, Verbs = d.Verbs,
            SchemaName = PathDocuments.SchemaNameOf(d.Kind), StorageKey = "",
        });
}
