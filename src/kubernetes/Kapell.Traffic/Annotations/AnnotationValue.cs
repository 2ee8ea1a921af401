using System.Globalization;
using System.Net;
using Kapell.Traffic.Addresses;
using Kapell.Traffic.Gateways;
using Kapell.Traffic.Patterns;

namespace Kapell.Traffic.Annotations;

/// <summary>Parsers for the values of annotations. Each throws a <see cref="FormatException"/> that says what it expects.</summary>
internal static class AnnotationValue
{
    /// <summary>Accepts the spellings of Go's ParseBool, in any letter case.</summary>
    public static bool Switch(string text) => text.ToLowerInvariant() switch
    {
        "true" or "t" or "1" => true,
        "false" or "f" or "0" => false,
        _ => throw new FormatException("must be true or false"),
    };

    public static int Number(string text)
    {
        Require(int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int number), "must be a number without a unit");
        return number;
    }

    /// <summary>Parses a number of bytes, with nginx's suffixes k, m and g.</summary>
    public static long Size(string text)
    {
        int shift = char.ToLowerInvariant(text.LastOrDefault()) switch { 'k' => 10, 'm' => 20, 'g' => 30, _ => 0 };
        bool isNumber = long.TryParse(shift == 0 ? text : text[..^1], NumberStyles.None, CultureInfo.InvariantCulture, out long number);
        Require(isNumber && number <= long.MaxValue >> shift, "must be a size such as 512k, 8m or 1g");
        return number << shift;
    }

    public static string[] List(string text) => text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);

    public static IPNetwork[] Ranges(string text)
    {
        string[] items = List(text);
        IPNetwork[] ranges = [.. items.Select(AddressRange.Parse).OfType<IPNetwork>()];
        Require(items.Length > 0 && ranges.Length == items.Length, "must be addresses or CIDRs separated by commas, such as 192.0.2.0/24");
        return ranges;
    }

    public static string Line(string text)
    {
        Require(!text.AsSpan().ContainsAnyExceptInRange(' ', '~'), "must be one line of ASCII");
        return text;
    }

    /// <summary>Accepts text that can stand in a request line.</summary>
    public static string Word(string text)
    {
        Require(text.Length > 0 && !text.AsSpan().ContainsAnyExceptInRange('!', '~'), "must be ASCII without blanks, and not empty");
        return text;
    }

    public static string Path(string text)
    {
        Require(text.StartsWith('/'), "must be a path");
        return Word(text);
    }

    /// <summary>Accepts the name of a cookie, a parameter or a host.</summary>
    public static string Name(string text)
    {
        bool isName = text.Length > 0 && text.All(static c => char.IsAsciiLetterOrDigit(c) || c is '_' or '.' or '-' or ':');
        Require(isName, "must be a name of letters, digits, dots and dashes");
        return text;
    }

    /// <summary>Accepts the name of a header that does not frame the message.</summary>
    public static string Header(string text)
    {
        Require(new HeaderChange(text, null, Appends: false).IsSafe, $"the header \"{text}\" cannot be changed");
        return text;
    }

    /// <summary>Compiles a regular expression of PCRE or Go. A match that times out fails its request.</summary>
    public static RoutePattern Pattern(string text)
    {
        Require(!text.Contains("[:", StringComparison.Ordinal) || !text.Contains(":]", StringComparison.Ordinal),
            "classes such as [[:alpha:]] are not supported");
        try
        {
            return new RoutePattern(text.Replace("(?P<", "(?<", StringComparison.Ordinal));
        }
        catch (ArgumentException e)
        {
            throw new FormatException(e.Message, e);
        }
    }

    public static void Require(bool holds, string refusal)
    {
        if (!holds)
        {
            throw new FormatException(refusal);
        }
    }
}
