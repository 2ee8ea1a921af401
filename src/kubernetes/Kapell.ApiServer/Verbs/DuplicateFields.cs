using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.ApiServer.Verbs;

/// <summary>Finds duplicate keys in JSON objects, and reports them as upstream's strict decoding does (sigs.k8s.io/json).</summary>
internal static class DuplicateFields
{
    /// <summary>The maximum number of duplicates reported for one body.</summary>
    private const int ReportedMax = 100;

    /// <exception cref="JsonException">The JSON is malformed or too deep.</exception>
    /// <exception cref="InvalidOperationException">A name is not valid Unicode.</exception>
    public static List<string> In(byte[] json)
    {
        List<string> found = [];
        try
        {
            // Most bodies have no duplicate, and need no paths.
            JsonDocument.Parse(json, new JsonDocumentOptions { MaxDepth = JsonDepth.Inner, AllowDuplicateProperties = false }).Dispose();
        }
        catch (JsonException)
        {
            using JsonDocument document = JsonDocument.Parse(json, new JsonDocumentOptions { MaxDepth = JsonDepth.Inner });
            Walk(document.RootElement, "", found);
        }

        return found;
    }

    private static void Walk(JsonElement element, string path, List<string> found)
    {
        if (element.ValueKind == JsonValueKind.Array)
        {
            int i = 0;
            foreach (JsonElement item in element.EnumerateArray())
            {
                Walk(item, $"{path}[{i++}]", found);
            }
        }

        if (element.ValueKind != JsonValueKind.Object)
        {
            return;
        }

        HashSet<string> names = new(StringComparer.Ordinal);
        foreach (JsonProperty property in element.EnumerateObject())
        {
            string at = path.Length == 0 ? property.Name : path + "." + property.Name;
            if (!names.Add(property.Name) && found.Count < ReportedMax)
            {
                found.Add($"duplicate field \"{at}\"");
            }

            Walk(property.Value, at, found);
        }
    }
}
