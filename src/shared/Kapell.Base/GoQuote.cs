using System.Globalization;
using System.Text;

namespace Kapell.Base;

/// <summary>
/// Quotes strings like Go's <c>%q</c>, which upstream's messages use. Invisible characters, such as a no-break space, are escaped.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class GoQuote
{
    /// <summary>Returns the string in double quotes, with Go's escape sequences.</summary>
    public static string Of(string text)
    {
        StringBuilder quoted = new(text.Length + 2);
        quoted.Append('"');
        foreach (Rune rune in text.EnumerateRunes())
        {
            quoted.Append(rune.Value switch
            {
                '"' => "\\\"",
                '\\' => "\\\\",
                '\a' => "\\a",
                '\b' => "\\b",
                '\f' => "\\f",
                '\n' => "\\n",
                '\r' => "\\r",
                '\t' => "\\t",
                '\v' => "\\v",
                < ' ' or 0x7F => "\\x" + rune.Value.ToString("x2", CultureInfo.InvariantCulture),
                _ when IsSeen(rune) => rune.ToString(),
                < 0x10000 => "\\u" + rune.Value.ToString("x4", CultureInfo.InvariantCulture),
                _ => "\\U" + rune.Value.ToString("x8", CultureInfo.InvariantCulture),
            });
        }

        return quoted.Append('"').ToString();
    }

    /// <summary>Formats a list of strings as Go's <c>%q</c> does: <c>["a" "b"]</c>.</summary>
    public static string List(IEnumerable<string> texts) => "[" + string.Join(' ', texts.Select(Of)) + "]";

    /// <summary>As Go's strconv.IsPrint: letters, marks, numbers, punctuation, symbols, and of the spaces only ASCII's.</summary>
    private static bool IsSeen(Rune rune) =>
        rune.Value == ' ' || Rune.GetUnicodeCategory(rune) is not (UnicodeCategory.Control or UnicodeCategory.Format
        or UnicodeCategory.Surrogate or UnicodeCategory.PrivateUse or UnicodeCategory.OtherNotAssigned
        or UnicodeCategory.SpaceSeparator or UnicodeCategory.LineSeparator or UnicodeCategory.ParagraphSeparator);
}
