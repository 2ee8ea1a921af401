using System.Buffers;
using System.Runtime.InteropServices;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace Kapell.Machinery;

/// <summary>
/// An immutable, thread-safe Kubernetes object, as caches hold it: UTF-8 JSON that is parsed once. To change it, modify the copy from <see
/// cref="ToNode"/> and send that. The content is untrusted, so accessors treat a field of the wrong type as absent.
/// </summary>
public sealed class KubeObject
{
    private volatile object _content; // a Parsed; a byte[] or a PackedJson until a caller needs the elements
    private bool _wasRead;
    private IReadOnlyDictionary<string, string>? _labels;
    private IReadOnlyDictionary<string, string>? _annotations;

    /// <summary>Parses an object from UTF-8 JSON.</summary>
    /// <param name="utf8">A whole JSON object; copied.</param>
    /// <exception cref="JsonException">Not a JSON object.</exception>
    public KubeObject(ReadOnlySpan<byte> utf8) => _content = new Parsed(utf8);

    private KubeObject(object content) => _content = content;

    /// <summary>
    /// Wraps a valid JSON object that never changes, without a copy. Its key, UID and version can be read without a parse.
    /// </summary>
    internal static KubeObject Sharing(byte[] json) => new((object)json);

    /// <summary>Wraps a valid JSON object. The given namespace and name are read without unpacking it.</summary>
    internal static KubeObject Sharing(PackedJson json, string ns, string name) => new(json) { Namespace = ns, Name = name };

    /// <summary>Copies an object out of a larger document, such as a list or a watch event.</summary>
    public static KubeObject From(JsonElement element) => new(JsonMarshal.GetRawUtf8Value(element));

    /// <summary>Creates an immutable copy of a JSON node.</summary>
    public static KubeObject From(JsonNode node) => new(JsonBytes.Of(node).AsSpan());

    /// <summary>The whole object as UTF-8 JSON.</summary>
    public ReadOnlySpan<byte> Utf8 => _content switch
    {
        byte[] json => json,
        PackedJson packed => packed.Unpack(),
        _ => JsonMarshal.GetRawUtf8Value(Root),
    };

    /// <summary>The whole object, for reading with the methods of <see cref="JsonElementReading"/>.</summary>
    public JsonElement Root => Elements.Root;

    /// <summary>The <c>metadata</c> object, or an undefined element.</summary>
    public JsonElement Metadata => Elements.Metadata;

    /// <summary>The <c>apiVersion</c>, such as <c>apps/v1</c>; empty if absent.</summary>
    public string ApiVersion => field ??= Root.Text("apiVersion");

    /// <summary>The <c>kind</c>, such as <c>Deployment</c>; empty if absent.</summary>
    public string Kind => field ??= Root.Text("kind");

    /// <summary>The <c>metadata.name</c>.</summary>
    public string Name { get => field ??= MetadataText("name"u8); private init; }

    /// <summary>The <c>metadata.namespace</c>; empty for a cluster-scoped object.</summary>
    public string Namespace { get => field ??= MetadataText("namespace"u8); private init; }

    /// <summary>The <c>metadata.uid</c>, which distinguishes the object from earlier and later ones of the same name.</summary>
    public string Uid => field ??= MetadataText("uid"u8);

    /// <summary>The <c>metadata.resourceVersion</c>, which changes with every write.</summary>
    public string ResourceVersion => field ??= MetadataText("resourceVersion"u8);

    /// <summary>The namespace and name.</summary>
    public ObjectKey Key => new(Namespace, Name);

    /// <summary>The <c>spec</c>, or an undefined element.</summary>
    public JsonElement Spec => Root.Get("spec");

    /// <summary>The <c>status</c>, or an undefined element.</summary>
    public JsonElement Status => Root.Get("status");

    /// <summary>The <c>metadata.generation</c>, which grows when the spec changes; 0 if absent.</summary>
    public long Generation => Metadata.Long("generation");

    /// <summary>True if the object has a <c>deletionTimestamp</c> and waits for finalizers or a grace period.</summary>
    public bool IsDeleting => Metadata.Get("deletionTimestamp").ValueKind == JsonValueKind.String;

    /// <summary>The <c>metadata.labels</c>; empty if absent.</summary>
    public IReadOnlyDictionary<string, string> Labels => _labels ??= Metadata.TextMap("labels");

    /// <summary>The <c>metadata.annotations</c>; empty if absent.</summary>
    public IReadOnlyDictionary<string, string> Annotations => _annotations ??= Metadata.TextMap("annotations");

    private Parsed Elements
    {
        get
        {
            _wasRead = true;
            return _content as Parsed ?? (Parsed)(_content = new Parsed(Utf8));
        }
    }

    /// <summary>Returns a mutable copy of the object.</summary>
    public JsonObject ToNode() => JsonBytes.ParseObject(Utf8);

    /// <summary>
    /// Returns the object without <c>metadata.managedFields</c>, which no component reads and which is often more than half of its size. An
    /// update with the stripped object leaves the stored managedFields intact.
    /// </summary>
    /// <remarks>Kubernetes: sigs.k8s.io/controller-runtime/pkg/cache TransformStripManagedFields</remarks>
    public KubeObject WithoutManagedFields()
    {
        ReadOnlySpan<byte> all = Utf8, metadata = RawJson.From(all, "metadata"u8);
        RawJson fields = new(metadata);
        if (!fields.MoveTo("managedFields"u8))
        {
            return this;
        }

        // Remove one comma too: the following one, or the preceding one if this is the last field.
        ReadOnlySpan<byte> before = all[..(all.Length - metadata.Length + fields.Start)].TrimEnd(" \t\r\n"u8);
        ReadOnlySpan<byte> after = metadata[fields.End..].TrimStart(" \t\r\n"u8);
        if (after[0] == (byte)',')
        {
            after = after[1..];
        }
        else if (before[^1] == (byte)',')
        {
            before = before[..^1];
        }

        return Sharing([.. before, .. after]);
    }

    /// <summary>The kind, key and resourceVersion, for logs.</summary>
    public override string ToString() => $"{Kind} {Key}@{ResourceVersion}";

    /// <summary>Drops the parsed form, which is twice the size of the JSON, and packs the JSON. The next read parses again.</summary>
    internal void Shrink()
    {
        if (_content is not PackedJson)
        {
            (_content, _labels, _annotations) = (PackedJson.Of(_content as byte[] ?? Utf8.ToArray(), Name), null, null);
        }
    }

    /// <summary>Shrinks the object unless it was read since the last call.</summary>
    internal void ShrinkIfUnread()
    {
        if (!_wasRead)
        {
            Shrink();
        }

        _wasRead = false;
    }

    /// <summary>Reads a string two levels down, such as <c>spec.nodeName</c>, without parsing or copying the object.</summary>
    internal string RawText(ReadOnlySpan<byte> outer, ReadOnlySpan<byte> inner) =>
        _content is PackedJson packed ? packed.Text(outer, inner) : RawJson.Text(Utf8, outer, inner);

    private string MetadataText(ReadOnlySpan<byte> name) => _content is not Parsed ? RawText("metadata"u8, name)
        : Metadata.ValueKind == JsonValueKind.Object && Metadata.TryGetProperty(name, out JsonElement text)
            && text.ValueKind == JsonValueKind.String ? text.GetString()! : "";

    private sealed class Parsed
    {
        public Parsed(ReadOnlySpan<byte> utf8)
        {
            // JsonElement retains no oversized buffer, unlike JsonDocument. A cache may hold 100,000 of these objects.
#if NET10_0_OR_GREATER
            Root = JsonElement.Parse(utf8, new JsonDocumentOptions { MaxDepth = JsonDepth.Inner });
#else
            Utf8JsonReader reader = new(utf8, new JsonReaderOptions { MaxDepth = JsonDepth.Inner });
            Root = JsonElement.ParseValue(ref reader);
            reader.Read(); // throws if more follows
#endif
            if (Root.ValueKind != JsonValueKind.Object)
            {
                throw new JsonException("a Kubernetes object is a JSON object");
            }

            Metadata = Root.TryGetProperty("metadata"u8, out JsonElement m) && m.ValueKind == JsonValueKind.Object ? m : default;
        }

        public JsonElement Root { get; }

        public JsonElement Metadata { get; }
    }
}

/// <summary>Lenient accessors for JSON elements: an absent value or one of the wrong type reads as empty.</summary>
public static class JsonElementReading
{
    /// <summary>Returns a property, or an undefined element if absent.</summary>
    public static JsonElement Get(this JsonElement e, string name) =>
        e.ValueKind == JsonValueKind.Object && e.TryGetProperty(name, out JsonElement v) ? v : default;

    /// <summary>Returns the nested element at a path of property names: <c>root.Get("spec", "template", "spec")</c>.</summary>
    public static JsonElement Get(this JsonElement e, params ReadOnlySpan<string> path)
    {
        foreach (string name in path)
        {
            e = e.Get(name);
        }

        return e;
    }

    /// <summary>Returns a string property, or the empty string.</summary>
    public static string Text(this JsonElement e, string name)
    {
        JsonElement v = e.Get(name);
        return v.ValueKind == JsonValueKind.String ? v.GetString()! : "";
    }

    /// <summary>Returns an integer property, or <paramref name="absent"/>.</summary>
    public static long Long(this JsonElement e, string name, long absent = 0)
    {
        JsonElement v = e.Get(name);
        return v.ValueKind == JsonValueKind.Number && v.TryGetInt64(out long n) ? n : absent;
    }

    /// <summary>Returns a boolean property, or <paramref name="absent"/>.</summary>
    public static bool Bool(this JsonElement e, string name, bool absent = false) => e.Get(name).ValueKind switch
    {
        JsonValueKind.True => true,
        JsonValueKind.False => false,
        _ => absent,
    };

    /// <summary>True if the property exists and is not null.</summary>
    public static bool Has(this JsonElement e, string name) => e.Get(name).ValueKind is not (JsonValueKind.Undefined or JsonValueKind.Null);

    /// <summary>Returns the items of an array property, or none.</summary>
    public static IEnumerable<JsonElement> Items(this JsonElement e, string name)
    {
        JsonElement v = e.Get(name);
        return v.ValueKind == JsonValueKind.Array ? v.EnumerateArray() : [];
    }

    /// <summary>Returns the string values of an object property, such as labels.</summary>
    public static IReadOnlyDictionary<string, string> TextMap(this JsonElement e, string name)
    {
        JsonElement v = e.Get(name);
        if (v.ValueKind != JsonValueKind.Object)
        {
            return EmptyMap;
        }

        Dictionary<string, string> map = new(StringComparer.Ordinal);
        foreach (JsonProperty p in v.EnumerateObject())
        {
            if (p.Value.ValueKind == JsonValueKind.String)
            {
                map[p.Name] = p.Value.GetString()!;
            }
        }

        return map;
    }

    private static readonly IReadOnlyDictionary<string, string> EmptyMap = new Dictionary<string, string>();
}

/// <summary>Converts between JSON nodes and UTF-8 bytes, with the same options throughout Kapell.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class JsonBytes
{
    private static readonly JsonWriterOptions WriterOptions = new()
    {
        Encoder = System.Text.Encodings.Web.JavaScriptEncoder.UnsafeRelaxedJsonEscaping, SkipValidation = true, MaxDepth = JsonDepth.Inner,
    };

    private static readonly JsonDocumentOptions ParseOptions = new() { MaxDepth = JsonDepth.Inner };

    [ThreadStatic]
    private static (ArrayBufferWriter<byte> Buffer, Utf8JsonWriter Writer)? _spare;

    /// <summary>Serializes a node as UTF-8 JSON.</summary>
    public static byte[] Of(JsonNode node) => Of(node, static (n, writer) => n.WriteTo(writer));

    /// <summary>Returns the bytes that <paramref name="write"/> writes.</summary>
    internal static byte[] Of<T>(T value, Action<T, Utf8JsonWriter> write)
    {
        const int SpareBytesMax = 32 << 10;
        ArrayBufferWriter<byte> buffer = _spare?.Buffer ?? new(4096);
        Utf8JsonWriter writer = _spare?.Writer ?? new(buffer, WriterOptions);
        _spare = null; // a nested call, or one after an exception, takes a new pair
        write(value, writer);
        writer.Flush();
        byte[] json = buffer.WrittenSpan.ToArray();
        buffer.ResetWrittenCount();
        writer.Reset();
        _spare = buffer.Capacity <= SpareBytesMax ? (buffer, writer) : null;
        return json;
    }

    /// <summary>Parses UTF-8 JSON into a mutable object.</summary>
    /// <exception cref="JsonException">Not a JSON object, or nested deeper than <see cref="JsonDepth.Inner"/>.</exception>
    public static JsonObject ParseObject(ReadOnlySpan<byte> utf8) =>
        JsonNode.Parse(utf8, documentOptions: ParseOptions) as JsonObject ?? throw new JsonException("a JSON object is expected");
}
