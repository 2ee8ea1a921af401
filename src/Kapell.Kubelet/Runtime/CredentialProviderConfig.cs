using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;

namespace Kapell.Kubelet.Runtime;

/// <summary>A credential provider plugin: an executable that returns registry credentials for images that match its patterns.</summary>
internal sealed record CredentialProvider(
    string Name, string ApiVersion, IReadOnlyList<string> Patterns, TimeSpan CacheFor, IReadOnlyList<string> Arguments,
    IReadOnlyList<KeyValuePair<string, string>> Variables);

/// <summary>Reads the files of <c>--image-credential-provider-config</c>.</summary>
internal static class CredentialProviderConfig
{
    private const string Group = "credentialprovider.kubelet.k8s.io/";

    /// <param name="path">A file or folder; empty to use no providers.</param>
    /// <exception cref="KubeletStartException">The configuration is invalid; the message names the file and the problem.</exception>
    public static IReadOnlyList<CredentialProvider> Read(string path, string programFolder)
    {
        IEnumerable<string> files = path.Length == 0 ? [] : !Directory.Exists(path) ? [path]
            : Directory.EnumerateFiles(path).Where(static f => Path.GetExtension(f) is ".json" or ".yaml" or ".yml")
                .Order(StringComparer.Ordinal);
        List<CredentialProvider> all = [];
        foreach (string file in files)
        {
            try
            {
                JsonNode? root = YamlToJson.Convert(File.ReadAllBytes(file), out _);
                Require(root.Text("kind") == "CredentialProviderConfig" && root.HasItems("providers"),
                    "a CredentialProviderConfig with providers is expected");
                foreach (CredentialProvider provider in root.Items("providers").Select(p => Provider(p, programFolder)))
                {
                    Require(!all.Exists(p => p.Name == provider.Name), $"the provider {provider.Name} is named twice");
                    all.Add(provider);
                }
            }
            catch (Exception e) when (e is FormatException or IOException or UnauthorizedAccessException or StatusException
                or JsonException)
            {
                throw new KubeletStartException($"--image-credential-provider-config {file}: {e.Message}");
            }
        }

        return all;
    }

    private static CredentialProvider Provider(JsonObject json, string programFolder)
    {
        string name = json.Text("name"), version = json.Text("apiVersion");
        Require(!name.Contains('/', StringComparison.Ordinal) && File.Exists(Path.Combine(programFolder, name)),
            $"there is no program \"{name}\" in {programFolder}");
        Require(version is Group + "v1" or Group + "v1beta1" or Group + "v1alpha1", $"{name}: apiVersion must be {Group}v1");
        Require(json.HasItems("matchImages") && json.Has("defaultCacheDuration"),
            $"{name}: matchImages and defaultCacheDuration are needed");
        Require(!json.Has("tokenAttributes"), $"{name}: tokenAttributes is refused: providers get no tokens of service accounts here");
        return new CredentialProvider(
            name, version, [.. json.Texts("matchImages")], GoDuration.Parse(json.Text("defaultCacheDuration")), [.. json.Texts("args")],
            [.. json.Items("env").Select(static v => KeyValuePair.Create(v.Text("name"), v.Text("value")))]);
    }

    private static void Require(bool holds, string message)
    {
        if (!holds)
        {
            throw new FormatException(message);
        }
    }
}
