using System.Text;
using Kapell.Machinery;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// Reads the labels of cached objects. Objects with the same labels, such as the pods of one owner, mostly share one dictionary, which is
/// larger than a packed pod. Safe for concurrent use.
/// </summary>
internal static class SharedLabels
{
    private const int RecentMax = 256, SharedBytesMax = 1024;
    private static readonly Known?[] Recent = new Known?[RecentMax]; // by hash; a collision replaces the entry

    public static IReadOnlyDictionary<string, string> Of(PackedJson stored)
    {
        using PackedJson.Loan loan = stored.Borrow();
        RawJson metadata = new(RawJson.From(loan.Json.Span, "metadata"u8));
        ReadOnlySpan<byte> json = metadata.MoveTo("labels"u8) ? metadata.Value : default;
        if (json.Length > SharedBytesMax)
        {
            return Read(json);
        }

        HashCode hash = default;
        hash.AddBytes(json);
        ref Known? slot = ref Recent[(uint)hash.ToHashCode() % RecentMax];
        if (slot is not { } known || !json.SequenceEqual(known.Json))
        {
            slot = known = new Known(json.ToArray(), Read(json));
        }

        return known.Labels;
    }

    private static Dictionary<string, string> Read(ReadOnlySpan<byte> json)
    {
        Dictionary<string, string> labels = new(StringComparer.Ordinal);
        for (RawJson label = new(json); label.MoveNext();)
        {
            if (label.Value[0] == '"')
            {
                labels[Encoding.UTF8.GetString(label.Name)] = RawJson.Text(label.Value);
            }
        }

        return labels;
    }

    private sealed record Known(byte[] Json, Dictionary<string, string> Labels);
}
