using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using Kapell.ApiServer.OpenApi;
using Kapell.ApiServer.Registry;
using Kapell.ApiServer.Tables;
using Kapell.Control.Tests.Bench;
using Kapell.Control.Tests.Transcripts;
using Kapell.Kinds;
using Kapell.Kinds.Resources;
using Kapell.Machinery;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Control.Tests.Server;

/// <summary>
/// Tests the behavior of each built-in kind other than validation. The objects are generated from the schema with every field set: a string
/// holds its field's name and all numbers differ, so a table cell or a selector reveals which field it read.
/// </summary>
public sealed partial class KindTests
{
    private static readonly DateTimeOffset Now = new(2026, 1, 2, 3, 4, 5, TimeSpan.Zero);
    private static readonly RequestFacts Facts = new("default", "alice", Now);

    [Fact]
    public void Kinds_keep_their_keys_and_rules_of_writing() => Check("rules", static kind =>
    [
        $"{kind.StorageKey} {kind.NameRule} {kind.TimeToLive} {string.Join(',', kind.EquivalentGroups)} "
            + string.Join(' ', typeof(ResourceDefinition).GetProperties().Where(p => p.GetValue(kind) is true).Select(static p => p.Name)),
        .. kind.Subresources.Select(static s => $"/{s.Name} {s.Kind.ApiVersion} {s.Kind.Kind} {string.Join(',', s.Verbs)}"),
    ]);

    [Fact]
    public void Tables_and_selectors_read_their_fields()
    {
        HashSet<string> described = [];
        Check("tables", kind =>
        {
            JsonElement full = KubeObject.From(Full(kind, 1)).Root, empty = KubeObject.From(new JsonObject()).Root;
            JsonArray cells = TableColumns.Cells(kind, full, Now), blanks = TableColumns.Cells(kind, empty, Now);
            return
            [
                .. TableColumns.Definitions(kind).Select((c, i) => $"{c!["name"]}: {Flow.Of(cells[i])}, or {Flow.Of(blanks[i])}"
                    + (described.Add(c.ToJsonString()) ? $" ({c["type"]} {c["priority"]} {c["format"]}: {c["description"]})" : "")),
                .. kind.SelectableFields.Select(f => $"?{f.Key}={f.Value(full)}, or \"{f.Value(empty)}\""),
                .. kind.UnknownField is { } refusal ? [refusal("other")] : Array.Empty<string>(),
            ];
        });
    }

    [Fact]
    public void Writes_preserve_the_fields_that_they_may_not_change() => Check("writes", static kind =>
    [
        "create: " + Undone(kind, o =>
        {
            IndexedObject.Edit(o, kind.Schema, indexed => new Normalization(stored: null).Apply(kind, indexed, subresource: ""));
            kind.PrepareForCreate?.Invoke(o, Facts);
        }),
        "update: " + Undone(kind, o => kind.PrepareForUpdate?.Invoke(o, Full(kind, 1), Facts)),
        .. kind.Subresources.Where(static s => s.PrepareForUpdate is not null)
            .Select(s => $"{s.Name}: {Undone(kind, o => s.PrepareForUpdate!(o, Full(kind, 1), Facts))}"),
    ]);

    [Fact]
    public void Statuses_are_validated() => Check("statuses", static kind =>
        kind.Subresources.FirstOrDefault(static s => s.Name == "status")?.ValidateUpdate is not { } validate ? []
        : ((int[])[1, -1]).SelectMany(sign => validate(Full(kind, sign), Full(kind, 1)))
            .Select(static e => Explanation().Replace(e.ToString(), "...")).Distinct());

    [Theory]
    [InlineData("-2=<invalid> -1=0s 0=0s 119=119s 120=2m 121=2m1s 599=9m59s 601=10m 10799=179m 10800=3h 10860=3h1m 28799=7h59m 28860=8h")]
    [InlineData("172799=47h 172800=2d 176400=2d1h 691199=7d23h 694800=8d 63071999=729d 63072000=2y 63158400=2y1d 252287999=7y364d")]
    [InlineData("252374400=8y 11511936000=365y")]
    public void Ages_change_their_units_where_kubectl_does(string pairs) => Assert.Equal(pairs, string.Join(' ', pairs.Split(' ')
        .Select(static p => long.Parse(p.Split('=')[0], CultureInfo.InvariantCulture))
        .Select(static seconds => $"{seconds}={HumanDuration.Format(TimeSpan.FromSeconds(seconds))}")));

    private static void Check(string name, Func<ResourceDefinition, IEnumerable<string>> lines)
    {
        StringBuilder text = new();
        foreach (ResourceDefinition kind in BuiltinResources.All.Concat(BuiltinResources.Beta)
            .Where(static k => BuiltinSchemas.Set.Find(k.SchemaName) is not null))
        {
            if (lines(kind).Where(static l => !l.EndsWith(": ", StringComparison.Ordinal)).ToArray() is { Length: > 0 } all)
            {
                text.AppendLine(CultureInfo.InvariantCulture, $"# {kind.GroupVersionKind.ApiVersion} {kind.Kind}")
                    .AppendJoin("", all.Select(static l => string.Join(' ', l.Split(' ', StringSplitOptions.RemoveEmptyEntries)) + "\n"));
            }
        }

        Approved.Check("Kinds/" + name, text.ToString().ReplaceLineEndings("\n"));
    }

    /// <summary>
    /// Describes which fields a prepare step resets in a client's object that differs from the stored one in every field.
    /// </summary>
    private static string Undone(ResourceDefinition kind, Action<JsonObject> prepare)
    {
        JsonObject sent = Full(kind, -1), stored = Full(kind, 1), result = Full(kind, -1);
        prepare(result);
        IEnumerable<string> Of(string name, JsonNode? now, JsonNode? mine, JsonNode? theirs) => JsonNode.DeepEquals(now, mine) ? []
            : JsonNode.DeepEquals(now, theirs) ? [name + " stays"]
            : name is "metadata" or "spec" && now is JsonObject fields ? mine!.AsObject().Select(static f => f.Key)
                .SelectMany(f => Of($"{name}.{f}", fields[f], mine[f], theirs![f]))
            : Flow.Of(now).Length < 200 ? [$"{name}={Flow.Of(now)}"] : Flow.Changes(mine, now, name).Select(static c => c.Split('=')[0]);
        return string.Join(", ", sent.Select(static f => f.Key).Union(result.Select(static f => f.Key))
            .SelectMany(f => Of(f, result[f], sent[f], stored[f])));
    }

    /// <summary>Builds an object with every field set.</summary>
    /// <param name="sign">1, or -1 for negative numbers and different strings and booleans.</param>
    private static JsonObject Full(ResourceDefinition kind, int sign)
    {
        JsonObject Of(TypeSchema type, int depth) => new(type.Fields.Where(f => depth < 7 && f.Name is not ("managedFields" or "schema"))
            .Select((f, i) => KeyValuePair.Create(f.Name, Value(f.Value, f.Name, (10 * depth) + i + 1, depth))));
        JsonNode? Value(ValueSchema value, string name, int number, int depth) => value.Kind switch
        {
            ValueKind.Object => Of(value.Type!, depth + 1),
            ValueKind.List => new JsonArray(Value(value.Items!, name, number, depth)),
            ValueKind.Map => new JsonObject
            {
                [value.Items!.Kind == ValueKind.Quantity ? "storage" : "k"] = Value(value.Items, name, number, depth),
            },
            ValueKind.Int32 or ValueKind.Int64 or ValueKind.Double or ValueKind.IntOrString => (long)sign * number,
            ValueKind.Quantity => $"{sign * number}Mi",
            ValueKind.Boolean => sign > 0,
            ValueKind.Time or ValueKind.MicroTime => KubeTime.Format(Now.AddMinutes(-sign * number)),
            ValueKind.Bytes => sign > 0 ? "YQ==" : "Yg==",
            _ => sign > 0 ? name : "-" + name,
        };
        JsonObject full = Of(BuiltinSchemas.Set.Get(kind.SchemaName), 0);
        full.Object("metadata")!.Remove("deletionTimestamp");
        return full;
    }

    /// <summary>Matches the long explanation of a name format, which the approved files of <c>FieldTests</c> have in full.</summary>
    [GeneratedRegex("(?<=must consist of).*")]
    private static partial Regex Explanation();
}
