using System.Text;
using System.Text.RegularExpressions;
using Kapell.Base;
using Kapell.Fuzz.Inputs;
using Kapell.Machinery;

namespace Kapell.Fuzz.Targets;

/// <summary>Fuzzes the parser of RE2's syntax, and matches what it accepts. An input is a pattern, a newline, and a text.</summary>
internal sealed class PatternTarget() : FuzzTarget("pattern")
{
    private const int TextMax = 256;

    private static readonly (string Pattern, string Text)[] Cases =
    [
        (@"^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?(\.[\w-.]+)*$", "shop.example.org"),
        (@"(?i)(?P<word>\b\pL+?\B)|[^\p{Han}[:^print:]\x{1F600}-\x{1F60E}]{2,}", "Straße 漢😀"),
        (@"(?ms-U:^\Qa.b\E.$)\A|(\d{1,3}\.){3}\101\x41[]\-]?\z", "10.0.0.AA]"),
        ("((a|b*){2,5}|(?:c?)+){1,9}😀*", "ababbccab😀"),
    ];

    public override IReadOnlyList<byte[]> Corpus { get; } = [.. Cases.Select(static c => Encoding.UTF8.GetBytes($"{c.Pattern}\n{c.Text}"))];

    public override bool Run(byte[] input)
    {
        string[] parts = Encoding.UTF8.GetString(input).Split('\n', 2);
        Regex pattern;
        try
        {
            pattern = GoRegex.Compile(parts[0]);
        }
        catch (ArgumentException e) when (e.GetType() == typeof(ArgumentException)) // no index may be out of range
        {
            return false;
        }

        string text = parts[^1][..Math.Min(TextMax, parts[^1].Length)];
        Check.That(pattern.Count(text) == pattern.Count(text.AsSpan()), "the searches with and without groups find the same matches");
        return true;
    }
}
