using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Machinery;

namespace Kapell.Story.History;

/// <summary>
/// A Secret, or an object that the store encrypts, without its values. Only the fields of an allow-list are kept. Each other value is
/// recorded as its path and a mark: the revision at which it last changed, negated if it only may have changed then. No digest of a value
/// is written or served, because a weak password could be guessed from it.
/// </summary>
/// <param name="Kept">The fields of the allow-list.</param>
/// <param name="Values">By path: the marks if <paramref name="HasMarks"/>, else positive digests, which must stay in memory.</param>
internal sealed record HiddenObject(JsonObject Kept, Dictionary<string, long> Values, bool HasMarks)
{
    /// <summary>The annotation of a served object that lists the paths of its missing values.</summary>
    public const string Annotation = ObjectPlace.HistoryGroup + "/not-recorded";

    private const string MarksField = "hidden";

    private static readonly string[] KeptMetadata =
    [
        "name", "namespace", "generateName", "uid", "generation", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds",
        "ownerReferences", "finalizers",
    ];

    /// <summary>The labels and annotations that only name an owner. Tools copy whole objects into others.</summary>
    private static readonly string[] KeptKeys =
    [
        "app", "app.kubernetes.io/name", "app.kubernetes.io/instance", "app.kubernetes.io/component", "app.kubernetes.io/part-of",
        "app.kubernetes.io/managed-by", "kubernetes.io/metadata.name", "kubernetes.io/service-account.name",
        "kubernetes.io/service-account.uid", "meta.helm.sh/release-name", "meta.helm.sh/release-namespace",
    ];

    /// <summary>True for a document of <see cref="Write"/>. All other documents begin with <c>apiVersion</c>.</summary>
    public static bool IsHidden(ReadOnlySpan<byte> document) => document.StartsWith("{\"hidden\":"u8);

    /// <summary>Reads a document of <see cref="Write"/>, or splits a whole object.</summary>
    public static HiddenObject Of(ReadOnlySpan<byte> document)
    {
        if (IsHidden(document))
        {
            JsonObject recorded = JsonBytes.ParseObject(document);
            Dictionary<string, long> marks = recorded[MarksField]!.AsObject() // IsHidden has seen the field
                .ToDictionary(static m => m.Key, static m => (long?)m.Value ?? 0, StringComparer.Ordinal);
            recorded.Remove(MarksField);
            return new HiddenObject(recorded, marks, HasMarks: true);
        }

        KubeObject whole = new(document);
        HiddenObject hidden = new([], new Dictionary<string, long>(StringComparer.Ordinal), HasMarks: false);
        bool isSecret = whole is { ApiVersion: "v1", Kind: "Secret" };
        foreach (JsonProperty field in whole.Root.EnumerateObject())
        {
            if (field.Name is "apiVersion" or "kind" || (isSecret && field.Name is "type" or "immutable"))
            {
                hidden.Kept[field.Name] = Copy(field.Value);
            }
            else if (field.Name == "metadata")
            {
                hidden.Kept[field.Name] = hidden.Split(field.Name, field.Value, KeptMetadata);
            }
            else
            {
                _ = hidden.Split(field.Name, field.Value, []);
            }
        }

        return hidden;
    }

    /// <summary>Returns the document to record.</summary>
    public byte[] Write(IEnumerable<(string Path, long Mark)> marks) => JsonBytes.Of(new JsonObject(
    [
        new(MarksField, new JsonObject(marks.Select(static m => KeyValuePair.Create(m.Path, (JsonNode?)m.Mark)))),
        .. Kept.Select(static f => KeyValuePair.Create(f.Key, f.Value?.DeepClone())),
    ]));

    /// <summary>Returns the object as clients get it: the kept fields, and an annotation that says what is missing.</summary>
    public byte[] Serve()
    {
        JsonObject served = Kept.DeepClone().AsObject();
        served.ObjectOrNew("metadata").ObjectOrNew("annotations")[Annotation] = Values.Count == 0 ? "values"
            : string.Join(", ", Values.Keys);
        return JsonBytes.Of(served);
    }

    /// <summary>Notes the digests of a field's members, and returns those of the allow-list.</summary>
    private JsonObject Split(string path, JsonElement value, string[] allowed)
    {
        JsonObject kept = [];
        if (value.ValueKind != JsonValueKind.Object)
        {
            Values[path] = DigestOf(value);
            return kept;
        }

        foreach (JsonProperty field in value.EnumerateObject())
        {
            if (allowed.Contains(field.Name))
            {
                kept[field.Name] = Copy(field.Value);
            }
            else if (path == "metadata" && field.Name is "labels" or "annotations")
            {
                kept[field.Name] = Split($"{path}.{field.Name}", field.Value, KeptKeys);
            }
            else
            {
                Values[$"{path}.{field.Name}"] = DigestOf(field.Value);
            }
        }

        return kept;
    }

    private static JsonNode? Copy(JsonElement value) => JsonNode.Parse(JsonMarshal.GetRawUtf8Value(value));

    private static long DigestOf(JsonElement value) =>
        (BitConverter.ToInt64(SHA256.HashData(JsonMarshal.GetRawUtf8Value(value))) & long.MaxValue) | 1;
}
