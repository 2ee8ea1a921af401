using Xunit;

namespace Kapell.Tidy;

/// <summary>The store's code has no duplicated blocks: a fix to one copy would miss the other.</summary>
public sealed class RepetitionTests
{
    private const int Lines = 7;

    [Fact]
    public void No_seven_consecutive_lines_of_the_store_are_duplicated()
    {
        Dictionary<string, string> seen = new(StringComparer.Ordinal);
        List<string> repeated = [];
        foreach (string file in Repository.Files("*.cs", "src").Where(static f => IsStore(Repository.Relative(f))))
        {
            (string Text, int Number)[] lines =
                [.. File.ReadLines(file).Select(static (l, i) => (Text: l.Trim(), Number: i + 1)).Where(static l => Counts(l.Text))];
            for (int i = 0; i + Lines <= lines.Length; i++)
            {
                string block = string.Join('\n', lines.Skip(i).Take(Lines).Select(static l => l.Text));
                string here = $"{Repository.Relative(file)}:{lines[i].Number}";
                if (!seen.TryAdd(block, here))
                {
                    repeated.Add($"{here} repeats {seen[block]}");
                }
            }
        }

        Assert.Empty(repeated);
    }

    private static bool IsStore(string file) => file.Split('/') is [_, "shared" or "etcd", ..] or [_, _, "Kapell.Etcd.Extensions", ..];

    /// <summary>False for lines that the duplicate search ignores: comments, using directives and lone braces.</summary>
    private static bool Counts(string line) =>
        line.Length > 1 && !line.StartsWith("//", StringComparison.Ordinal) && !line.StartsWith("using ", StringComparison.Ordinal);
}
