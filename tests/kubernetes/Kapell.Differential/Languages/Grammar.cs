using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;
using Kapell.Differential.Harness;
using Kapell.TestKit;

namespace Kapell.Differential.Languages;

/// <summary>The rules of <c>Data/languages/common.txt</c>, which explains their form, and of one file beside it.</summary>
internal sealed partial class Grammar
{
    private readonly Dictionary<string, string> _rules = [];

    public Grammar(string name)
    {
        static string[] Lines(string file) =>
            File.ReadAllLines(Checkout.PathOf($"tests/kubernetes/Kapell.Differential/Data/languages/{file}.txt"));

        string rule = "";
        foreach (string line in Lines("common").Concat(Lines(name)).Where(static line => line is [not '#', ..]))
        {
            if (line[0] != ' ')
            {
                string[] parts = line.Split(':', 2, StringSplitOptions.TrimEntries);
                rule = parts[0];
                _rules[rule] = parts[1];
            }
            else
            {
                _rules[rule] += (line[2] == ' ' ? "" : "\n") + line.Trim();
            }
        }
    }

    public string Draw(string rule, Random random) => Expand(_rules[rule], random);

    private string Expand(string text, Random random)
    {
        StringBuilder result = new();
        for (int at = 0; at < text.Length;)
        {
            if (text.AsSpan(at) is ['<', '<', ..])
            {
                result.Append(Expand(random.Pick(Choices(text, ref at)), random));
            }
            else if (text[at] == '%' && Reference().Match(text, at) is { Success: true } reference)
            {
                int times = reference.Groups[2].Success ? int.Parse(reference.Groups[2].Value, CultureInfo.InvariantCulture) : 1;
                result.AppendJoin("", Enumerable.Range(0, times).Select(_ => Draw(reference.Groups[1].Value, random)));
                at += reference.Length;
            }
            else
            {
                result.Append(text[at++]);
            }
        }

        return result.ToString();
    }

    private static List<string> Choices(string text, ref int at)
    {
        List<string> choices = [];
        int start = at + 2;
        int depth = 0;
        do
        {
            int step = text.AsSpan(at) switch { ['<', '<', ..] => 1, ['>', '>', ..] => -1, _ => 0 };
            if (depth == 1 && (step < 0 || text[at] == ';'))
            {
                choices.Add(text[start..at]);
                start = at + 1;
            }

            depth += step;
            at += step == 0 ? 1 : 2;
        }
        while (depth > 0);
        return choices;
    }

    [GeneratedRegex(@"\G%([a-z][A-Za-z]*)(?:\*(\d+))?")]
    private static partial Regex Reference();
}
