using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.Kinds.Resources.ApiExtensions;

/// <summary>Resolves field paths such as <c>.spec.labels['a.b']</c> in a CRD's schema.</summary>
internal static partial class SchemaPaths
{
    /// <returns>The field's schema; null if the path is malformed or the field does not exist.</returns>
    public static JsonObject? Find(JsonObject schema, string path)
    {
        JsonObject? at = schema;
        int end = 0;
        foreach (Match part in Part().Matches(path))
        {
            if (part.Index != end)
            {
                return null;
            }

            string name = part.Groups["name"].Success ? part.Groups["name"].Value : part.Groups["key"].Value;
            at = at.Object("properties")?[name] as JsonObject ?? at.Object("additionalProperties");
            end = part.Index + part.Length;
        }

        return end == path.Length && end > 0 ? at : null;
    }

    [GeneratedRegex(@"\.(?<name>[A-Za-z_$][\w$-]*)|\['(?<key>[^']+)'\]")]
    private static partial Regex Part();
}
