using System.Globalization;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Kubelet.Model;

/// <summary>
/// Converts resource quantities to numbers (cores, bytes). The API server has validated them; an unparsable one is treated as absent.
/// </summary>
internal static class ResourceAmounts
{
    private const decimal Most = 1e21m;

    private static readonly (string Suffix, decimal Factor)[] Suffixes =
    [
        ("Ki", 1024m), ("Mi", 1024m * 1024), ("Gi", 1024m * 1024 * 1024), ("Ti", 1024m * 1024 * 1024 * 1024),
        ("Pi", 1024m * 1024 * 1024 * 1024 * 1024), ("Ei", 1024m * 1024 * 1024 * 1024 * 1024 * 1024),
        ("n", 1e-9m), ("u", 1e-6m), ("m", 1e-3m), ("k", 1e3m), ("M", 1e6m), ("G", 1e9m), ("T", 1e12m), ("P", 1e15m), ("E", 1e18m),
    ];

    /// <summary>The amount of the named resource; 0 if it is absent.</summary>
    public static decimal Of(IReadOnlyDictionary<string, Quantity> amounts, string name) =>
        !amounts.TryGetValue(name, out Quantity amount) ? 0 : name == "cpu" ? amount.MilliValue / 1000m : amount.Value;

    public static decimal Of(JsonElement list, string name)
    {
        JsonElement value = list.Get(name);
        string text = value.ValueKind switch
        {
            JsonValueKind.String => value.GetString()!,
            JsonValueKind.Number => value.GetRawText(),
            _ => "",
        };
        return TryParse(text, out decimal amount) ? amount : 0;
    }

    public static bool TryParse(string text, out decimal amount)
    {
        amount = 0;
        if (text.Length is 0 or > 40)
        {
            return false;
        }

        decimal factor = 1;
        string digits = text;
        foreach ((string suffix, decimal f) in Suffixes)
        {
            if (text.EndsWith(suffix, StringComparison.Ordinal))
            {
                factor = f;
                digits = text[..^suffix.Length];
                break;
            }
        }

        if (!decimal.TryParse(digits, NumberStyles.Float, CultureInfo.InvariantCulture, out decimal number))
        {
            // The value may be beyond decimal's range: saturate it.
            if (!double.TryParse(digits, NumberStyles.Float, CultureInfo.InvariantCulture, out double large) || double.IsNaN(large))
            {
                return false;
            }

            number = Math.Sign(large) * Most;
        }

        // Clamp to a value that exceeds any machine, yet is small enough that sums over many pods cannot overflow.
        amount = factor > 1 && Math.Abs(number) > Most / factor ? Math.Sign(number) * Most : Math.Clamp(number * factor, -Most, Most);
        return true;
    }

    /// <summary>Truncates an amount to a long, saturating at the type's limits.</summary>
    public static long Whole(decimal amount) =>
        amount >= long.MaxValue ? long.MaxValue : amount <= long.MinValue ? long.MinValue : (long)amount;

    /// <summary>True if two <c>resources</c> differ in a request or limit of CPU or memory.</summary>
    public static bool NeedResize(JsonElement applied, JsonElement wanted)
    {
        bool Differs(string part, string name) => Of(applied.Get(part), name) != Of(wanted.Get(part), name);
        return Differs("requests", "cpu") || Differs("limits", "cpu") || Differs("requests", "memory") || Differs("limits", "memory");
    }
}
