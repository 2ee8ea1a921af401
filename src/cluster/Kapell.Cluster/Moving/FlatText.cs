using System.Text;
using System.Text.Json.Nodes;
using Kapell.Cluster.Manifests;

namespace Kapell.Cluster.Moving;

/// <summary>
/// Writes a document as lines of <c>.path.to.field: value</c>, without list indexes. So one pattern finds a setting in a workload, in an
/// operator's object and in a chart's values.
/// </summary>
internal static class FlatText
{
    private const int PathMax = 300;

    /// <summary>Fields that ask nothing of a node.</summary>
    private static readonly string[] Skipped =
    [
        "status", "managedFields", "kubectl.kubernetes.io/last-applied-configuration", "openAPIV3Schema", "tolerations", "description",
        "preferredDuringSchedulingIgnoredDuringExecution",
    ];

    public static string Of(JsonNode? document)
    {
        StringBuilder text = new();
        Append(text, "", document);
        return text.ToString();
    }

    /// <summary>Flattens YAML. Any other text, such as a script or a template, only loses its comment lines.</summary>
    public static string OfText(string content, bool mayBeYaml) => mayBeYaml && Mappings(content) is { } documents ? Of(documents)
        : string.Join('\n', content.Split('\n').Where(static line => !line.TrimStart().StartsWith('#')));

    private static JsonArray? Mappings(string content)
    {
        try
        {
            List<JsonNode?> documents = ManifestFiles.Documents(Encoding.UTF8.GetBytes(content), "");
            return documents.Exists(static d => d is JsonValue) ? null : new JsonArray([.. documents]);
        }
        catch (FormatException)
        {
            return null;
        }
    }

    private static void Append(StringBuilder text, string path, JsonNode? node)
    {
        path = path[Math.Max(0, path.Length - PathMax)..];
        switch (node)
        {
            case JsonObject fields:
                foreach ((string name, JsonNode? value) in fields.Where(static f => !Skipped.Contains(f.Key)))
                {
                    Append(text, $"{path}.{name}", value);
                }

                break;
            case JsonArray items:
                foreach (JsonNode? item in items)
                {
                    Append(text, path, item);
                }

                break;
            case not null:
                bool holdsYaml = path.Split('.')[^1] is "values" or "valuesContent" or "patch" or "yaml" && node.ToString().Contains(':');
                text.Append(path).Append(": ").Append(OfText(node.ToString(), holdsYaml)).Append('\n');
                break;
        }
    }
}
