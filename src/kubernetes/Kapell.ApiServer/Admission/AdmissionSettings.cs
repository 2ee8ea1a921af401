using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.ApiServer.Admission;

/// <summary>The per-plugin settings from the file of <c>--admission-control-config-file</c>.</summary>
/// <remarks>Kubernetes: apiserver/pkg/admission/config.go</remarks>
internal sealed class AdmissionSettings
{
    private static readonly string[] Configurable =
    [
        "EventRateLimit", "MutatingAdmissionPolicy", "MutatingAdmissionWebhook", "PodSecurity", "ValidatingAdmissionPolicy",
        "ValidatingAdmissionWebhook",
    ];

    private static readonly SettingsShape Shape =
        SettingsShape.Of("{apiVersion: string, kind: string, plugins: [{name: string, path: string, configuration: {'*': any}}]}");

    private static readonly SettingsShape ExtensionShape =
        SettingsShape.Of("{apiVersion: string, kind: string, kubeConfigFile: string, staticManifestsDir: string}");

    private readonly Dictionary<string, SettingsDocument> _plugins = new(StringComparer.Ordinal);

    /// <param name="path">The configuration file. Empty: no plugin has settings.</param>
    /// <exception cref="FormatException">The file is invalid; the message names the field.</exception>
    public static AdmissionSettings Read(string path)
    {
        AdmissionSettings all = new();
        if (path.Length == 0)
        {
            return all;
        }

        SettingsDocument file = SettingsDocument.Load(path, File.OpenRead)
            .OfKind("AdmissionConfiguration", ConfigurationFile.V1, "apiserver.k8s.io/v1alpha1");
        HashSet<string> names = new(StringComparer.Ordinal);
        foreach ((FieldPath at, JsonObject plugin) in file.Read(Shape).ItemsAt(FieldPath.Root, "plugins"))
        {
            string name = plugin.Text("name"), other = plugin.Text("path");
            if (!Configurable.Contains(name))
            {
                throw file.Wrong($"{at}.name", $"\"{name}\" has no settings in this server; only {string.Join(", ", Configurable)} have");
            }

            if (!names.Add(name))
            {
                throw file.Wrong($"{at}.name", $"{name} has settings twice; merge them");
            }

            if (plugin.Object("configuration") is { } embedded)
            {
                all._plugins[name] = file.Part($"{at}.configuration", embedded);
            }
            else if (other.Length > 0)
            {
                string beside = Path.Combine(Path.GetDirectoryName(Path.GetFullPath(path))!, other);
                all._plugins[name] = SettingsDocument.Load(beside, File.OpenRead);
            }
        }

        return all;
    }

    /// <summary>Returns a plugin's settings, or null if the file has none for the plugin.</summary>
    public SettingsDocument? Of(string plugin) => _plugins.GetValueOrDefault(plugin);

    /// <summary>Returns the <c>staticManifestsDir</c> of a webhook or policy plugin; empty if it has none.</summary>
    /// <exception cref="FormatException">The plugin's settings are invalid.</exception>
    public string ManifestFolderOf(string plugin, string kind)
    {
        if (Of(plugin) is not { } document)
        {
            return "";
        }

        JsonObject settings = document.OfKind(kind, ConfigurationFile.V1, "apiserver.config.k8s.io/v1alpha1").Read(ExtensionShape);
        if (settings.Text("kubeConfigFile").Length > 0)
        {
            throw document.Wrong("kubeConfigFile", "this server presents no credentials to admission webhooks");
        }

        return settings.Text("staticManifestsDir");
    }
}
