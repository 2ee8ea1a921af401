using System.Text.RegularExpressions;
using Kapell.Differential.Harness;

namespace Kapell.Differential.Cel;

/// <summary>Generates CEL expressions from Data/cel/grammar.txt. A few get an operand of another type, or a typing error.</summary>
/// <param name="fields">The grammar's group with the variables in scope.</param>
internal sealed class CelGrammar(Random random, string fields)
{
    private static readonly ILookup<(string Group, string Type), string> Alternatives = File
        .ReadLines(Path.Combine(AppContext.BaseDirectory, "Data", "cel", "grammar.txt")).Where(static line => line is [not '#', ..])
        .Select(static line => line.Split(' ', 3)).SelectMany(static words => words[2].Split(" ; ").Select(text => (words, text)))
        .ToLookup(static one => (one.words[0], one.words[1]), static one => one.text);

    public string Next()
    {
        string text = Expand("TOP", random.Next(3, 6));
        int at = random.Next(text.Length);
        if (!random.OneIn(15) || char.IsSurrogate(text[at]))
        {
            return text;
        }

        return random.OneIn(3) ? text.Remove(at, 1) : text.Insert(at, random.Pick(" ", ",", ".", "?", "-", "!", "\\", "u", "0", "'", "`"));
    }

    private string Expand(string type, int depth)
    {
        string group = "node";
        if (depth <= 0 || !Alternatives.Contains((group, type)))
        {
            type = Alternatives.Contains((group, type)) && random.OneIn(30) ? "X" : type;
            group = Alternatives.Contains((fields, type)) && random.OneIn(3) ? fields : "leaf";
        }

        string text = random.Pick<string>([.. Alternatives[(group, type)]]);
        return Regex.Replace(text, "<([A-Z]+)>", hole => Expand(hole.Groups[1].Value, depth - (type == "TOP" ? 2 : random.Next(1, 4))));
    }
}
