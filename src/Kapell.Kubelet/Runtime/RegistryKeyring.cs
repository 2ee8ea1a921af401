using System.IO.Enumeration;
using System.Text;
using System.Text.Json;
using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>Registry credentials from image pull secrets. If several match an image, the longest path comes first.</summary>
/// <remarks>Kubernetes: pkg/credentialprovider/keyring.go</remarks>
internal sealed class RegistryKeyring
{
    private const string DefaultRegistry = "index.docker.io";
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
    public IReadOnlyList<AuthConfig> Lookup(string image)
    {
        string name = ImageName.Repository(image);
        List<AuthConfig> found = [.. _entries.Where(e => Matches(e.Key, name)).SelectMany(e => e.Value)];
        bool isDefault = name.StartsWith("docker.io/", StringComparison.Ordinal)
            || name.StartsWith(DefaultRegistry + "/", StringComparison.Ordinal);
        return found.Count == 0 && isDefault && _entries.TryGetValue(DefaultRegistry, out List<AuthConfig>? usual) ? usual : found;
    }

    /// <summary>Adds a JSON map from image patterns to credentials.</summary>
    public void AddAll(JsonElement registries)
    {
        if (registries.ValueKind != JsonValueKind.Object)
        {
            return;
        }

        foreach (JsonProperty entry in registries.EnumerateObject())
        {
            string key = Key(entry.Name);
            if (!_entries.TryGetValue(key, out List<AuthConfig>? list))
            {
                _entries[key] = list = [];
            }

            list.Add(Read(entry.Value));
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
        AuthConfig auth = new() { Username = entry.Text("username"), Password = entry.Text("password"),
            IdentityToken = entry.Text("identitytoken") };
        if (entry.Get("auth").TryGetBytesFromBase64Safe(out byte[] both) && both.Length > 0)
        {
            string[] parts = Encoding.UTF8.GetString(both).Split(':', 2);
            auth.Username = parts[0];
            auth.Password = parts.Length > 1 ? parts[1].TrimEnd('\0') : "";
        }

        return auth;
    }
}
