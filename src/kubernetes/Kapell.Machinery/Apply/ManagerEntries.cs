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
    public static ManagerEntries Decode(JsonObject? live, JsonObject requested, string subresource, TypeSchema schema, JsonView stored)
    {
        JsonArray? liveList = live.Object("metadata").Array("managedFields");
        JsonView storedList = stored.Field("metadata").Field("managedFields");
        if (subresource.Length > 0)
        {
            return Read(liveList, schema, storedList) ?? new ManagerEntries();
        }

        JsonArray? list = requested.Object("metadata").Array("managedFields");
        if (list is [] or [JsonObject { Count: 0 }])
        {
            return new ManagerEntries();
        }

        ManagerEntries? read = Read(list, schema);
        return read is null || read.All.Count == 0 ? Read(liveList, schema, storedList) ?? new ManagerEntries() : read;
    }

    /// <summary>Parses a managedFields list; null if an entry is malformed.</summary>
    /// <param name="stored">The bytes of the list, if known, from which each fieldsV1 is taken instead of being encoded again.</param>
    public static ManagerEntries? Read(JsonArray? list, TypeSchema schema, JsonView stored = default)
    {
        ManagerEntries entries = new();
        JsonView item = stored.FirstItem;
        foreach (JsonNode? node in list ?? [])
        {
            JsonView fields = item.Field("fieldsV1");
            item = item.NextItem;
            string operation = node.Text("operation");
            string apiVersion = node.Text("apiVersion");
            ReadOnlySpan<byte> json = fields.IsObject ? fields.Bytes : EncodedNode.BytesOf((node as JsonObject)?["fieldsV1"]).Span;
            json = json.IsEmpty ? JsonBytes.Of(node.Object("fieldsV1") ?? []) : json;
            FieldsText? shared = schema.IsCustom ? null : FieldsText.Of(json); // WholeValueOwners changes the sets of custom resources
            if (operation is not ("Apply" or "Update") || apiVersion.Length == 0 || node.Text("fieldsType") != "FieldsV1"
                || (shared is null ? FieldSet.FromJson(json) : shared.Set) is not { } set)
            {
                return null;
            }

            ManagerId id = ManagerId.Of(node.Text("manager"), operation == "Apply", apiVersion, node.Text("subresource"));
            string time = node.Text("time");
            entries.All[id] = new ManagerEntry(apiVersion, time.Length == 0 ? null : time, set) { Read = shared };
        }

        return entries;
    }

    /// <summary>Writes managedFields into the object in upstream's order, or removes the field when no entry is left.</summary>
    /// <param name="encodes">True to write each fieldsV1 as an <see cref="EncodedNode"/>.</param>
    public void WriteTo(JsonObject obj, bool encodes = false)
    {
        JsonArray list = [];
        KeyValuePair<ManagerId, ManagerEntry>[] sorted = [.. All];
        Array.Sort(sorted, InUpstreamsOrder);
        foreach ((ManagerId id, ManagerEntry entry) in sorted)
        {
            FieldsText fields = entry.Read is { } read && read.Set == entry.Set ? read.Canonical : FieldsText.Of(entry.Set.ToJson());
            list.Add((JsonNode)Item(id, entry.ApiVersion, entry.Time, fields.ToNode(encodes)));
        }

        if (list.Count > 0)
        {
            obj.ObjectOrNew("metadata")["managedFields"] = list;
        }
        else
        {
            obj.Object("metadata")?.Remove("managedFields");
        }
    }

    /// <summary>Returns one item of managedFields.</summary>
    public static JsonObject Item(ManagerId id, string apiVersion, string? time, JsonNode fields)
    {
        JsonObject item = new()
        {
            ["manager"] = id.Manager,
            ["operation"] = id.Applied ? "Apply" : "Update",
            ["apiVersion"] = apiVersion,
        };
        if (time is not null)
        {
            item["time"] = time;
        }

        item["fieldsType"] = "FieldsV1";
        item["fieldsV1"] = fields;
        if (id.Subresource.Length > 0)
        {
            item["subresource"] = id.Subresource;
        }

        return item;
    }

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

    private static int InUpstreamsOrder(KeyValuePair<ManagerId, ManagerEntry> a, KeyValuePair<ManagerId, ManagerEntry> b)
    {
        int order = b.Key.Applied.CompareTo(a.Key.Applied);
        order = order != 0 ? order : string.CompareOrdinal(a.Value.Time, b.Value.Time);
        order = order != 0 ? order : string.CompareOrdinal(a.Key.Manager, b.Key.Manager);
        order = order != 0 ? order : string.CompareOrdinal(a.Value.ApiVersion, b.Value.ApiVersion);
        return order != 0 ? order : string.CompareOrdinal(a.Key.Subresource, b.Key.Subresource);
    }
}
