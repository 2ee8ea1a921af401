using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace Kapell.Differential.Harness;

/// <summary>A path, such as <c>.spec.ports[0].name</c>, at which two documents differ. Null and an absent field are the same.</summary>
internal sealed record JsonDifference(string Path, JsonNode? Ours, JsonNode? Upstream)
{
    private const int ShownMax = 300;
    private static readonly JsonSerializerOptions Readable = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <summary>True if both values are absent, empty or zero.</summary>
    public bool IsBetweenZeros => IsZero(Ours) && IsZero(Upstream);

    /// <summary>Compares two documents. Lists of different lengths are one difference.</summary>
    public static IEnumerable<JsonDifference> Between(JsonNode? ours, JsonNode? upstream, string path = "")
    {
        if (ours is JsonObject left && upstream is JsonObject right)
        {
            return left.Concat(right).Select(static field => field.Key).Distinct().Order(StringComparer.Ordinal)
                .SelectMany(name => Between(left[name], right[name], $"{path}.{name}"));
        }

        if (ours is JsonArray first && upstream is JsonArray second && first.Count == second.Count)
        {
            return first.SelectMany((item, i) => Between(item, second[i], $"{path}[{i}]"));
        }

        return JsonNode.DeepEquals(ours, upstream) ? [] : [new JsonDifference(path, ours, upstream)];
    }

    public static bool IsZero(JsonNode? value) => value is JsonObject fields
        ? fields.All(static field => IsZero(field.Value))
        : value?.ToJsonString() is null or "\"\"" or "0" or "false" or "[]";

    /// <summary>Formats a value on one line of limited length.</summary>
    public static string Show(JsonNode? value)
    {
        string text = value?.ToJsonString(Readable) ?? "null";
        return text.Length > ShownMax ? text[..ShownMax] + "..." : text;
    }

    public override string ToString() => $"{Path} ours: {Show(Ours)} upstream: {Show(Upstream)}";
}
