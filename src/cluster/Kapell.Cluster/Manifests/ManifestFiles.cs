using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Yaml;

namespace Kapell.Cluster.Manifests;

/// <summary>Reads the objects of YAML and JSON files.</summary>
internal static class ManifestFiles
{
    private static readonly string[] Endings = [".yaml", ".yml", ".json"];

    public static bool IsManifest(string file) => Endings.Contains(Path.GetExtension(file), StringComparer.OrdinalIgnoreCase);

    /// <param name="place">A file, or a folder that is read recursively.</param>
    /// <exception cref="FileNotFoundException">The file is missing, or the folder has no manifests.</exception>
    public static IReadOnlyList<JsonObject> Read(string place)
    {
        string[] files = !Directory.Exists(place) ? [place]
            : [.. Directory.EnumerateFiles(place, "*", SearchOption.AllDirectories).Where(IsManifest).Order(StringComparer.Ordinal)];
        return files.Length == 0
            ? throw new FileNotFoundException($"{Path.GetFullPath(place)} holds no file that ends with {string.Join(", ", Endings)}")
            : [.. files.SelectMany(f => Parse(File.ReadAllBytes(f), f))];
    }

    /// <exception cref="FormatException">A document is not a Kubernetes object. The message names the source.</exception>
    public static IReadOnlyList<JsonObject> Parse(ReadOnlySpan<byte> text, string source)
    {
        List<JsonObject> objects = [];
        foreach (JsonNode document in Documents(text, source).OfType<JsonNode>())
        {
            if (document is JsonObject list && ((string?)list["kind"])?.EndsWith("List", StringComparison.Ordinal) == true
                && list["items"] is JsonArray items)
            {
                objects.AddRange(items.OfType<JsonObject>().Select(i => i.DeepClone().AsObject()));
            }
            else if (document is JsonObject { } one && one["kind"] is JsonValue && one["apiVersion"] is JsonValue)
            {
                objects.Add(one);
            }
            else
            {
                throw new FormatException($"{source}: this is not a Kubernetes object, as it has no apiVersion and kind{Hint(document)}");
            }
        }

        return objects;
    }

    /// <exception cref="FormatException">The text is neither YAML nor JSON.</exception>
    public static List<JsonNode?> Documents(ReadOnlySpan<byte> text, string source)
    {
        try
        {
            return YamlToJson.ConvertAll(text);
        }
        catch (StatusException e)
        {
            throw new FormatException($"{source}: {e.Message}", e);
        }
    }

    // Names no value: the file may be an inventory with passwords.
    private static string Hint(JsonNode document) =>
        (document as JsonObject)?.FirstOrDefault().Key is { Length: <= 100 } key ? $"; its first key is {key}" : "";
}
