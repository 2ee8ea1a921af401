using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;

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

    private readonly Dictionary<string, (string Path, JsonObject Settings)> _plugins = new(StringComparer.Ordinal);

    /// <param name="path">The configuration file. Empty: no plugin has settings.</param>
    /// <exception cref="FormatException">The file is invalid; the message names the field.</exception>
    public static AdmissionSettings Read(string path)
    {
        AdmissionSettings all = new();
        if (path.Length == 0)
        {
            return all;
        }

        JsonObject file = Document(path);
        if (file.Text("kind") != "AdmissionConfiguration"
            || !file.Text("apiVersion").StartsWith("apiserver.config.k8s.io/", StringComparison.Ordinal))
        {
            throw new FormatException($"{path}: must be an AdmissionConfiguration of apiserver.config.k8s.io/v1");
        }

        foreach (JsonObject plugin in (file.Array("plugins") ?? []).OfType<JsonObject>())
        {
            string name = plugin.Text("name"), other = plugin.Text("path");
            if (!Configurable.Contains(name))
            {
                throw new FormatException(
                    $"{path}: plugins: \"{name}\" has no settings in this server; only {string.Join(", ", Configurable)} have");
            }

            string from = other.Length == 0 ? path : Path.Combine(Path.GetDirectoryName(Path.GetFullPath(path))!, other);
            if ((plugin.Object("configuration") ?? (other.Length == 0 ? null : Document(from))) is { } settings)
            {
                all._plugins[name] = (from, settings);
            }
        }

        return all;
    }

    /// <summary>Returns a plugin's settings after checking their API group and kind, or null if the file has none for the plugin.</summary>
    public JsonObject? Of(string plugin, string group, string kind)
    {
        if (!_plugins.TryGetValue(plugin, out (string Path, JsonObject Settings) found))
        {
            return null;
        }

        return found.Settings.Text("kind") == kind && found.Settings.Text("apiVersion").StartsWith(group + "/", StringComparison.Ordinal)
            ? found.Settings
            : throw new FormatException($"{found.Path}: the settings of {plugin} must be a {kind} of {group}");
    }

    /// <summary>Returns the <c>staticManifestsDir</c> of a webhook or policy plugin; empty if it has none.</summary>
    /// <exception cref="FormatException">The plugin's settings are invalid.</exception>
    public string ManifestFolderOf(string plugin, string kind)
    {
        const string Credentials = "kubeConfigFile", Folder = "staticManifestsDir";
        JsonObject? settings = Of(plugin, "apiserver.config.k8s.io", kind);
        FieldPath path = FieldPath.New("configuration");
        List<FieldError> errors = [];
        errors.Only(path, settings, "apiVersion", "kind", Credentials, Folder);
        if (settings.Text(Credentials).Length > 0)
        {
            errors.Add(FieldError.Forbidden(path.Child(Credentials), "this server presents no credentials to admission webhooks"));
        }

        if (settings?[Folder] is { } folder && folder.AsText() is null)
        {
            errors.Add(FieldError.InvalidWithoutValue(path.Child(Folder), "must be a path"));
        }

        Demand(plugin, errors);
        return settings.Text(Folder);
    }

    /// <exception cref="FormatException">There are errors in the plugin's settings; the message lists all of them.</exception>
    public static void Demand(string plugin, IReadOnlyList<FieldError> errors)
    {
        if (errors.Count > 0)
        {
            throw new FormatException($"settings of the admission plugin {plugin}: {string.Join(", ", errors)}");
        }
    }

    private static JsonObject Document(string path)
    {
        try
        {
            return YamlToJson.Convert(File.ReadAllBytes(path), out _) as JsonObject ?? throw new FormatException($"{path}: is empty");
        }
        catch (StatusException e)
        {
            throw new FormatException($"{path}: {e.Message}");
        }
    }
}
