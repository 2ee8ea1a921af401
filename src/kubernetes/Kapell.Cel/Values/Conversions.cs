using System.Globalization;
using System.Net;
using System.Text;
using System.Text.RegularExpressions;
using System.Text.Unicode;

namespace Kapell.Cel.Values;

/// <summary>Converts between scalar values and text, as Go does.</summary>
internal static partial class Conversions
{
    public static string Text(object? value) => value switch
    {
        string s => s,
        bool b => b ? "true" : "false",
        long l => l.ToString(CultureInfo.InvariantCulture),
        double d => Shortest(d),
        byte[] b when Utf8.IsValid(b) => Encoding.UTF8.GetString(b),
        byte[] => throw new CelException("invalid UTF-8 in bytes, cannot convert to string"),
        TimeSpan or CelDuration => CelDuration.From(value).ToString(),
        DateTimeOffset or CelTimestamp => CelTimestamp.From(value).ToString(),
        IPAddress ip => Address(ip),
        _ when CelTypes.KindOf(value) is TypeKind.Uint or TypeKind.Quantity or TypeKind.Cidr or TypeKind.Url => value!.ToString()!,
        _ => throw CelException.NoOverload("string", value),
    };

    public static double? ParseDouble(string text) => text.ToLowerInvariant() switch
    {
        "nan" => double.NaN,
        "inf" or "+inf" or "infinity" or "+infinity" => double.PositiveInfinity,
        "-inf" or "-infinity" => double.NegativeInfinity,
        var number when ParseDigits(DigitSeparator().Replace(number, "")) is double value && double.IsFinite(value) => value,
        _ => null,
    };

    private static double? ParseDigits(string text)
    {
        if (HexFloat().Match(text) is not { Success: true, Groups: var parts })
        {
            const NumberStyles Style = NumberStyles.AllowLeadingSign | NumberStyles.AllowDecimalPoint | NumberStyles.AllowExponent;
            return double.TryParse(text, Style, CultureInfo.InvariantCulture, out double number) ? number : null;
        }

        double mantissa = (double)UInt128.Parse(parts[1].Value + parts[2].Value, NumberStyles.HexNumber, CultureInfo.InvariantCulture);
        int exponent = int.Parse(parts[3].Value, CultureInfo.InvariantCulture) - (4 * parts[2].Length);
        return Math.ScaleB(text[0] == '-' ? -mantissa : mantissa, exponent);
    }

    /// <summary>Prints the fewest digits that identify the number, with an exponent from a million up, as <c>%g</c> does.</summary>
    private static string Shortest(double number)
    {
        if (double.IsInfinity(number))
        {
            return number > 0 ? "+Inf" : "-Inf";
        }

        string text = number.ToString("R", CultureInfo.InvariantCulture).Replace('E', 'e');
        if (!(Math.Abs(number) >= 1e6) || text.Contains('e'))
        {
            return text;
        }

        string[] parts = text.TrimStart('-').Split('.');
        string digits = string.Concat(parts).Insert(1, ".").TrimEnd('0').TrimEnd('.');
        return $"{(number < 0 ? "-" : "")}{digits}e+{parts[0].Length - 1:D2}";
    }

    // .NET ends some IPv6 addresses in the notation of IPv4, as in ::1.2.3.4.
    private static string Address(IPAddress ip)
    {
        (string text, byte[] b) = (ip.ToString(), ip.GetAddressBytes());
        return b.Length == 4 || !text.Contains('.') ? text
            : $"{text[..text.LastIndexOf(':')]}:{(b[12] << 8) | b[13]:x}:{(b[14] << 8) | b[15]:x}";
    }

    [GeneratedRegex("(?<=[0-9])_(?=[0-9])")]
    private static partial Regex DigitSeparator();

    [GeneratedRegex(@"^[-+]?0x(?!\.?p)([0-9a-f]{0,16})(?:\.([0-9a-f]{0,16}))?p([-+]?[0-9]{1,9})\z")]
    private static partial Regex HexFloat();
}
