using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Settings;

namespace Kapell.ApiServer.Http;

/// <summary>Helpers for the configuration files of the group apiserver.config.k8s.io.</summary>
internal static class ConfigurationFile
{
    public const string V1 = Group + "v1";
    private const string Group = "apiserver.config.k8s.io/";

    /// <summary>Parses a kind of file that has the versions v1, v1beta1 and v1alpha1.</summary>
    /// <exception cref="FormatException">The file is malformed, or has another kind or version.</exception>
    public static SettingsDocument Parse(string path, ReadOnlySpan<byte> content, string kind) =>
        SettingsDocument.Parse(path, content).OfKind(kind, V1, Group + "v1beta1", Group + "v1alpha1");

    /// <summary>Returns the objects of a list field with their paths.</summary>
    public static List<(FieldPath At, JsonObject Item)> ItemsAt(this JsonObject? o, FieldPath path, string name) =>
        [.. o.Items(name).Select((item, i) => (path.Child(name).Index(i), item))];
}
