using System.Text.Json.Nodes;
using Kapell.Differential.Harness;
using Kapell.Machinery;

namespace Kapell.Differential.Api;

/// <summary>Sets or removes one value in a document.</summary>
/// <param name="Path">Names of fields (strings) and indexes of items (integers).</param>
internal sealed record Change(object[] Path, JsonNode? Value, bool Removes = false)
{
    /// <summary>Changes a document in place. Missing objects on the path are added; a missing item makes the change void.</summary>
    public void ApplyTo(JsonObject document)
    {
        JsonNode? parent = document;
        for (int i = 0; i < Path.Length - 1; i++)
        {
            bool mayAdd = !Removes && Path[i + 1] is string;
            parent = mayAdd && parent is JsonObject owner && Path[i] is string step ? owner.ObjectOrNew(step) : At(parent, Path[i]);
        }

        if (parent is JsonObject fields && Path[^1] is string name)
        {
            fields.Remove(name);
            if (!Removes)
            {
                fields[name] = Value?.DeepClone();
            }
        }
        else if (parent is JsonArray items && Path[^1] is int index && index < items.Count)
        {
            items.RemoveAt(index);
            if (!Removes)
            {
                items.Insert(index, Value?.DeepClone());
            }
        }
    }

    public JsonObject AsOperation()
    {
        string pointer = string.Concat(Path.Select(static step => "/" + $"{step}".Replace("/", "~1", StringComparison.Ordinal)));
        if (Removes)
        {
            return new JsonObject { ["op"] = "remove", ["path"] = pointer };
        }

        return new JsonObject { ["op"] = Path[^1] is int ? "replace" : "add", ["path"] = pointer, ["value"] = Value?.DeepClone() };
    }

    public override string ToString() => string.Concat(Path.Select(static step => step is int ? $"[{step}]" : $".{step}"))
        + (Removes ? " removed" : "=" + JsonDifference.Show(Value));

    private static JsonNode? At(JsonNode? parent, object step) =>
        step is int index ? (parent as JsonArray)?.ElementAtOrDefault(index) : (parent as JsonObject)?[(string)step];
}
