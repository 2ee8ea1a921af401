using System.Runtime.CompilerServices;
using System.Text.Json;
using System.Text.Json.Nodes;

namespace Kapell.Kinds;

/// <summary>Rewrites 1.0 and 1e3 as 1 and 1000, as Go's encoder does. Clients cannot decode the former into an integer.</summary>
internal static class WholeNumbers
{
    private const double ExactMax = (1L << 53) - 1;
    private static readonly ConditionalWeakTable<JsonNode, object?> Floats = [];

    /// <summary>True for a number that was rewritten as it was decoded. Upstream's rules still see a float there.</summary>
    public static bool WasFloat(JsonNode number) => Floats.TryGetValue(number, out _);

    /// <param name="remembers">True notes the rewritten numbers for <see cref="WasFloat"/>.</param>
    public static void Normalize(JsonNode? node, bool remembers = false)
    {
        int count = node switch { JsonObject fields => fields.Count, JsonArray items => items.Count, _ => 0 };
        for (int i = 0; i < count; i++)
        {
            if (node![i] is not JsonValue value)
            {
                Normalize(node[i], remembers);
            }
            else if (value.GetValueKind() == JsonValueKind.Number && !value.TryGetValue(out long _)
                && value.TryGetValue(out double number) && double.IsInteger(number) && Math.Abs(number) <= ExactMax)
            {
                node[i] = (long)number;
                if (remembers)
                {
                    Floats.Add(node[i]!, null);
                }
            }
        }
    }
}
