using System.Globalization;
using System.Text.RegularExpressions;
using Kapell.Machinery;

namespace Kapell.Cel.Values;

/// <summary>A quantity with the parts of Kubernetes' representation that expressions can observe: <c>1000m</c> is no integer.</summary>
/// <param name="Scale">The power of ten by which Kubernetes scales a 64-bit integer; null where it needs a big decimal.</param>
/// <remarks>Kubernetes: apimachinery/pkg/api/resource, ParseQuantity and AsInt64</remarks>
internal sealed partial record CelQuantity(Quantity Value, long? Scale)
{
    /// <summary>True for the result of add or sub, which Kubernetes cannot compare as the right operand of <c>==</c>.</summary>
    public bool IsSum { get; private init; }

    public bool IsInteger => Scale >= 0 && Value == Quantity.FromValue(Value.Value, Value.Format);

    public static CelQuantity From(object value) => value switch
    {
        long number => new(Quantity.FromValue(number, default), 0),
        Quantity plain => new(plain, ScaleOf(plain.ToString())),
        _ => (CelQuantity)value,
    };

    public static CelQuantity Parse(string text) =>
        Quantity.TryParse(text, out Quantity value, out string why) ? new(value, ScaleOf(text)) : throw new CelException(why);

    public CelQuantity Add(CelQuantity other) => new(Value.Add(other.Value), ScaleWith(other)) { IsSum = true };

    public CelQuantity Subtract(CelQuantity other) => Add(other with { Value = other.Value.Negate() });

    public override string ToString() => Value.ToString();

    private long? ScaleWith(CelQuantity other) => (Scale, other.Scale) switch
    {
        (null, _) or (_, null) => null,
        _ when other.Value.IsZero => Scale,
        _ when Value.IsZero => other.Scale,
        (long a, long b) => Math.Min(a, b),
    };

    private static long? ScaleOf(string text)
    {
        GroupCollection parts = Parts().Match(text).Groups;
        (int whole, int fraction, string suffix) = (Math.Max(1, parts[1].Length), parts[2].Length, parts[3].Value);
        if (suffix is [char prefix, 'i'])
        {
            return fraction == 0 && whole + (3 * " KMGTPE".IndexOf(prefix)) < 15 ? 0 : null;
        }

        long exponent = suffix switch
        {
            "" => 0,
            [char unit] => 3 * ("num kMGTPE".IndexOf(unit) - 3),
            _ => long.Parse(suffix[1..], CultureInfo.InvariantCulture),
        };
        return whole + fraction <= 18 && exponent - fraction >= -9 ? exponent - fraction : null;
    }

    [GeneratedRegex(@"^[-+]?0*([0-9]*)\.?([0-9]*)(.*)")]
    private static partial Regex Parts();
}
