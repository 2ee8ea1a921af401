using System.Globalization;
using System.Text;
using Kapell.Cel.Costs;
using Kapell.Cel.Values;

namespace Kapell.Cel.Functions;

/// <summary>The type conversion functions, such as <c>int(x)</c>, <c>string(x)</c> and <c>duration(x)</c>.</summary>
internal static class Casts
{
    private static readonly string[] Printable = ["bool", "double", "duration", "int", "timestamp", "uint", "ip", "cidr"];

    public static IEnumerable<Overload> Overloads() =>
    [
        .. Operators.OrderedTypes.Select(static type => new Overload($"{type}({type}) {type}", a => a[0])),
        .. Printable.Select(static type => new Overload($"string({type}) string", a => Conversions.Text(a[0]))),
        new("string(bytes) string", a => Conversions.Text(Scanned(a)), TextCosts.Decode),
        new("bytes(string) bytes", a => Encoding.UTF8.GetBytes((string)Scanned(a)), TextCosts.Encode),
        new("dyn(T) dyn", a => a[0], new CallCost(static a => (1, a[0].KnownSize), static _ => 1)),
        new("type(T) type(T)", a => new CelType(CelTypes.NameOf(a[0]))),
        new("double(int) double", a => (double)a.Int(0)),
        new("double(uint) double", a => (double)a.Uint(0)),
        new("int(double) int", a => Operators.Int(a.Double(0) > long.MinValue ? (Int128)a.Double(0) : Int128.MinValue)),
        new("int(uint) int", a => Operators.Int(a.Uint(0))),
        new("int(duration) int", a => (long)a.Nanoseconds(0)),
        new("int(timestamp) int", a => a.Time(0).Truncated.ToUnixTimeSeconds()),
        new("uint(double) uint", a => Operators.Uint(a.Double(0) >= 0 ? (Int128)a.Double(0) : Int128.MinValue)),
        new("uint(int) uint", a => Operators.Uint(a.Int(0))),
        new("timestamp(int) timestamp", a => CelTimestamp.From(DateTimeOffset.UnixEpoch).Add((Int128)a.Int(0) * CelDuration.Second)),
        Parser("bool", static s => s switch
        {
            "1" or "t" or "T" or "true" or "TRUE" or "True" => true,
            "0" or "f" or "F" or "false" or "FALSE" or "False" => false,
            _ => null,
        }),
        Parser("int", static s => long.TryParse(s, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out long n) ? n : null),
        Parser("uint", static s => ulong.TryParse(s, NumberStyles.None, CultureInfo.InvariantCulture, out ulong n) ? n : null),
        Parser("double", static s => Conversions.ParseDouble(s)),
        Parser("duration", CelDuration.Parse),
        Parser("timestamp", CelTimestamp.Parse),
    ];

    // .NET's parsers ignore trailing NUL characters; Go's do not.
    private static Overload Parser(string type, Func<string, object?> parse) => new($"{type}(string) {type}", a =>
        (a.Text(0).EndsWith('\0') ? null : parse((string)Scanned(a)))
        ?? throw new CelException($"type conversion error from 'string' to '{type}'"));

    private static object Scanned(Arguments a)
    {
        a.Budget.Work(2 * (long)a.SizeOf(0));
        return a[0]!;
    }
}
