using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Story.Answers;

/// <summary>One field that is different in two states of an object.</summary>
/// <param name="Path">Such as <c>spec.template.spec.containers[web].image</c>.</param>
/// <param name="From">JSON; a text without its quotes; null when the field was not there.</param>
/// <param name="To">The same; null when the field is gone.</param>
internal sealed record FieldChange(string Path, string? From, string? To)
{
    private const int ChangesMax = 40;
    private const int TextMax = 300;
    private static readonly string[] Keys = ["name", "type", "uid", "ip", "containerPort", "port", "key", "topologyKey", "addresses"];

    /// <summary>Fields that follow from others, or that each write changes.</summary>
    private static readonly string[] Skipped =
        ["metadata.generation", "metadata.uid", "metadata.creationTimestamp", "status.observedGeneration", "apiVersion", "kind"];

    /// <param name="before">Undefined: the object is new.</param>
    public static IReadOnlyList<FieldChange> Between(JsonElement before, JsonElement after)
    {
        List<FieldChange> changes = [];
        Compare(changes, "", before, after);
        return changes;
    }

    private static void Compare(List<FieldChange> changes, string path, JsonElement before, JsonElement after)
    {
        if (changes.Count >= ChangesMax || Skipped.Contains(path) || path.EndsWith("].lastTransitionTime", StringComparison.Ordinal)
            || path.EndsWith("].lastUpdateTime", StringComparison.Ordinal) || JsonElement.DeepEquals(OrNull(before), OrNull(after)))
        {
            return;
        }

        if (IsBranch(before, JsonValueKind.Object) && IsBranch(after, JsonValueKind.Object))
        {
            IEnumerable<string> names = Names(before).Union(Names(after));
            foreach (string name in names)
            {
                Compare(changes, path.Length == 0 ? name : $"{path}.{name}", before.Get(name), after.Get(name));
            }
        }
        else if (IsBranch(before, JsonValueKind.Array) && IsBranch(after, JsonValueKind.Array) && KeyOf(before, after) is { } key)
        {
            Dictionary<string, JsonElement> old = ByKey(before, key), now = ByKey(after, key);
            foreach (string name in old.Keys.Union(now.Keys))
            {
                Compare(changes, $"{path}[{name}]", old.GetValueOrDefault(name), now.GetValueOrDefault(name));
            }
        }
        else
        {
            changes.Add(new FieldChange(path, Text(before), Text(after)));
        }
    }

    private static JsonElement OrNull(JsonElement value) => value.ValueKind == JsonValueKind.Undefined ? Null : value;

    private static readonly JsonElement Null = JsonElement.Parse("null"u8);

    /// <summary>What is absent is compared like an empty one, so that its fields are named one by one.</summary>
    private static bool IsBranch(JsonElement value, JsonValueKind kind) =>
        value.ValueKind == kind || value.ValueKind == JsonValueKind.Undefined;

    private static IEnumerable<string> Names(JsonElement value) =>
        value.ValueKind == JsonValueKind.Object ? value.EnumerateObject().Select(static p => p.Name) : [];

    private static IEnumerable<JsonElement> Items(JsonElement value) =>
        value.ValueKind == JsonValueKind.Array ? value.EnumerateArray() : [];

    private static string? KeyOf(JsonElement before, JsonElement after)
    {
        JsonElement[] items = [.. Items(before), .. Items(after)];
        return Keys.FirstOrDefault(k => items.Length > 0 && items.All(i => i.Has(k))
            && Items(before).Select(i => NameOf(i, k)).Distinct().Count() == Items(before).Count()
            && Items(after).Select(i => NameOf(i, k)).Distinct().Count() == Items(after).Count());
    }

    private static Dictionary<string, JsonElement> ByKey(JsonElement list, string key) =>
        Items(list).ToDictionary(i => NameOf(i, key), StringComparer.Ordinal);

    /// <summary>Taints and tolerations may share a key; kubectl tells them apart as KEY:EFFECT.</summary>
    private static string NameOf(JsonElement item, string key) =>
        key == "key" && item.Has("effect") ? $"{item.Get(key)}:{item.Get("effect")}" : item.Get(key).ToString();

    private static string? Text(JsonElement value)
    {
        string? text = value.ValueKind is JsonValueKind.Undefined or JsonValueKind.Null ? null : value.ToString();
        return text is { Length: > TextMax } ? text[..TextMax] + "…" : text;
    }
}
