using System.Globalization;
using System.Text;

namespace Kapell.Base;

/// <summary>
/// Makes text safe for terminals and logs. C0 and C1 controls, DEL, Unicode's line separators and bidirectional controls become
/// <c>\uXXXX</c>. JSON stays valid and keeps its meaning, because it has the same escape.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class VisibleText
{
    /// <summary>Escapes the controls except tabs and line ends (LF and CRLF).</summary>
    public static string Of(string text) => Escape(text, keepsLines: true);

    /// <summary>Escapes all controls, so that the text cannot add a line to a table. A line feed becomes <c>\n</c>.</summary>
    public static string Line(string text) => Escape(text, keepsLines: false);

    /// <summary>
    /// Formats a log entry or an error. Each line after the first begins with a bar, so that it cannot pass for another entry.
    /// </summary>
    public static string Entry(string text) =>
        Of(text).Replace("\r\n", "\n", StringComparison.Ordinal).Replace("\n", "\n  | ", StringComparison.Ordinal);

    private static string Escape(string text, bool keepsLines)
    {
        StringBuilder? escaped = null;
        for (int i = 0; i < text.Length; i++)
        {
            char c = text[i];
            bool isLayout = c is '\n' or '\t' || (c == '\r' && i + 1 < text.Length && text[i + 1] == '\n');
            if (!IsControl(c) || (keepsLines && isLayout))
            {
                escaped?.Append(c);
                continue;
            }

            escaped ??= new StringBuilder().Append(text, 0, i);
            escaped.Append(c == '\n' ? "\\n" : c == '\t' ? "\\t" : "\\u" + ((int)c).ToString("x4", CultureInfo.InvariantCulture));
        }

        return escaped?.ToString() ?? text;
    }

    private static bool IsControl(char c) => c is < ' ' or (>= '\u007f' and <= '\u009f') or '\u061c' or '\u200e' or '\u200f'
        or (>= '\u2028' and <= '\u202e') or (>= '\u2066' and <= '\u2069');
}
