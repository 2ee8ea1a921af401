namespace Kapell.Machinery.Apply;

/// <summary>
/// The JSON of one <c>fieldsV1</c>, parsed at most once. Recent texts are shared, because the objects of one controller, and the versions
/// of one object, mostly have the same. Immutable.
/// </summary>
internal sealed class FieldsText
{
    private const int RecentMax = 256, SharedBytesMax = 4096;
    private static readonly FieldsText?[] Recent = new FieldsText?[RecentMax]; // by hash; a collision replaces the entry
    private readonly byte[] _json;

    private FieldsText(ReadOnlySpan<byte> json) => _json = json.ToArray();

    /// <summary>The parsed fields, which are shared and must not be changed; null if the text is malformed.</summary>
    public FieldSet? Set => field ??= FieldSet.FromJson(_json);

    /// <summary>The text that the server writes for the same fields. Only for a well-formed text.</summary>
    public FieldsText Canonical => field ??= Of(Set!.ToJson());

    public ReadOnlySpan<byte> Json => _json;

    /// <param name="json">A valid JSON object, which is copied unless it is a recent one.</param>
    public static FieldsText Of(ReadOnlySpan<byte> json)
    {
        if (json.Length > SharedBytesMax)
        {
            return new FieldsText(json);
        }

        HashCode hash = default;
        hash.AddBytes(json);
        ref FieldsText? slot = ref Recent[(uint)hash.ToHashCode() % RecentMax];
        return slot is { } known && known._json.AsSpan().SequenceEqual(json) ? known : slot = new FieldsText(json);
    }

    /// <summary>True if a valid JSON object is a text as the server writes it.</summary>
    public static bool IsCanonical(ReadOnlySpan<byte> json) =>
        json.Length <= SharedBytesMax && Of(json) is { Set: not null } text && json.SequenceEqual(text.Canonical._json);
}
