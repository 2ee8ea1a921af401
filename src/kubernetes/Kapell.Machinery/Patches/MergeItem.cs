using System.Globalization;
using System.Text;
using Kapell.Machinery.Views;

namespace Kapell.Machinery.Patches;

/// <summary>An item of a list in a strategic merge.</summary>
/// <param name="Key">Equal for the items that stand for each other; null if the item lacks its merge key.</param>
internal sealed record MergeItem(JsonView Value, string? Key)
{
    /// <param name="key">The merge key; empty if each item is its own key.</param>
    public static List<MergeItem> All(JsonView list, string key)
    {
        List<MergeItem> items = [];
        foreach (JsonView item in list.IsList ? list : default)
        {
            items.Add(new MergeItem(item, KeyOf(key.Length == 0 ? item : item.Field(key))));
        }

        return items;
    }

    /// <summary>Returns the first position of each key.</summary>
    public static Dictionary<string, int> PlacesIn(List<MergeItem> items)
    {
        Dictionary<string, int> places = new(items.Count);
        for (int i = 0; i < items.Count; i++)
        {
            if (items[i].Key is { } key)
            {
                places.TryAdd(key, i);
            }
        }

        return places;
    }

    /// <summary>
    /// Sets a list's items. Those in the patch take the patch's order, and the rest keep the server's. Both are interleaved by their
    /// old positions.
    /// </summary>
    /// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/strategicpatch mergeSortedSlice</remarks>
    public static void Arrange(JsonView list, IEnumerable<MergeItem> merged, List<MergeItem> patchOrder, List<MergeItem> serverOrder)
    {
        Dictionary<string, int> inPatch = PlacesIn(patchOrder), onServer = PlacesIn(serverOrder);
        Queue<MergeItem> others = new(merged.Where(m => m.PlaceIn(inPatch) < 0).OrderBy(m => (uint)m.PlaceIn(onServer)));
        List<JsonView> result = [];
        foreach (MergeItem item in merged.Where(m => m.PlaceIn(inPatch) >= 0).OrderBy(m => m.PlaceIn(inPatch)))
        {
            while (others.TryPeek(out MergeItem? other) && other.PlaceIn(onServer) is >= 0 and int place && place < item.PlaceIn(onServer))
            {
                result.Add(others.Dequeue().Value);
            }

            result.Add(item.Value);
        }

        foreach (MergeItem other in others)
        {
            result.Add(other.Value);
        }

        list.SetItems(result);
    }

    // A string may be escaped in several ways, and 80.0 is the port 80.
    private static string? KeyOf(JsonView value) => value.Bytes switch
    {
        [] => null,
        [(byte)'"', ..] => '"' + value.AsText(),
        [(byte)'-' or (>= (byte)'0' and <= (byte)'9'), ..] number when value.AsLong() is null =>
            double.Parse(number, CultureInfo.InvariantCulture).ToString(CultureInfo.InvariantCulture),
        [(byte)'{' or (byte)'[', ..] => Encoding.UTF8.GetString(JsonBytes.Of(JsonOrder.Sorted(value.ToNode())!)),
        ReadOnlySpan<byte> json => Encoding.UTF8.GetString(json),
    };

    private int PlaceIn(Dictionary<string, int> places) => Key is not null && places.TryGetValue(Key, out int place) ? place : -1;
}
