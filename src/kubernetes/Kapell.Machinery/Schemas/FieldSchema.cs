namespace Kapell.Machinery.Schemas;

/// <summary>How server-side apply merges a list (<c>x-kubernetes-list-type</c>).</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public enum ListType
{
    /// <summary>The list is owned and replaced as a whole.</summary>
    Atomic,

    /// <summary>The items are unique values, each owned separately.</summary>
    Set,

    /// <summary>The items are objects identified by key fields, each merged separately.</summary>
    Map,
}

/// <summary>The schema of one field of an API type.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed record FieldSchema
{
    /// <summary>The field's name in JSON.</summary>
    public required string Name
    {
        get;
        init => (field, PathElement) = (value, "f:" + value);
    }

    /// <summary>The field's key in managedFields.</summary>
    internal string PathElement { get; private init; } = "";

    /// <summary>The type of the field's value.</summary>
    public required ValueSchema Value { get; init; }

    /// <summary>The field's description in OpenAPI documents; may be empty.</summary>
    public string Description { get; init; } = "";

    /// <summary>True if the schema lists the field as required.</summary>
    public bool Required { get; init; }

    /// <summary>
    /// The strategic merge patch strategies: <c>merge</c>, <c>retainKeys</c>. If empty, lists are replaced and objects merged.
    /// </summary>
    public IReadOnlyList<string> PatchStrategy { get; init; } = [];

    /// <summary>The field that identifies list items in a strategic merge patch; empty if absent.</summary>
    public string PatchMergeKey { get; init; } = "";

    /// <summary>The list type for server-side apply; atomic unless the schema declares another.</summary>
    public ListType ListType { get; init; }

    /// <summary>Whether the list type was declared (OpenAPI shows only declared ones).</summary>
    public bool HasListType { get; init; }

    /// <summary>The fields that identify an item in a list of type map (<c>x-kubernetes-list-map-keys</c>).</summary>
    public IReadOnlyList<string> ListMapKeys { get; init; } = [];

    /// <summary>The position of a list's one key in its items, if Go writes that string even when it is empty.</summary>
    internal int? KeyShownIfEmpty =>
        ListMapKeys is [string key] && Value.Items?.Type is { } item && item.IndexOf(key) is >= 0 and int position
        && item.FieldSpan[position] is { Wire.ZeroShown: true, Value.Kind: ValueKind.Text } ? position : null;

    /// <summary>True for an object or map that server-side apply owns and replaces as a whole.</summary>
    public bool Atomic { get; init; }

    /// <summary>True for a non-pointer struct in Go, which upstream never sees as absent (<c>spec</c>, <c>metadata</c>).</summary>
    public bool AlwaysThere { get; init; }

    /// <summary>True for a field of a custom resource that may hold null.</summary>
    internal bool Nullable { get; init; }

    /// <summary>True if server-side apply merges this field's object although its type is atomic.</summary>
    internal bool Granular { get; init; }

    /// <summary>True for a field without omitempty whose zero is not stored, unlike that of <see cref="WirePlace.ZeroShown"/>.</summary>
    internal bool LacksOmitEmpty { get; init; }

    /// <summary>True if Go writes the field to JSON even when it is zero: omitempty is not set, or has no effect on a struct.</summary>
    internal bool IsAlwaysWritten => Wire switch
    {
        _ when LacksOmitEmpty => true,
        null => AlwaysThere,
        { ByPointer: true } => false,
        { ZeroShown: true } => true,
        _ when Value.Kind == ValueKind.Time => Name != "creationTimestamp", // the one field with omitzero
        _ => Value.Kind is ValueKind.Object or ValueKind.Quantity or ValueKind.IntOrString or ValueKind.MicroTime or ValueKind.Raw,
    };

    /// <summary>The default value as JSON text, such as <c>"TCP"</c>; empty if absent.</summary>
    public string DefaultJson { get; init; } = "";

    /// <summary>The field's position in the protobuf message; null if it has no protobuf encoding.</summary>
    public WirePlace? Wire { get; init; }

    /// <summary>True if a strategic merge patch merges this list instead of replacing it.</summary>
    public bool Merges => PatchStrategy.Contains("merge");

    /// <summary>True if the field has the patch strategy <c>retainKeys</c>.</summary>
    [Obsolete("Kapell does not use it. A later version drops it.")]
    public bool RetainsKeys => PatchStrategy.Contains("retainKeys");
}
