using System.Text;
using System.Text.RegularExpressions;

namespace Kapell.Machinery.Patterns;

/// <summary>Reads a pattern as earlier releases did: in .NET's syntax, after a few replacements. Stored patterns depend on it.</summary>
internal static class FormerSyntax
{
    private static readonly (string Go, string Class)[] PosixClasses =
    [
        ("[:alnum:]", "0-9A-Za-z"), ("[:alpha:]", "A-Za-z"), ("[:digit:]", "0-9"), ("[:lower:]", "a-z"), ("[:upper:]", "A-Z"),
        ("[:space:]", @"\t\n\v\f\r "),
        ("[:word:]", "0-9A-Za-z_"), ("[:xdigit:]", "0-9A-Fa-f"), ("[:punct:]", @"!-/:-@\[-`{-~"), ("[:blank:]", @"\t "),
        ("[:ascii:]", @"\x00-\x7F"),
    ];

    /// <returns>Null if the pattern is invalid.</returns>
    public static Regex? TryCompile(string pattern)
    {
        try
        {
            return new Regex(Translate(pattern), RegexOptions.NonBacktracking | RegexOptions.CultureInvariant, TimeSpan.FromSeconds(5));
        }
        catch (Exception e) when (e is ArgumentException or NotSupportedException)
        {
            return null;
        }
    }

    // In RE2, \d, \w and \s are ASCII only, "$" matches only at the very end, and named groups are written (?P<name>...).
    private static string Translate(string pattern)
    {
        StringBuilder text = new(pattern.Length + 8);
        bool inClass = false;
        for (int i = 0; i < pattern.Length; i++)
        {
            char c = pattern[i];
            if (c == '\\' && i + 1 < pattern.Length)
            {
                text.Append(Escape(pattern[++i], inClass));
            }
            else if (inClass && c == '['
                && Array.Find(PosixClasses, p => string.CompareOrdinal(pattern, i, p.Go, 0, p.Go.Length) == 0) is { Go: not null } posix)
            {
                text.Append(posix.Class);
                i += posix.Go.Length - 1;
            }
            else if (inClass && c == '[')
            {
                text.Append(@"\["); // In .NET an unescaped '[' could begin a character class subtraction.
            }
            else if (!inClass && c == '[')
            {
                inClass = true;
                text.Append(c);
                if (i + 1 < pattern.Length && pattern[i + 1] == '^')
                {
                    text.Append(pattern[++i]);
                }

                if (i + 1 < pattern.Length && pattern[i + 1] == ']')
                {
                    text.Append(@"\]");
                    i++;
                }
            }
            else if (inClass && c == ']')
            {
                inClass = false;
                text.Append(c);
            }
            else if (!inClass && c == '$')
            {
                text.Append(@"\z");
            }
            else if (!inClass && c == '(' && string.CompareOrdinal(pattern, i, "(?P<", 0, 4) == 0)
            {
                text.Append("(?<");
                i += 3;
            }
            else
            {
                text.Append(c);
            }
        }

        return text.ToString();
    }

    private static string Escape(char c, bool inClass) => c switch
    {
        'd' => inClass ? "0-9" : "[0-9]",
        'w' => inClass ? "0-9A-Za-z_" : "[0-9A-Za-z_]",
        's' => inClass ? @"\t\n\f\r " : @"[\t\n\f\r ]",
        'D' when !inClass => "[^0-9]",
        'W' when !inClass => "[^0-9A-Za-z_]",
        'S' when !inClass => @"[^\t\n\f\r ]",
        _ => "\\" + c,
    };
}
