using Kapell.Base;

namespace Kapell.Bench.Measuring;

/// <summary>Prints tables, and replaces them in a Markdown page, where each follows a line <c>&lt;!-- table: NAME --&gt;</c>.</summary>
/// <param name="path">The page; empty only prints.</param>
internal sealed class ResultsPage(string path, TextWriter output)
{
    public static FlagValue<string> AddFlag(FlagSet flags) =>
        flags.String("write", "", "a page such as docs/benchmarks.md; each measured table replaces the whole one there");

    /// <exception cref="IOException">The page lacks the table's line.</exception>
    public void Write(string name, string table)
    {
        output.WriteLine(table + "\n");
        if (path.Length == 0)
        {
            return;
        }

        string marker = $"<!-- table: {name} -->";
        string[] lines = File.ReadAllLines(path);
        int first = Array.IndexOf(lines, marker) + 1;
        if (first == 0)
        {
            throw new IOException($"{path} has no line {marker}; add it where the table belongs");
        }

        File.WriteAllLines(path, [.. lines[..first], table, .. lines[first..].SkipWhile(static line => line.StartsWith('|'))]);
    }
}
