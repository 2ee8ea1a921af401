using System.IO.Enumeration;
using System.Text;
using System.Text.Json;
using Kapell.Base;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>Registry credentials from image pull secrets. If several match an image, the longest path comes first.</summary>
/// <remarks>Kubernetes: pkg/credentialprovider/keyring.go</remarks>
internal sealed class RegistryKeyring
{
    private static readonly string[] DockerHub = ["docker.io", "index.docker.io", "registry-1.docker.io", "registry.hub.docker.com"];
    private readonly SortedDictionary<string, List<AuthConfig>> _entries = new(
        Comparer<string>.Create((a, b) => string.CompareOrdinal(b, a)));

    /// <summary>Adds the entries of a <c>dockerconfigjson</c> or <c>dockercfg</c> secret.</summary>
    /// <exception cref="JsonException">The secret holds no registry configuration.</exception>
    public void Add(KubeObject secret)
    {
        JsonElement data = secret.Root.Get("data");
        if (data.Get(".dockerconfigjson").TryGetBytesFromBase64Safe(out byte[] json))
        {
            using JsonDocument document = JsonDocument.Parse(json);
            AddAll(document.RootElement.Get("auths"));
        }
        else if (data.Get(".dockercfg").TryGetBytesFromBase64Safe(out json))
        {
            using JsonDocument document = JsonDocument.Parse(json);
            AddAll(document.RootElement);
        }
        else
        {
            throw new JsonException("neither .dockerconfigjson nor .dockercfg is in it");
        }
    }

    /// <param name="image">The image as written in the pod; without a registry, Docker Hub is assumed.</param>
    public IReadOnlyList<AuthConfig> Lookup(string image) =>
        ImageName.Repository(image).Split('/', 2) is [var host, var path] ? Lookup(host, path) : [];

    /// <param name="host">A registry's host. One without a dot is not taken for a user of Docker Hub, as it is in an image's name.</param>
    public IReadOnlyList<AuthConfig> Lookup(string host, string path) => [.. (DockerHub.Contains(host) ? DockerHub : [host])
        .SelectMany(h => _entries.Where(e => Matches(e.Key, $"{h}/{path}")).SelectMany(static e => e.Value)).Distinct()];

    public bool IsEmpty => _entries.Count == 0;

    /// <summary>Adds a JSON map from image patterns to credentials.</summary>
    public void AddAll(JsonElement registries)
    {
        if (registries.ValueKind != JsonValueKind.Object)
        {
            return;
        }

        foreach (JsonProperty entry in registries.EnumerateObject())
        {
            AuthConfig auth = Read(entry.Value);
            if (auth.CalculateSize() == 0)
            {
                continue; // docker login leaves an empty entry when a helper program keeps the password
            }

            string key = Key(entry.Name);
            if (!_entries.TryGetValue(key, out List<AuthConfig>? list))
            {
                _entries[key] = list = [];
            }

            list.Add(auth);
        }
    }

    // "https://index.docker.io/v1/" is what docker login writes for the host index.docker.io.
    private static string Key(string registry)
    {
        string key = registry;
        foreach (string scheme in (ReadOnlySpan<string>)["https://", "http://"])
        {
            key = key.StartsWith(scheme, StringComparison.Ordinal) ? key[scheme.Length..] : key;
        }

        int slash = key.IndexOf('/', StringComparison.Ordinal);
        string host = slash < 0 ? key : key[..slash];
        string path = slash < 0 ? "" : key[slash..];
        path = path.StartsWith("/v1/", StringComparison.Ordinal) || path.StartsWith("/v2/", StringComparison.Ordinal) ? path[3..] : path;
        return path == "/" ? host : host + path;
    }

    /// <summary>
    /// Whether an image matches a pattern: the host label by label with <c>*</c> as a wildcard, the port exactly, and the path by prefix.
    /// </summary>
    public static bool Matches(string pattern, string image)
    {
        (string[] wanted, string wantedPort, string wantedPath) = Split(pattern);
        (string[] have, string port, string path) = Split(image);
        return wantedPort == port && wanted.Length == have.Length && path.StartsWith(wantedPath, StringComparison.Ordinal)
            && wanted.Zip(have).All(p => FileSystemName.MatchesSimpleExpression(p.First, p.Second, ignoreCase: false));
    }

    private static (string[] Host, string Port, string Path) Split(string name)
    {
        int slash = name.IndexOf('/', StringComparison.Ordinal);
        string[] host = (slash < 0 ? name : name[..slash]).Split(':', 2);
        return (host[0].Split('.'), host.Length > 1 ? host[1] : "", slash < 0 ? "" : name[slash..]);
    }

    private static AuthConfig Read(JsonElement entry)
    {
        // Go reads JSON keys in any case.
        string Field(string name) => entry.ValueKind != JsonValueKind.Object ? "" : entry.EnumerateObject()
            .Where(p => p.Name.Equals(name, StringComparison.OrdinalIgnoreCase) && p.Value.ValueKind == JsonValueKind.String)
            .Select(static p => p.Value.ToString()).LastOrDefault("");
        AuthConfig auth = new()
        {
            Username = Field("username"), Password = Field("password"), IdentityToken = Field("identitytoken"),
            RegistryToken = Field("registrytoken"),
        };
        string coded = string.Concat(Field("auth").Where(static c => !char.IsWhiteSpace(c))).Replace('-', '+').Replace('_', '/');
        byte[] both = new byte[coded.Length];
        if (GoBase64.TryDecode(coded.PadRight((coded.Length + 3) / 4 * 4, '='), both, out int length) && length > 0)
        {
            string[] parts = Encoding.UTF8.GetString(both, 0, length).Split(':', 2);
            auth.Username = parts[0];
            auth.Password = parts.Length > 1 ? parts[1].TrimEnd('\0') : "";
        }

        return auth;
    }
}
