using System.Text.Json.Nodes;

namespace Kapell.Machinery.Patches;

/// <summary>Formats JSON as Go's %v does, for messages that match upstream's: <c>map[name:web ports:[1 2]]</c>.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class GoText
{
    /// <summary>Parses UTF-8 JSON and formats it as Go's %v does. Of duplicate properties the last wins.</summary>
    /// <exception cref="StatusException">BadRequest: not JSON.</exception>
    public static string OfJson(ReadOnlyMemory<byte> utf8) => Of(PatchBody.Parse(utf8, "invalid JSON document"));

    /// <summary>Formats a JSON node as Go's %v does, with sorted keys.</summary>
    public static string Of(JsonNode? node) => node switch
    {
        null => "<nil>",
        JsonObject o => "map[" + string.Join(' ', o.OrderBy(p => p.Key, StringComparer.Ordinal).Select(p => p.Key + ":" + Of(p.Value)))
            + "]",
        JsonArray a => "[" + string.Join(' ', a.Select(Of)) + "]",
        _ => node.AsText() ?? node.ToJsonString(),
    };
}
