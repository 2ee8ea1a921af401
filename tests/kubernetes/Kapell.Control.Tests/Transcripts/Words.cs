using System.Text;
using System.Text.RegularExpressions;

namespace Kapell.Control.Tests.Transcripts;

/// <summary>Splits the steps of a transcript.</summary>
internal static partial class Words
{
    public static (string First, string Others) First(string text) =>
        text.Split(' ', 2) is [var first, var rest] ? (first, rest) : (text, "");

    public static string[] All(string text) => text.Split(' ', StringSplitOptions.RemoveEmptyEntries);

    /// <summary>Converts YAML to a JSON body. After a leading <c>=</c>, the text is sent as raw bytes.</summary>
    public static byte[] Body(string text) => text.Length == 0 ? []
        : text[0] == '=' ? Encoding.Latin1.GetBytes(Unescape(text[1..]))
        : Encoding.UTF8.GetBytes(Flow.Parse(text)?.ToJsonString() ?? "null");

    /// <summary>Decodes <c>\n</c>, <c>\r</c> and <c>\x00</c>; <c>\\n</c> stays an escape for the next parser.</summary>
    public static string Unescape(string text) => Escaped().Replace(text, static m => m.Value[1] switch
    {
        'n' => "\n",
        'r' => "\r",
        '\\' => "\\",
        _ => ((char)Convert.ToByte(m.Value[2..], 16)).ToString(),
    });

    public static string Escape(string text) => string.Concat(text.Select(static c => c switch
    {
        '\n' => "\\n",
        '\r' => "\\r",
        < ' ' or (> '~' and <= '\xff') => $"\\x{(int)c:x2}",
        _ => c.ToString(),
    }));

    [GeneratedRegex(@"\\(n|r|\\|x[0-9a-f]{2})")]
    private static partial Regex Escaped();
}
