namespace Kapell.ApiServer.Registry;

/// <summary>
/// The <c>--runtime-config</c> flag, which enables and disables APIs. The most specific key wins: resource, then group version, then stage
/// (<c>api/ga</c>, <c>api/beta</c>, <c>api/alpha</c>), then <c>api/all</c>. By default only stable APIs are on.
/// </summary>
public sealed class RuntimeConfig
{
    private readonly Dictionary<string, bool> _says = new(StringComparer.Ordinal);

    /// <summary>Parses the flag's entries; throws <c>FlagException</c> for an invalid value or for disabling v1.</summary>
    /// <param name="words">Entries such as <c>api/beta=true</c>, <c>apps/v1/deployments=false</c> or <c>v1=true</c>.</param>
    public RuntimeConfig(IReadOnlyList<string> words)
    {
        foreach (string word in words)
        {
            int equals = word.IndexOf('=', StringComparison.Ordinal);
            string key = equals < 0 ? word : word[..equals];
            string value = equals < 0 ? "" : word[(equals + 1)..];
            if (value is not ("" or "true" or "false" or "1" or "0"))
            {
                throw new Base.FlagException($"invalid value for --runtime-config: {word}: the value must be true or false");
            }

            _says[key is "v1" or "api/v1" ? "/v1" : key] = value is not ("false" or "0");
        }

        if (_says.GetValueOrDefault("/v1", true) == false)
        {
            throw new Base.FlagException("--runtime-config cannot switch off v1: the cluster's own components need it");
        }
    }

    /// <summary>Returns the keys that match no known API, so that the server can report them.</summary>
    public IEnumerable<string> Unknown(IReadOnlyList<ResourceDefinition> known)
    {
        HashSet<string> keys = ["api/all", "api/ga", "api/beta", "api/alpha",
            .. known.SelectMany(static d => (string[])[VersionOf(d), $"{VersionOf(d)}/{d.Plural}"])];
        return _says.Keys.Where(k => !keys.Contains(k));
    }

    /// <summary>True if the resource is enabled.</summary>
    public bool Serves(ResourceDefinition resource)
    {
        string version = VersionOf(resource);
        bool isBeta = resource.Version.Contains("beta", StringComparison.Ordinal);
        // api/all and api/ga do not disable the core group: everything else depends on namespaces, pods and services.
        return Says($"{version}/{resource.Plural}") ?? Says(version) ?? (resource.Group.Length == 0 ? true : (bool?)null)
            ?? Says(isBeta ? "api/beta" : "api/ga") ?? Says("api/all") ?? !isBeta;
    }

    private static string VersionOf(ResourceDefinition resource) => $"{resource.Group}/{resource.Version}";

    private bool? Says(string key) => _says.TryGetValue(key, out bool says) ? says : null;
}
