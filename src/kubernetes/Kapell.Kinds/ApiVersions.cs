using Kapell.ApiServer.Registry;

namespace Kapell.Kinds;

/// <summary>
/// Derives the resource definitions of a kind whose beta version has the same fields as its stable version, and the same storage.
/// </summary>
internal static class ApiVersions
{
    /// <summary>The number of minor releases between the deprecation of a beta API and its removal.</summary>
    private const int ReleasesUntilRemoval = 3;

    /// <summary>Returns the resource definition of the beta version.</summary>
    /// <param name="deprecatedIn">The minor release that deprecated the version; null if it is not deprecated yet.</param>
    /// <param name="namesReplacement">True if upstream's warning names the stable version.</param>
    public static ResourceDefinition BetaOf(ResourceDefinition stable, string version, int? deprecatedIn, bool namesReplacement)
    {
        string beta = $"{stable.Group}/{version}", v1 = stable.GroupVersionKind.ApiVersion;
        return stable with
        {
            Version = version,
            SchemaName = stable.SchemaName.Replace(".v1.", $".{version}.", StringComparison.Ordinal),
            Subresources = [.. stable.Subresources.Select(s => s with { Kind = s.Kind with { Version = version } })],
            Deprecation = deprecatedIn is not { } minor ? null
                : $"{beta} {stable.Kind} is deprecated in v1.{minor}+, unavailable in v1.{minor + ReleasesUntilRemoval}+"
                    + (namesReplacement ? $"; use {v1} {stable.Kind}" : ""),
            FromStorage = o => o["apiVersion"] = beta,
            ToStorage = stable.ToStorage ?? (o => o["apiVersion"] = v1),
        };
    }

    /// <summary>
    /// Returns the v1 definition with v1beta1 as its storage version, so that a release that knows only v1beta1 can read the objects after
    /// a rollback. Objects stored as v1 are read too.
    /// </summary>
    public static ResourceDefinition StoredAsBeta(ResourceDefinition stable) => stable with
    {
        FromStorage = o => o["apiVersion"] = stable.GroupVersionKind.ApiVersion,
        ToStorage = o => o["apiVersion"] = stable.Group + "/v1beta1",
    };
}
