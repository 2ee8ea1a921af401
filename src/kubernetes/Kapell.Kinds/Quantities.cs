using System.Text.Json.Nodes;
using Kapell.Machinery;
using Kapell.Machinery.Schemas;
using Kapell.Machinery.Views;

namespace Kapell.Kinds;

/// <summary>Reads resource quantities in JSON objects and rewrites them in canonical form.</summary>
internal static class Quantities
{
    /// <summary>Returns the valid quantities of a resource list, in their order.</summary>
    public static Dictionary<string, Quantity> Of(MapView list)
    {
        Dictionary<string, Quantity> amounts = [];
        foreach ((string name, string text) in list)
        {
            if (Quantity.TryParse(text, out Quantity amount))
            {
                amounts[name] = amount;
            }
        }

        return amounts;
    }

    public static bool TryGet(JsonObject? list, string name, out Quantity value)
    {
        value = default;
        return TextOf(list?[name]) is { } text && Quantity.TryParse(text, out value);
    }

    /// <summary>
    /// Writes each quantity of a resource list as upstream's encoder does: <c>0.5</c> is <c>500m</c>, <c>1024Mi</c> is <c>1Gi</c>.
    /// </summary>
    public static void Canonicalize(MapView list)
    {
        foreach (JsonView amount in list.Json)
        {
            Canonicalize(new TextView(amount));
        }
    }

    /// <inheritdoc cref="Canonicalize(MapView)"/>
    public static void Canonicalize(JsonObject? list)
    {
        if (list is not null)
        {
            IndexedObject.Edit(list, ValueSchema.AnyJson, static indexed => Canonicalize(new MapView(indexed.Root)));
        }
    }

    public static void Canonicalize(TextView amount)
    {
        // An invalid quantity is left unchanged; decoding or validation reports it.
        if (Of(amount.Json) is { } value)
        {
            amount.Set(value.ToCanonicalString());
        }
    }

    /// <returns>Null if the value is absent or no quantity.</returns>
    public static Quantity? Of(JsonView amount) =>
        (amount.AsText()?.Trim() ?? TextOf(amount.ToNode())) is { } text && Quantity.TryParse(text, out Quantity value) ? value : null;

    private static string? TextOf(JsonNode? node) =>
        node is null ? null : node.AsText()?.Trim()
            ?? (node.GetValueKind() == System.Text.Json.JsonValueKind.Number ? node.ToJsonString() : null);
}
