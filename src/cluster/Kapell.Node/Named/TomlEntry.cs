using System.Text.RegularExpressions;

namespace Kapell.Node.Named;

/// <summary>A key of a TOML document, or the heading of a table.</summary>
/// <param name="Path">The parts of the whole key, without quotes.</param>
/// <param name="Value">The value in TOML's syntax; null for a heading.</param>
internal sealed partial record TomlEntry(string[] Path, string? Value)
{
    private const string Quoted = """(?:"[^"\\\n]*"|'[^'\n]*')""", Part = $"(?<part>[A-Za-z0-9_-]+|{Quoted})";
    private const string Key = $@"{Part}(?:[ \t]*\.[ \t]*{Part})*", Blank = @"(?>\s|#.*)*", Item = $@"(?<item>{Quoted}|(?>[\w.+-]+))";

    /// <summary>The value, or the items of an array, without quotes.</summary>
    public string[] Items { get; private init; } = [];

    /// <summary>Reads the TOML of containerd's usual settings: tables, scalars without escapes, and flat arrays.</summary>
    /// <exception cref="FormatException">The text has another construct.</exception>
    public static List<TomlEntry> ReadAll(string text)
    {
        List<TomlEntry> entries = [];
        string[] table = [];
        for (int at = 0; at < text.Length;)
        {
            Match next = Statement().Match(text, at);
            if (!next.Success)
            {
                throw new FormatException($"its line {text.AsSpan(0, at).Count('\n') + 1} is no table, plain value or flat array of TOML");
            }

            at += next.Length;
            string[] key = Unquoted(next.Groups["part"]);
            if (next.Groups["table"].Success)
            {
                entries.Add(new(table = key, null));
            }
            else if (key.Length > 0)
            {
                string items = string.Join(", ", next.Groups["item"].Captures);
                string value = next.Groups["array"].Success ? $"[{items}]" : items;
                entries.Add(new([.. table, .. key], value) { Items = Unquoted(next.Groups["item"]) });
            }
        }

        return entries;
    }

    private static string[] Unquoted(Group group) =>
        [.. group.Captures.Select(static c => c.Value[0] is '"' or '\'' ? c.Value[1..^1] : c.Value)];

    [GeneratedRegex(
        $@"\G(?:\s+|#.*|(?<table>\[) *{Key} *\]|{Key}[ \t]*=[ \t]*(?:{Item}|(?<array>\[){Blank}(?>{Item}{Blank},?{Blank})*\]))")]
    private static partial Regex Statement();
}
