using System.Text.RegularExpressions;
using Xunit;

namespace Kapell.Tidy;

/// <summary>
/// Checks that the links and paths in the documentation exist. <c>tests/system/documented</c> runs the documented commands.
/// </summary>
public sealed partial class DocumentTests
{
    private static readonly string[] Folders = ["src", "tests", "docs", "tools", "eng", "bench", "examples", "packaging"];

    private static IEnumerable<string> Pages => Repository.Files("*.md", "docs").Concat(Repository.Files("README.md", "tests", "bench"))
        .Concat(Directory.EnumerateFiles(Repository.Root, "*.md"));

    [Fact]
    public void Links_between_the_documents_resolve()
    {
        List<string> broken = [];
        foreach (string file in Pages)
        {
            foreach (Match link in Link().Matches(File.ReadAllText(file)))
            {
                string target = link.Groups[1].Value.Split('#')[0];
                if (target.Length > 0 && !target.Contains("://", StringComparison.Ordinal)
                    && !Path.Exists(Path.Combine(Path.GetDirectoryName(file)!, target)))
                {
                    broken.Add($"{Repository.Relative(file)} -> {target}");
                }
            }
        }

        Assert.Empty(broken);
    }

    /// <summary>A page may leave out the beginning of a path: <c>Http/Metrics.cs</c>.</summary>
    [Fact]
    public void Files_and_folders_that_the_documents_name_exist()
    {
        string[] files = [.. Repository.Files("*", Folders).Select(Repository.Relative)];
        HashSet<string> folders = [.. files.SelectMany(Parents)];
        List<string> wrong = [];
        foreach (string page in Pages.Where(static p => Path.GetFileName(p) != "CHANGELOG.md"))
        {
            foreach (string name in Named().Matches(File.ReadAllText(page)).Select(static m => m.Groups[1].Value.TrimEnd('/')).Distinct())
            {
                if (!folders.Contains(name)
                    && !files.Any(f => f == name || f.EndsWith('/' + name, StringComparison.Ordinal)
                        || f.EndsWith('.' + name, StringComparison.Ordinal)))
                {
                    wrong.Add($"{Repository.Relative(page)}: {name}");
                }
            }
        }

        Assert.Empty(wrong);
    }

    private static IEnumerable<string> Parents(string file)
    {
        for (string? folder = Path.GetDirectoryName(file); !string.IsNullOrEmpty(folder); folder = Path.GetDirectoryName(folder))
        {
            yield return folder;
        }
    }

    [GeneratedRegex(@"\]\(([^)\s]+)\)")]
    private static partial Regex Link();

    // Matches, in backticks, a path below a top-level folder or the name of a source file; paths with wildcards do not match.
    [GeneratedRegex(@"`((?:(?:src|tests|docs|tools|eng|bench|examples|packaging)/[\w./-]+)"
        + @"|(?:\w[\w./-]*\.(?:cs|proto|csproj|txt)))(?: [^`]*)?`")]
    private static partial Regex Named();
}
