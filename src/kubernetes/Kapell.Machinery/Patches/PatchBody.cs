using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery.Decoding;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Patches;

/// <summary>Parses a patch body, with limits on size and depth. Of duplicate properties the last wins.</summary>
internal static class PatchBody
{
    /// <exception cref="StatusException">BadRequest: not a JSON object.</exception>
    public static JsonIndex Object(ReadOnlyMemory<byte> utf8) =>
        Index(utf8, out _) is { Root.IsObject: true } patch ? patch : throw Bad("invalid JSON document");

    public static JsonNode? Parse(ReadOnlyMemory<byte> utf8, string words)
    {
        using JsonIndex patch = Index(utf8, out _) ?? throw Bad(words);
        return patch.Root.ToNode();
    }

    /// <returns>Null if the body is not JSON, or has a string that is not valid Unicode.</returns>
    public static JsonIndex? Index(ReadOnlyMemory<byte> utf8, out bool hasDuplicates)
    {
        if (utf8.Length > ObjectDecoder.BytesMax)
        {
            throw new StatusException(Status.TooLarge($"Request entity too large: limit is {ObjectDecoder.BytesMax}"));
        }

        JsonIndex index = new(utf8, ValueSchema.AnyJson);
        DecodingRun run = new(index, utf8, keepsZeros: true, isCanonical: null);
        try
        {
            Utf8JsonReader reader = new(utf8.Span, new JsonReaderOptions { MaxDepth = ObjectDecoder.DepthMax });
            reader.Read();
            run.Value(ref reader, JsonIndex.RootEntry);
            reader.Read();
            hasDuplicates = run.Faults.Strict.Count > 0;
            return index;
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException)
        {
            hasDuplicates = false;
            return null;
        }
    }

    /// <summary>Returns a patched copy of a tree, and disposes of the patch.</summary>
    public static JsonObject ApplyToCopy(JsonObject target, JsonIndex patch, ValueSchema schema, Action<JsonView, JsonView> apply)
    {
        using JsonIndex changes = patch, copy = new(JsonBytes.Of(target), schema);
        apply(copy.Root, changes.Root);
        return copy.Root.ToObject()!;
    }

    public static StatusException Bad(string words) => new(Status.BadRequest(words));
}
