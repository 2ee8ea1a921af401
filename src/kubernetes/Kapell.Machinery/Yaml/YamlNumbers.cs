using System.Globalization;
using System.Text.Json.Nodes;

namespace Kapell.Machinery.Yaml;

/// <summary>Parses plain scalars as YAML 1.1 numbers.</summary>
internal static class YamlNumbers
{
    /// <summary>Returns the number, or null if the text is not one. Infinities and NaN stay strings, because JSON lacks them.</summary>
    public static JsonNode? Parse(string text)
    {
        char first = text[0];
        if (!char.IsAsciiDigit(first) && first is not ('-' or '+' or '.'))
        {
            return null;
        }

        string plain = text.Replace("_", "", StringComparison.Ordinal);
        bool negative = plain.StartsWith('-');
        string digits = plain.TrimStart('-', '+');
        if (plain.Length - digits.Length > 1 || digits.Length == 0)
        {
            return null;
        }

        long? whole = Whole(digits);
        if (whole is { } number)
        {
            return JsonValue.Create(negative ? -number : number);
        }

        if (!negative && digits[0] != '0' && ulong.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out ulong large))
        {
            return JsonValue.Create(large);
        }

        bool decimalForm = digits.All(c => char.IsAsciiDigit(c) || c is '.' or 'e' or 'E' or '-' or '+') && digits.Any(char.IsAsciiDigit)
            && (char.IsAsciiDigit(digits[0]) || digits[0] == '.');
        return decimalForm && double.TryParse(plain, NumberStyles.Float, CultureInfo.InvariantCulture, out double real)
            && double.IsFinite(real)
            ? JsonValue.Create(real)
            : null;
    }

    // Integers may be hexadecimal (0x1F), binary (0b101) or octal (0o17, 017).
    private static long? Whole(string digits)
    {
        if (digits.Length > 2 && digits[0] == '0' && char.ToLowerInvariant(digits[1]) is 'x' or 'b' or 'o' && digits.Length > 2)
        {
            int radix = char.ToLowerInvariant(digits[1]) switch { 'x' => 16, 'b' => 2, _ => 8 };
            return InRadix(digits[2..], radix);
        }

        if (digits.Length > 1 && digits[0] == '0' && digits.All(char.IsAsciiDigit))
        {
            return InRadix(digits, 8);
        }

        return long.TryParse(digits, NumberStyles.None, CultureInfo.InvariantCulture, out long number) ? number : null;
    }

    private static long? InRadix(string digits, int radix)
    {
        long number = 0;
        foreach (char c in digits)
        {
            int digit = char.IsAsciiHexDigit(c) ? System.Convert.ToInt32(c.ToString(), 16) : 99;
            if (digit >= radix || number > (long.MaxValue - digit) / radix)
            {
                return null;
            }

            number = (number * radix) + digit;
        }

        return number;
    }
}
