using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Apply;

/// <summary>
/// Identifies the field manager of a managedFields entry. For Apply operations ApiVersion is empty, because an applier is the same manager
/// in every version.
/// </summary>
internal readonly record struct ManagerId(string Manager, bool Applied, string ApiVersion, string Subresource)
{
    public static ManagerId Of(string manager, bool applied, string apiVersion, string subresource) =>
        new(manager.Length == 0 ? "unknown" : manager, applied, applied ? "" : apiVersion, subresource);

    /// <summary>Formats the manager as in conflict messages: <c>"kubectl" using apps/v1</c>.</summary>
    public override string ToString()
    {
        string text = "\"" + Manager + "\"" + (Subresource.Length > 0 ? $" with subresource \"{Subresource}\"" : "");
        return Applied ? text : text + " using " + ApiVersion;
    }
}

/// <summary>The fields that one manager owns, with the apiVersion and time of its last change.</summary>
internal sealed record ManagerEntry(string ApiVersion, string? Time, FieldSet Set)
{
    /// <summary>The text that the entry was read from, which serves again while the entry keeps its set.</summary>
    public FieldsText? Read { get; init; }
}

/// <summary>An object's managedFields, indexed by manager. The collection is mutable; entries are replaced, never modified.</summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/managedfields</remarks>
internal sealed class ManagerEntries
{
    /// <summary>The limit of Update entries; the oldest beyond it are merged into one.</summary>
    /// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/managedfields DefaultMaxUpdateManagers</remarks>
    private const int UpdatersMax = 10;

    private const string OldUpdates = "ancient-changes";

    public Dictionary<ManagerId, ManagerEntry> All { get; } = [];

    /// <summary>The versions whose entries have other paths than the request's object. Null if there are none.</summary>
    public IOtherVersions? Versions { get; set; }

    /// <summary>
    /// Reads the entries from the request's object, or from the live object if they are absent or malformed, so that clients unaware of
    /// managedFields do not erase them. An empty list or entry resets them. Requests to a subresource cannot set them.
    /// </summary>
    public static ManagerEntries Decode(JsonView live, JsonView requested, string subresource)
    {
        JsonView list = subresource.Length > 0 ? default : ListOf(requested);
        if (list.Bytes.SequenceEqual("[]"u8) || list.Bytes.SequenceEqual("[{}]"u8))
        {
            return new ManagerEntries();
        }

        TypeSchema schema = requested.Schema.Type!;
        return Read(list, schema) is { All.Count: > 0 } read ? read : Read(ListOf(live), schema) ?? new ManagerEntries();
    }

    /// <summary>Reads the entries of a tree; none if one is malformed.</summary>
    public static ManagerEntries Of(JsonObject? obj, TypeSchema schema)
    {
        using JsonIndex metadata = new(JsonBytes.Of(obj.Object("metadata") ?? []), schema.Field("metadata")?.Value ?? ValueSchema.AnyJson);
        return Read(metadata.Root.Field("managedFields"), schema) ?? new ManagerEntries();
    }

    public static JsonView ListOf(JsonView obj) => obj.Field("metadata"u8).Field("managedFields"u8);

    /// <summary>Writes managedFields into the object in upstream's order, or removes the field when no entry is left.</summary>
    public void WriteTo(JsonView obj)
    {
        if (All.Count > 0)
        {
            obj.FieldOrNull("metadata").FieldOrNull("managedFields").SetJson(ToJson());
        }
        else
        {
            ListOf(obj).Remove();
        }
    }

    /// <inheritdoc cref="WriteTo(JsonView)"/>
    public void WriteTo(JsonObject obj)
    {
        if (All.Count > 0)
        {
            obj.ObjectOrNew("metadata")["managedFields"] = JsonNode.Parse(ToJson(), documentOptions: new() { MaxDepth = JsonDepth.Inner });
        }
        else
        {
            obj.Object("metadata")?.Remove("managedFields");
        }
    }

    /// <summary>Returns the managedFields of a new object.</summary>
    public static byte[] OfCreator(ManagerId creator, string time, FieldsText fields) =>
        JsonBytes.Of((creator, time, fields), static (entry, writer) =>
        {
            writer.WriteStartArray();
            Write(writer, entry.creator, entry.creator.ApiVersion, entry.time, entry.fields);
            writer.WriteEndArray();
        });

    /// <summary>Returns, for each other manager, the changed paths that it owns.</summary>
    public List<(ManagerId Manager, FieldSet Set)> ConflictsWith(VersionedChange change, ManagerId self) =>
        [.. All.Where(e => e.Key != self).Select(e => (e.Key, e.Value.Set.Intersection(change.In(e.Value.ApiVersion).Changed)))
            .Where(c => !c.Item2.IsEmpty)];

    /// <summary>Removes the changed or removed paths from all other managers' entries.</summary>
    public void TakeFromOthers(VersionedChange change, ManagerId? self)
    {
        foreach ((ManagerId id, ManagerEntry entry) in All.ToArray())
        {
            if (id != self)
            {
                FieldSet lost = change.In(entry.ApiVersion).Lost;
                Put(id, entry.Set.Overlaps(lost) ? entry with { Set = entry.Set.Difference(lost) } : entry);
            }
        }
    }

    /// <summary>Stores a manager's entry, or removes it if it owns no fields.</summary>
    public void Put(ManagerId id, ManagerEntry entry)
    {
        if (entry.Set.IsEmpty)
        {
            All.Remove(id);
        }
        else
        {
            All[id] = entry;
        }
    }

    public void CapUpdaters()
    {
        if (All.Count <= UpdatersMax)
        {
            return;
        }

        ManagerId[] updaters = [.. All.Where(e => !e.Key.Applied)
            .OrderBy(e => e.Value.Time ?? "", StringComparer.Ordinal).ThenBy(e => e.Key.Manager, StringComparer.Ordinal)
            .Select(e => e.Key)];
        int count = updaters.Length;
        HashSet<string> versions = [];
        foreach (ManagerId id in updaters)
        {
            if (count <= UpdatersMax)
            {
                return;
            }

            ManagerEntry entry = All[id];
            ManagerId bucket = ManagerId.Of(OldUpdates, applied: false, entry.ApiVersion, "");
            if (id == bucket)
            {
                continue;
            }

            All.Remove(id);
            All.TryGetValue(bucket, out ManagerEntry? old);
            count -= versions.Add(entry.ApiVersion) && old is null ? 0 : 1;
            All[bucket] = entry with { Set = old is null ? entry.Set : entry.Set.Union(old.Set) };
        }
    }

    /// <summary>Parses a managedFields list; null if an entry is malformed.</summary>
    private static ManagerEntries? Read(JsonView list, TypeSchema schema)
    {
        ManagerEntries entries = new();
        foreach (JsonView item in list.IsList ? list : default)
        {
            TextView Text(ReadOnlySpan<byte> name) => new(item.Field(name));

            TextView operation = Text("operation"u8), time = Text("time"u8);
            string apiVersion = Text("apiVersion"u8);
            ReadOnlySpan<byte> json = item.Field("fieldsV1"u8) is { IsObject: true } fields ? fields.Bytes : "{}"u8;
            FieldsText? shared = schema.IsCustom ? null : FieldsText.Of(json); // WholeValueOwners changes the sets of custom resources
            if ((operation != "Update" && operation != "Apply") || apiVersion.Length == 0 || Text("fieldsType"u8) != "FieldsV1"
                || (shared is null ? FieldSet.FromJson(json) : shared.Set) is not { } set)
            {
                return null;
            }

            ManagerId id = ManagerId.Of(Text("manager"u8), operation == "Apply", apiVersion, Text("subresource"u8));
            entries.All[id] = new ManagerEntry(apiVersion, time.IsEmpty ? null : time.Text, set) { Read = shared };
        }

        return entries;
    }

    private byte[] ToJson()
    {
        KeyValuePair<ManagerId, ManagerEntry>[] sorted = [.. All];
        Array.Sort(sorted, InUpstreamsOrder);
        FieldsText[] texts = Array.ConvertAll(sorted, static e =>
            e.Value.Read is { } read && read.Set == e.Value.Set ? read.Canonical : FieldsText.Of(e.Value.Set.ToJson()));
        return JsonBytes.Of(sorted, (entries, writer) =>
        {
            writer.WriteStartArray();
            for (int i = 0; i < entries.Length; i++)
            {
                Write(writer, entries[i].Key, entries[i].Value.ApiVersion, entries[i].Value.Time, texts[i]);
            }

            writer.WriteEndArray();
        });
    }

    private static void Write(Utf8JsonWriter writer, ManagerId id, string apiVersion, string? time, FieldsText fields)
    {
        writer.WriteStartObject();
        writer.WriteString("manager"u8, id.Manager);
        writer.WriteString("operation"u8, id.Applied ? "Apply"u8 : "Update"u8);
        writer.WriteString("apiVersion"u8, apiVersion);
        if (time is not null)
        {
            writer.WriteString("time"u8, time);
        }

        writer.WriteString("fieldsType"u8, "FieldsV1"u8);
        writer.WritePropertyName("fieldsV1"u8);
        writer.WriteRawValue(fields.Json, skipInputValidation: true);
        if (id.Subresource.Length > 0)
        {
            writer.WriteString("subresource"u8, id.Subresource);
        }

        writer.WriteEndObject();
    }

    private static int InUpstreamsOrder(KeyValuePair<ManagerId, ManagerEntry> a, KeyValuePair<ManagerId, ManagerEntry> b)
    {
        int order = b.Key.Applied.CompareTo(a.Key.Applied);
        order = order != 0 ? order : string.CompareOrdinal(a.Value.Time, b.Value.Time);
        order = order != 0 ? order : string.CompareOrdinal(a.Key.Manager, b.Key.Manager);
        order = order != 0 ? order : string.CompareOrdinal(a.Value.ApiVersion, b.Value.ApiVersion);
        return order != 0 ? order : string.CompareOrdinal(a.Key.Subresource, b.Key.Subresource);
    }
}
