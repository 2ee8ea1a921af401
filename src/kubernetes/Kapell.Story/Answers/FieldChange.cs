using System.Text.Json;
using System.Text.Json.Serialization;
using Kapell.Machinery;
using Kapell.Story.History;

namespace Kapell.Story.Answers;

/// <summary>One field that differs between two states of an object.</summary>
/// <param name="Path">The field's path, such as <c>spec.template.spec.containers[web].image</c>.</param>
/// <param name="From">The old value as JSON, with strings unquoted; null if the field was absent.</param>
/// <param name="To">The new value in the same form; null if the field was removed.</param>
internal sealed record FieldChange(string Path, string? From, string? To)
{
    private const int ChangesMax = 40;
    private const int TextMax = 300;
    private static readonly string[] Keys = ["name", "type", "uid", "ip", "containerPort", "port", "key", "topologyKey", "addresses"];

    /// <summary>Fields left out of diffs, because they are derived or change with every write.</summary>
    private static readonly string[] Skipped =
        ["metadata.generation", "metadata.uid", "metadata.creationTimestamp", "status.observedGeneration", "apiVersion", "kind"];

    /// <summary>
    /// For a value that is not recorded: <c>added</c>, <c>changed</c>, <c>removed</c>, or <c>unknown</c> if the object changed during a
    /// gap. <see cref="To"/> then says the same in English.
    /// </summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)]
    public string? Hidden { get; init; }

    public static IReadOnlyList<FieldChange> Between(HiddenObject before, HiddenObject after)
    {
        List<FieldChange> changes = [];
        foreach (string path in before.Values.Keys.Union(after.Values.Keys))
        {
            bool had = before.Values.TryGetValue(path, out long old), has = after.Values.TryGetValue(path, out long now);
            string? hidden = before.HasMarks != after.HasMarks ? "unknown" : had && has && old == now ? null
                : !has ? "removed" : now < 0 ? "unknown" : had ? "changed" : "added";
            if (hidden is not null && changes.Count < ChangesMax)
            {
                changes.Add(new FieldChange(path, null, hidden == "unknown" ? "(may have changed)" : $"({hidden})") { Hidden = hidden });
            }
        }

        Compare(changes, "", KubeObject.From(before.Kept).Root, KubeObject.From(after.Kept).Root);
        return changes;
    }

    /// <param name="before">The old state; undefined for a new object.</param>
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
            Dictionary<string, JsonElement> old = ByName(before), now = ByName(after);
            foreach (string name in old.Keys.Union(now.Keys))
            {
                Compare(changes, path.Length == 0 ? name : $"{path}.{name}", old.GetValueOrDefault(name), now.GetValueOrDefault(name));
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

    /// <summary>Treats an absent value as an empty object or array, so that the diff lists the fields one by one.</summary>
    private static bool IsBranch(JsonElement value, JsonValueKind kind) =>
        value.ValueKind == kind || value.ValueKind == JsonValueKind.Undefined;

    private static Dictionary<string, JsonElement> ByName(JsonElement value) => value.ValueKind != JsonValueKind.Object ? []
        : value.EnumerateObject().DistinctBy(static p => p.Name).ToDictionary(static p => p.Name, static p => p.Value);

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

    /// <summary>
    /// Names a list item by its key. Taints and tolerations may share a key, so they are named KEY:EFFECT, as in kubectl.
    /// </summary>
    private static string NameOf(JsonElement item, string key) =>
        key == "key" && item.Has("effect") ? $"{item.Get(key)}:{item.Get("effect")}" : item.Get(key).ToString();

    private static string? Text(JsonElement value)
    {
        string? text = value.ValueKind is JsonValueKind.Undefined or JsonValueKind.Null ? null : value.ToString();
        return text is { Length: > TextMax } ? text[..TextMax] + "…" : text;
    }
}
