using System.Globalization;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Kubelet.Flags;

/// <summary>Converts between the value of a field in KubeletConfiguration and the text of its flag.</summary>
/// <param name="ToFlag">Converts a value of the field's type.</param>
/// <param name="ToField">Converts the items of a list flag to the field's value.</param>
internal sealed record FieldForm(Func<JsonNode, string> ToFlag, Func<IReadOnlyList<string>, JsonNode> ToField)
{
    public static FieldForm Plain { get; } = new(
        static value => value is JsonArray list ? string.Join(',', list.Select(Scalar)) : Scalar(value),
        static items => new JsonArray([.. items.Select(static i => (JsonNode)i)]));

    /// <summary>
    /// A field that is a pointer upstream, so <c>0</c> and <c>""</c> are explicit values. In other fields they mean the default.
    /// </summary>
    public static FieldForm Optional { get; } = Plain with { ZeroCounts = true };

    /// <summary>A file name, relative to the folder of the configuration file.</summary>
    public static FieldForm Path { get; } = Plain with { IsPath = true };

    public static FieldForm Pairs { get; } = Map('=');

    public static FieldForm Thresholds { get; } = Map('<') with { ZeroCounts = true };

    public static FieldForm Taints { get; } = Objects(
        "key: string, value: string, effect: string, timeAdded: any",
        static t => $"{t.Text("key")}={t.Text("value")}:{t.Text("effect")}",
        static text => text.Split(':')[0].Split('=', 2) is var pair
            ? new JsonObject { ["key"] = pair[0], ["value"] = pair.ElementAtOrDefault(1) ?? "", ["effect"] = text.Split(':')[^1] } : []);

    public static FieldForm GraceByPriority { get; } = Objects(
        "priority: int, shutdownGracePeriodSeconds: int",
        static p => $"{p.Long("priority")}={p.Long("shutdownGracePeriodSeconds")}",
        static text => new JsonObject
        {
            ["priority"] = Number(text.Split('=')[0]), ["shutdownGracePeriodSeconds"] = Number(text.Split('=')[1]),
        });

    public static FieldForm NumaMemory { get; } = Objects(
        "numaNode: int, limits: {'*': scalar}",
        static r => $"{r.Long("numaNode")}:{Pairs.ToFlag(r["limits"] ?? new JsonObject())}",
        static text => new JsonObject { ["numaNode"] = Number(text.Split(':')[0]), ["limits"] = Pairs.ToField([text.Split(':')[1]]) });

    /// <summary>The field's type in the notation of <c>SettingsShape</c>; null if it follows from the flag.</summary>
    public string? Type { get; init; }

    public bool ZeroCounts { get; init; }

    public bool IsPath { get; init; }

    private static FieldForm Map(char separator) => new(
        value => string.Join(',', value.AsObject().Select(p => $"{p.Key}{separator}{Scalar(p.Value)}")),
        items => new JsonObject(items.Select(i => i.Split(separator, 2)).GroupBy(static p => p[0])
            .Select(static g => KeyValuePair.Create(g.Key, (JsonNode?)(g.Last().ElementAtOrDefault(1) ?? "")))))
    {
        Type = "{'*': scalar}",
    };

    private static FieldForm Objects(string fields, Func<JsonObject, string> toFlag, Func<string, JsonObject> toField) => new(
        value => string.Join(',', value.AsArray().OfType<JsonObject>().Select(toFlag)), items => new JsonArray([.. items.Select(toField)]))
    {
        Type = $"[{{{fields}}}]",
    };

    private static long Number(string text) => long.Parse(text, CultureInfo.InvariantCulture);

    private static string Scalar(JsonNode? value) => value?.ToString() ?? "";
}
