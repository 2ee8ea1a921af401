using System.Buffers.Text;
using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Registry;
using Kapell.Kinds;
using Kapell.Machinery;
using Kapell.Machinery.Views;

namespace Kapell.ApiServer.Storage;

/// <summary>An object in protobuf, as a watch event of the given type or, without a type, as an item of a list.</summary>
internal sealed record EncodedObject(string? Event, byte[] Message, EncodedObject? Next);

/// <summary>
/// An object as it is cached and sent: its JSON with the resourceVersion spliced in, and its key. Immutable; what selectors need is
/// read at its first use.
/// </summary>
internal sealed class StoredObject
{
    private readonly int _versionAt;
    private readonly int _versionLength;
    private WeakReference<StoredObject>? _view;
    private ResourceDefinition? _shownAs;
    private Converted? _converted; // conversion webhook results, one per requested version
    private FieldValues? _fields;

    private StoredObject(string key, long revision, PackedJson json, int versionAt, int versionLength)
    {
        Key = key;
        Revision = revision;
        Outline = json;
        _versionAt = versionAt;
        _versionLength = versionLength;
    }

    /// <summary>The key relative to the resource's prefix: <c>namespace/name</c> or <c>name</c>.</summary>
    public string Key { get; }

    public string Namespace => field ??= Key[..Math.Max(0, Key.LastIndexOf('/'))];

    public string Name => field ??= Key[(Key.LastIndexOf('/') + 1)..];

    /// <summary>The <c>spec.nodeName</c>, by which kubelets watch.</summary>
    public string NodeName => field ??= Outline.Text("spec"u8, "nodeName"u8);

    /// <summary>A pod's <c>status.phase</c>, by which the scheduler watches.</summary>
    private string Phase => field ??= Packed.Text("status"u8, "phase"u8);

    public long Revision { get; }

    /// <summary>The whole object, resourceVersion included.</summary>
    /// <exception cref="InvalidOperationException">The object is <see cref="Cold"/>; use <see cref="LoadAsync"/>.</exception>
    public PackedJson Packed => Cold is null ? Outline : throw new InvalidOperationException($"{Key} was read before it was loaded");

    /// <summary>The object for selectors, tables and metadata: whole, unless it is <see cref="Cold"/>.</summary>
    public PackedJson Outline { get; private set; }

    /// <summary>Null unless the object's values are only in the store.</summary>
    public ColdBody? Cold { get; private init; }

    /// <summary><see cref="Packed"/> as an array, which for a cached object is usually a new one.</summary>
    public byte[] Json => Packed.Unpack();

    public IReadOnlyDictionary<string, string> Labels => field ??= SharedLabels.Of(Outline);

    /// <summary>True if the stored encoding or encryption key is outdated, so that even a no-op update rewrites the object.</summary>
    public bool IsStale { get; set; }

    /// <summary>The stored JSON if it has zeros that <see cref="Json"/> lacks; see <see cref="StoredZeros"/>.</summary>
    public byte[]? WithZeros { get; set; }

    /// <summary>The cached protobuf encodings; null once <c>RecentEncodings</c> has evicted them.</summary>
    public EncodedObject? Encoded { get; set; }

    /// <param name="key">The key relative to the resource's prefix.</param>
    /// <param name="value">The stored JSON, valid and without resourceVersion.</param>
    /// <param name="revision">The key's mod revision.</param>
    /// <exception cref="JsonException">The value is not a JSON object with metadata.</exception>
    public static StoredObject Read(string key, ReadOnlySpan<byte> value, long revision)
    {
        ReadOnlySpan<byte> metadata = RawJson.From(value, "metadata"u8);
        if (metadata is not [(byte)'{', ..])
        {
            throw new JsonException("the stored value has no metadata");
        }

        int at = value.Length - metadata.Length + 1;
        bool empty = !new RawJson(metadata).MoveNext();
        Span<byte> digits = stackalloc byte[20];
        Utf8Formatter.TryFormat(revision, digits, out int count);
        ReadOnlySpan<byte> before = "\"resourceVersion\":\""u8;
        ReadOnlySpan<byte> after = empty ? "\""u8 : "\","u8;
        byte[] json = GC.AllocateUninitializedArray<byte>(value.Length + before.Length + count + after.Length);
        value[..at].CopyTo(json);
        int to = at;
        before.CopyTo(json.AsSpan(to));
        to += before.Length;
        digits[..count].CopyTo(json.AsSpan(to));
        int versionAt = to;
        to += count;
        after.CopyTo(json.AsSpan(to));
        to += after.Length;
        value[at..].CopyTo(json.AsSpan(to));
        return new StoredObject(key, revision, new PackedJson(json), versionAt, count);
    }

    /// <summary>Wraps the result of a dry-run create, which has no resourceVersion.</summary>
    public static StoredObject Unstored(string key, byte[] json) => new(key, 0, new PackedJson(json), 0, 0);

    /// <summary>Packs the JSON of an object that is about to be cached. No other thread may know the object yet.</summary>
    /// <param name="former">The version that this one replaces.</param>
    public StoredObject Pack(StoredObject? former = null)
    {
        Outline = PackedJson.Of(Outline.Unpack(), Key, former?.Outline);
        return this;
    }

    public StoredObject WithoutValues(ColdBody body)
    {
        int versionAt = _versionAt;
        byte[] outline = ColdBody.OutlineOf(Json, ref versionAt);
        return new StoredObject(Key, Revision, new PackedJson(outline), versionAt, _versionLength) { Cold = body };
    }

    /// <inheritdoc cref="ColdBody.LoadAsync"/>
    public async ValueTask<StoredObject> LoadAsync(CancellationToken cancellation)
    {
        StoredObject whole = Cold is null ? this : await Cold.LoadAsync(cancellation);
        return whole.Revision == Revision ? whole : whole.At(Revision);
    }

    /// <summary>Copies the object with another resourceVersion, such as the revision of its deletion.</summary>
    public StoredObject At(long revision)
    {
        byte[] digits = Encoding.ASCII.GetBytes(revision.ToString(CultureInfo.InvariantCulture));
        using PackedJson.Loan loan = Outline.Borrow();
        ReadOnlySpan<byte> old = loan.Json.Span;
        byte[] json = [.. old[.._versionAt], .. digits, .. old[(_versionAt + _versionLength)..]];
        StoredObject same = new(Key, revision, new PackedJson(json), _versionAt, digits.Length) { Cold = Cold };
        same._shownAs = _shownAs;
        for (Converted? one = _converted; one is not null; one = one.Next)
        {
            same._converted = new Converted(one.Definition, one.Object.At(revision), same._converted);
        }

        return same;
    }

    /// <summary>
    /// The object in the definition's group and version, converted if it is stored in another (events.k8s.io). The converted view is cached
    /// through a weak reference.
    /// </summary>
    public StoredObject ViewFor(ResourceDefinition definition)
    {
        if (definition.FromStorage is null || ReferenceEquals(_shownAs, definition))
        {
            return this;
        }

        if (definition.Custom?.Conversion is not null)
        {
            return Known(definition)
                ?? throw new InvalidOperationException($"{definition.Plural}: an object was read before it was converted");
        }

        if (_view?.TryGetTarget(out StoredObject? known) == true && ReferenceEquals(known._shownAs, definition))
        {
            return known;
        }

        StoredObject view = Shown(definition, ToNode());
        if (definition.Custom is not null && view.Json.AsSpan().SequenceEqual(Json))
        {
            // Most custom resources need no pruning or defaults, and are then checked only once for each schema.
            _shownAs = definition;
            return this;
        }

        _view = new WeakReference<StoredObject>(view);
        return view;
    }

    /// <summary>True when the object has been converted for this definition, or needs no webhook for it.</summary>
    public bool IsConvertedFor(ResourceDefinition definition) =>
        definition.Custom?.Conversion is null || ReferenceEquals(_shownAs, definition) || Known(definition) is not null;

    /// <summary>
    /// Caches the conversion webhook's result for the definition's version; another call would cost more than the memory.
    /// </summary>
    public void Keep(ResourceDefinition definition, JsonObject converted)
    {
        StoredObject made = Shown(definition, converted);
        Converted? before;
        Converted? now;
        do
        {
            // Drop entries for an older definition of the same version, which has been replaced.
            before = _converted;
            now = new Converted(definition, made, null);
            for (Converted? one = before; one is not null; one = one.Next)
            {
                now = one.Definition.GroupVersionKind == definition.GroupVersionKind ? now
                    : now with { Next = one with { Next = now.Next } };
            }
        }
        while (Interlocked.CompareExchange(ref _converted, now, before) != before);
    }

    private StoredObject Shown(ResourceDefinition definition, JsonObject node)
    {
        definition.FromStorage?.Invoke(node);
        (node["metadata"] as JsonObject)?.Remove("resourceVersion");
        StoredObject view = Read(Key, JsonBytes.Of(node), Revision);
        view._shownAs = definition;
        return view;
    }

    private StoredObject? Known(ResourceDefinition definition)
    {
        for (Converted? one = _converted; one is not null; one = one.Next)
        {
            if (ReferenceEquals(one.Definition, definition))
            {
                return one.Object;
            }
        }

        return null;
    }

    /// <summary>The value of a selectable field. All selectable fields are parsed once and cached.</summary>
    public string Field(ResourceDefinition definition, string name)
    {
        if (name == "metadata.name")
        {
            return Name;
        }

        if (name == "metadata.namespace")
        {
            return Namespace;
        }

        if (definition.StorageKey == "pods" && name is "spec.nodeName" or "status.phase")
        {
            // Kubelets and the scheduler ask this of every version of every pod.
            return name == "spec.nodeName" ? NodeName : Phase;
        }

        if (_fields is not { } known || !ReferenceEquals(known.Definition, definition))
        {
            using JsonDocument document = JsonDocument.Parse(Outline.Unpack(), new JsonDocumentOptions { MaxDepth = JsonDepth.Inner });
            JsonElement root = document.RootElement;
            known = new FieldValues(definition,
                definition.SelectableFields.ToDictionary(f => f.Key, f => f.Value(root), StringComparer.Ordinal));
            _fields = known;
        }

        return known.Fields.GetValueOrDefault(name, "");
    }

    /// <summary>True if both were read from the same stored value at the same revision.</summary>
    public bool IsSameAs(StoredObject other) => Revision == other.Revision && IsStale == other.IsStale
        && Json.AsSpan().SequenceEqual(other.Json) && WithZeros.AsSpan().SequenceEqual(other.WithZeros);

    public JsonObject ToNode() => JsonBytes.ParseObject(Json);

    /// <summary>Opens the object for a write. Line breaks from another program are dropped, because a watch event is one line.</summary>
    public IndexedObject Index(ResourceDefinition definition)
    {
        byte[] json = Json;
        return new IndexedObject(json.AsSpan().Contains((byte)'\n') ? JsonBytes.Of(ToNode()) : json, definition.Schema);
    }

    /// <summary>Returns a change of this object that is not stored, and so has the same resourceVersion.</summary>
    public StoredObject Preview(IndexedObject changed) => Read(Key, ValueOf(changed), Revision);

    /// <summary>Removes an object's resourceVersion, and returns its bytes for the store. Its views end.</summary>
    public static byte[] ValueOf(IndexedObject obj)
    {
        obj.Metadata.ResourceVersion.Json.Remove();
        return obj.Pack();
    }

    public KubeObject ToKubeObject() => KubeObject.Sharing(Packed, Namespace, Name);

    public bool IsIn(string ns) => Key.LastIndexOf('/') == ns.Length && Key.StartsWith(ns, StringComparison.Ordinal);

    /// <summary>An immutable list node. It is a reference type, so that other threads read it atomically.</summary>
    private sealed record Converted(ResourceDefinition Definition, StoredObject Object, Converted? Next);

    private sealed record FieldValues(ResourceDefinition Definition, IReadOnlyDictionary<string, string> Fields);
}
