using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.Kubelet.Runtime;

/// <summary>A credential provider plugin: an executable that returns registry credentials for images that match its patterns.</summary>
internal sealed record CredentialProvider(
    string Name, string ApiVersion, IReadOnlyList<string> Patterns, TimeSpan CacheFor, IReadOnlyList<string> Arguments,
    IReadOnlyList<KeyValuePair<string, string>> Variables);

/// <summary>Reads the files of <c>--image-credential-provider-config</c>.</summary>
internal static class CredentialProviderConfig
{
    private const string Group = "credentialprovider.kubelet.k8s.io/";

    private static readonly SettingsShape Shape = SettingsShape.Of("""
        apiVersion: string
        kind: string
        providers:
        - {name: string, apiVersion: string, matchImages: [string], defaultCacheDuration: duration, args: [string],
          env: [{name: string, value: string}], tokenAttributes: any}
        """);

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
                SettingsDocument document = SettingsDocument.Load(file, File.OpenRead).OfKind("CredentialProviderConfig",
                    "kubelet.config.k8s.io/v1", "kubelet.config.k8s.io/v1beta1", "kubelet.config.k8s.io/v1alpha1");
                JsonObject root = document.Read(Shape);
                Require(root.HasItems("providers"), document, "providers", "at least one is required");
                foreach ((int i, JsonObject json) in root.Items("providers").Index())
                {
                    CredentialProvider provider = Provider(document.Part($"providers[{i}]", json), json, programFolder);
                    Require(!all.Exists(p => p.Name == provider.Name), document, $"providers[{i}].name", $"{provider.Name} is named twice");
                    all.Add(provider);
                }
            }
            catch (FormatException e)
            {
                throw new KubeletStartException("--image-credential-provider-config " + e.Message);
            }
        }

        return all;
    }

    private static CredentialProvider Provider(SettingsDocument at, JsonObject json, string programFolder)
    {
        string name = json.Text("name"), version = json.Text("apiVersion");
        Require(!name.Contains('/', StringComparison.Ordinal) && File.Exists(Path.Combine(programFolder, name)),
            at, "name", $"there is no program \"{name}\" in {programFolder}");
        Require(version is Group + "v1" or Group + "v1beta1" or Group + "v1alpha1", at, "apiVersion", $"must be {Group}v1");
        Require(json.HasItems("matchImages") && json.Has("defaultCacheDuration"),
            at, "", "matchImages and defaultCacheDuration are needed");
        Require(!json.Has("tokenAttributes"), at, "tokenAttributes", "is refused: providers get no tokens of service accounts here");
        TimeSpan cacheFor = GoDuration.Parse(json.Text("defaultCacheDuration"));
        Require(cacheFor >= TimeSpan.Zero, at, "defaultCacheDuration", "must not be negative");
        return new CredentialProvider(
            name, version, [.. json.Texts("matchImages")], cacheFor, [.. json.Texts("args")],
            [.. json.Items("env").Select(static v => KeyValuePair.Create(v.Text("name"), v.Text("value")))]);
    }

    private static void Require(bool holds, SettingsDocument document, string field, string message)
    {
        if (!holds)
        {
            throw document.Wrong(field, message);
        }
    }
}
