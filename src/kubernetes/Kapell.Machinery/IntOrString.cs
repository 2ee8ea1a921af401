using System.Globalization;
using System.Text.Json;

namespace Kapell.Machinery;

/// <summary>A value that is an integer or a string, such as a port's number or name, or a count or percentage.</summary>
/// <remarks>Kubernetes: k8s.io/apimachinery/pkg/util/intstr IntOrString</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public readonly record struct IntOrString(bool IsText, int Number, string Text)
{
    /// <summary>Creates an integer value.</summary>
    public static IntOrString Of(int number) => new(false, number, "");

    /// <summary>Creates a string value.</summary>
    public static IntOrString Of(string text) => new(true, 0, text);

    /// <summary>Reads the value from a JSON element; null if it is absent or neither an int32 nor a string.</summary>
    public static IntOrString? From(JsonElement element) => element.ValueKind switch
    {
        JsonValueKind.Number when element.TryGetInt32(out int n) => Of(n),
        JsonValueKind.String => Of(element.GetString()!),
        _ => null,
    };

    /// <summary>Reads the value from a JSON node; null if it is absent or neither an int32 nor a string.</summary>
    public static IntOrString? From(System.Text.Json.Nodes.JsonNode? node) => node switch
    {
        System.Text.Json.Nodes.JsonValue v when v.TryGetValue(out int n) => Of(n),
        System.Text.Json.Nodes.JsonValue v when v.TryGetValue(out string? s) => Of(s),
        _ => null,
    };

    /// <summary>
    /// Returns the integer, or the percentage of <paramref name="total"/> rounded up or down; false with upstream's message if the string
    /// is not a percentage.
    /// </summary>
    [Obsolete("Kapell does not use it. A later version drops it.")]
    public bool TryScaled(int total, bool roundUp, out int value, out string error)
    {
        value = Number;
        error = "";
        if (!IsText)
        {
            return true;
        }

        if (!Text.EndsWith('%'))
        {
            error = "invalid value for IntOrString: invalid type: string is not a percentage";
            return false;
        }

        if (!int.TryParse(Text.AsSpan(0, Text.Length - 1), NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out int percent))
        {
            error = $"invalid value for IntOrString: invalid value \"{Text}\": strconv.Atoi: parsing \"{Text[..^1]}\": invalid syntax";
            return false;
        }

        long scaled = (long)percent * total;
        long whole = roundUp ? (long)Math.Ceiling(scaled / 100.0) : (long)Math.Floor(scaled / 100.0);
        value = (int)Math.Clamp(whole, int.MinValue, int.MaxValue);
        return true;
    }

    /// <inheritdoc/>
    public override string ToString() => IsText ? Text : Number.ToString(CultureInfo.InvariantCulture);
}
