using System.Buffers;
using System.Globalization;
using System.Text;
using Kapell.Machinery;

namespace Kapell.Cel.Values;

/// <summary>The type conversion functions, such as <c>int(x)</c>, <c>string(x)</c> and <c>duration(x)</c>.</summary>
internal static class Conversions
{
    private static readonly SearchValues<char> NumberSigns = SearchValues.Create("0123456789.");
    private static readonly (string Unit, double Seconds)[] Units =
        [("ns", 1e-9), ("us", 1e-6), ("µs", 1e-6), ("ms", 1e-3), ("s", 1), ("m", 60), ("h", 3600)];

    public static object Int(object? value) => value switch
    {
        long l => l,
        ulong u and <= long.MaxValue => (long)u,
        double d when d > long.MinValue && d < long.MaxValue => (long)d,
        string s when long.TryParse(s, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out long l) => l,
        DateTimeOffset t => t.ToUnixTimeSeconds(),
        string => throw new CelException("type conversion error from 'string' to 'int'"),
        ulong or double => throw new CelException("integer overflow"),
        _ => throw CelException.NoOverload("int", value),
    };

    public static object Uint(object? value) => value switch
    {
        ulong u => u,
        long and >= 0 => (ulong)(long)value,
        double d when d >= 0 && d < ulong.MaxValue => (ulong)d,
        string s when ulong.TryParse(s, NumberStyles.None, CultureInfo.InvariantCulture, out ulong u) => u,
        string => throw new CelException("type conversion error from 'string' to 'uint'"),
        long or double => throw new CelException("unsigned integer overflow"),
        _ => throw CelException.NoOverload("uint", value),
    };

    public static object Double(object? value) => value switch
    {
        double d => d,
        long l => (double)l,
        ulong u => (double)u,
        string s when double.TryParse(s, NumberStyles.Float, CultureInfo.InvariantCulture, out double d) => d,
        string => throw new CelException("type conversion error from 'string' to 'double'"),
        _ => throw CelException.NoOverload("double", value),
    };

    public static object Bool(object? value) => value switch
    {
        bool b => b,
        "1" or "t" or "T" or "true" or "TRUE" or "True" => true,
        "0" or "f" or "F" or "false" or "FALSE" or "False" => false,
        string => throw new CelException("type conversion error from 'string' to 'bool'"),
        _ => throw CelException.NoOverload("bool", value),
    };

    public static string Text(object? value) => value switch
    {
        string s => s,
        bool b => b ? "true" : "false",
        long l => l.ToString(CultureInfo.InvariantCulture),
        ulong u => u.ToString(CultureInfo.InvariantCulture),
        double d => double.IsPositiveInfinity(d) ? "+Inf" : double.IsNegativeInfinity(d) ? "-Inf"
            : d.ToString("R", CultureInfo.InvariantCulture).Replace("E", "e", StringComparison.Ordinal),
        byte[] b => Utf8(b),
        TimeSpan t => (t.Ticks / (decimal)TimeSpan.TicksPerSecond).ToString("0.#########", CultureInfo.InvariantCulture) + "s",
        DateTimeOffset t => t.UtcDateTime.ToString("yyyy-MM-dd'T'HH:mm:ss.FFFFFFF'Z'", CultureInfo.InvariantCulture),
        Quantity or System.Net.IPAddress or Cidr or Uri => value.ToString()!,
        _ => throw CelException.NoOverload("string", value),
    };

    public static object Bytes(object? value) =>
        value switch { byte[] b => b, string s => Encoding.UTF8.GetBytes(s), _ => throw CelException.NoOverload("bytes", value) };

    public static object Duration(object? value) => value switch
    {
        TimeSpan t => t,
        string s => TryDuration(s, out TimeSpan t) ? t
            : throw new CelException($"type conversion error from 'string' to 'google.protobuf.Duration'"),
        _ => throw CelException.NoOverload("duration", value),
    };

    public static object Timestamp(object? value) => value switch
    {
        DateTimeOffset t => t,
        long l and > -62135596800 and < 253402300800 => DateTimeOffset.FromUnixTimeSeconds(l),
        string s => KubeTime.TryParse(s, out DateTimeOffset t) ? t
            : throw new CelException($"parsing time \"{s}\" as \"2006-01-02T15:04:05Z07:00\": cannot parse \"{s}\" as \"2006\""),
        _ => throw CelException.NoOverload("timestamp", value),
    };

    /// <summary>Parses a duration in Go's syntax: <c>1h30m</c>, <c>-1.5s</c>, <c>0</c>.</summary>
    public static bool TryDuration(string text, out TimeSpan duration)
    {
        duration = TimeSpan.Zero;
        string rest = text.TrimStart('-', '+');
        bool negative = text.StartsWith('-');
        if (rest == "0" || rest.Length == 0)
        {
            return rest == "0";
        }

        double seconds = 0;
        while (rest.Length > 0)
        {
            int digits = rest.AsSpan().IndexOfAnyExcept(NumberSigns);
            if (digits <= 0 || !double.TryParse(rest.AsSpan(0, digits), NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture,
                out double number))
            {
                return false;
            }

            rest = rest[digits..];
            (string unit, double worth) = Array.Find(Units,
                u => rest.StartsWith(u.Unit, StringComparison.Ordinal)
                    && (u.Unit != "m" || !rest.StartsWith("ms", StringComparison.Ordinal)));
            if (unit is null)
            {
                return false;
            }

            seconds += number * worth;
            rest = rest[unit.Length..];
        }

        if (seconds > 315_576_000_000)
        {
            return false;
        }

        duration = TimeSpan.FromTicks((long)Math.Round(seconds * TimeSpan.TicksPerSecond) * (negative ? -1 : 1));
        return true;
    }

    private static string Utf8(byte[] bytes)
    {
        try
        {
            return new UTF8Encoding(false, throwOnInvalidBytes: true).GetString(bytes);
        }
        catch (ArgumentException)
        {
            throw new CelException("invalid UTF-8 in bytes, cannot convert to string");
        }
    }
}
