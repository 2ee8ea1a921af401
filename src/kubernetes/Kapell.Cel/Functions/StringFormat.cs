using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Cel.Values;

namespace Kapell.Cel.Functions;

/// <summary>The function <c>format</c>, as in version 2 of cel-go's strings extension, which prints doubles for the locale en-US.</summary>
/// <param name="isLenient">True to format as earlier releases did: more types, no locale, and no quotes in lists.</param>
internal sealed partial class StringFormat(Budget budget, bool isLenient)
{
    private const int DefaultPrecision = 6;

    /// <summary>Checks a constant format against the kinds of its arguments, each followed by those of the literals inside it.</summary>
    public static void Check(string format, IEnumerable<TypeKind>[] arguments)
    {
        int used = 0;
        foreach (Match clause in Clause().Matches(format).Where(static clause => clause.Value != "%%"))
        {
            foreach (TypeKind kind in Argument(arguments, used++))
            {
                Demand(clause, kind, isLenient: false);
            }
        }

        if (used < arguments.Length)
        {
            throw new CelException($"too many arguments supplied to string.format (expected {used}, got {arguments.Length})");
        }
    }

    public string Run(string format, IReadOnlyList<object?> arguments)
    {
        int used = 0;
        return Clause().Replace(format, clause => clause.Value == "%%" ? "%" : Charged(Print(clause, Argument(arguments, used++))));
    }

    private static T Argument<T>(IReadOnlyList<T> arguments, int index) =>
        index < arguments.Count ? arguments[index] : throw new CelException($"index {index} out of range");

    private static void Demand(Match clause, TypeKind kind, bool isLenient)
    {
        bool isInteger = kind is TypeKind.Int or TypeKind.Uint;
        bool fits = (clause.Groups["width"].Success && !isLenient ? "" : clause.Groups["verb"].Value) switch
        {
            "s" => isLenient || kind is <= TypeKind.Map or TypeKind.Type,
            "d" or "o" => isInteger,
            "f" or "e" => kind is TypeKind.Double or TypeKind.String || (isInteger && isLenient),
            "b" => isInteger || kind == TypeKind.Bool,
            "x" or "X" => isInteger || kind is TypeKind.String or TypeKind.Bytes,
            _ => throw new CelException($"unrecognized formatting clause \"{clause}\""),
        };
        if (!fits && kind != TypeKind.Dyn)
        {
            throw new CelException($"error during formatting: the clause {clause} cannot be used on {CelTypes.NameOfKind(kind)}");
        }
    }

    private string Print(Match clause, object? value)
    {
        Demand(clause, CelTypes.KindOf(value), isLenient);
        int precision = clause.Groups["precision"] is { Success: true } digits ? int.Parse(digits.Value, CultureInfo.InvariantCulture)
            : DefaultPrecision;
        return clause.Value[^1] switch
        {
            's' or 'd' => Show(value),
            'f' or 'e' when isLenient => Localized(value, number => number.ToString(
                clause.Value[^1] == 'f' ? $"F{precision}" : $"0.{new string('0', precision)}e+00", CultureInfo.InvariantCulture)),
            'f' => Localized(value, number => Fixed(number, 'N', precision)),
            'e' => Localized(value, Scientific).PadLeft(precision), // cel-go passes the precision as the width
            'b' => Digits(value, 2),
            'o' => Digits(value, 8),
            'x' => Digits(value, 16),
            _ => Digits(value, 16).ToUpperInvariant(),
        };
    }

    private static string Digits(object? value, int radix) => value switch
    {
        bool truth => truth ? "1" : "0",
        string text => Convert.ToHexStringLower(Encoding.UTF8.GetBytes(text)),
        byte[] bytes => Convert.ToHexStringLower(bytes),
        long negative and < 0 => "-" + Convert.ToString(unchecked(-negative), radix),
        long whole => Convert.ToString(whole, radix),
        ulong unsigned => Convert.ToString(unchecked((long)unsigned), radix),
        _ => throw CelException.NoOverload("format", value),
    };

    private static string Localized(object? value, Func<double, string> print) => value switch
    {
        "NaN" or double.NaN => "NaN",
        "Infinity" or double.PositiveInfinity => "∞",
        "-Infinity" or double.NegativeInfinity => "-∞",
        0.0 => print(0),
        double or long or ulong => print(Convert.ToDouble(value, CultureInfo.InvariantCulture)),
        _ => throw new CelException($"error during formatting: %f and %e cannot be used on {CelTypes.NameOf(value)}"),
    };

    private static string Fixed(double number, char style, int precision)
    {
        // Go rounds an exact tie to the even digit.
        string cut = number.ToString($"{style}{precision + 1}", CultureInfo.InvariantCulture)[..^1].TrimEnd('.');
        bool roundsDown = double.IsOddInteger(Math.ScaleB(number, precision + 1)) && cut[^1] % 2 == 0;
        return roundsDown ? cut : number.ToString($"{style}{precision}", CultureInfo.InvariantCulture);
    }

    private static string Scientific(double number)
    {
        string[] parts = number.ToString("0.000000e00", CultureInfo.InvariantCulture).Split('e');
        return $"{parts[0]}×10{string.Concat(parts[1].Select(static c => c == '-' ? '⁻' : "⁰¹²³⁴⁵⁶⁷⁸⁹"[c - '0']))}";
    }

    private string Show(object? value) => value switch
    {
        null => "null",
        CelType type => type.Name,
        IReadOnlyList<object?> list => $"[{string.Join(", ", list.Select(AsLiteral))}]",
        CelMap map => $"{{{string.Join(", ", map.Keys.OrderBy(AsLiteral, StringComparer.Ordinal).Select(key => Entry(map, key)))}}}",
        _ when CelValues.IsOpaque(value) && !isLenient => throw CelException.NoOverload("format", value),
        _ => Conversions.Text(value),
    };

    private string Entry(CelMap map, object key) => $"{AsLiteral(key)}{(isLenient ? ": " : ":")}{AsLiteral(map.At(key))}";

    private string AsLiteral(object? value)
    {
        budget.Work(8 * Budget.PerItem);
        return Charged(CelTypes.KindOf(value) switch
        {
            _ when isLenient => Show(value),
            _ when value is double number && double.IsFinite(number) => Fixed(number, 'F', DefaultPrecision),
            TypeKind.String or TypeKind.Double => GoQuote.Of(Show(value)),
            TypeKind.Bytes => "b" + GoQuote.Of(Show(value)),
            TypeKind.Duration => $"duration(\"{Show(value)}\")",
            TypeKind.Timestamp => $"timestamp(\"{Show(value)}\")",
            _ => Show(value),
        });
    }

    private string Charged(string text)
    {
        budget.Work(4L * text.Length);
        return text;
    }

    [GeneratedRegex(@"%(?<width>[0-9]+)?(\.(?<precision>[0-9]{1,4}))?(?<verb>.?)")]
    private static partial Regex Clause();
}
