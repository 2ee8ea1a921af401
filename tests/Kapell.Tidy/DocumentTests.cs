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
    public void Links_and_their_anchors_resolve()
    {
        List<string> broken = [];
        foreach (string page in Pages.Concat(Repository.Files("README.md", "src", "examples", "packaging")))
        {
            foreach ((string target, string anchor) in Links(page))
            {
                if (!Path.Exists(target) || (anchor.Length > 0 && !Anchors(target).Contains(anchor)))
                {
                    broken.Add($"{Repository.Relative(page)} -> {Repository.Relative(target)} {anchor}");
                }
            }
        }

        Assert.True(broken.Count == 0, string.Join('\n', broken));
    }

    [Fact]
    public void The_README_links_to_every_page_of_the_manual() => Assert.Empty(
        Repository.Files("*.md", "docs").Except(Links(Path.Combine(Repository.Root, "README.md")).Select(static link => link.Target)));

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

    private static IEnumerable<(string Target, string Anchor)> Links(string page)
    {
        foreach (Match link in Link().Matches(CodeSpan().Replace(Prose(page), "")))
        {
            string[] parts = link.Groups[1].Value.Split('#');
            if (!parts[0].Contains("://", StringComparison.Ordinal))
            {
                string target = parts[0].Length == 0 ? page : Path.GetFullPath(parts[0], Path.GetDirectoryName(page)!);
                yield return (target, parts.ElementAtOrDefault(1) ?? "");
            }
        }
    }

    /// <summary>Returns the anchors that GitHub gives to a page's headings.</summary>
    private static IEnumerable<string> Anchors(string page) => Prose(page).Split('\n')
        .Where(static line => line.StartsWith('#'))
        .Select(static heading => Punctuation().Replace(heading.TrimStart('#').Trim(), "").Replace(' ', '-').ToLowerInvariant());

    private static string Prose(string page) => CodeBlock().Replace(File.ReadAllText(page), "");

    private static IEnumerable<string> Parents(string file)
    {
        for (string? folder = Path.GetDirectoryName(file); !string.IsNullOrEmpty(folder); folder = Path.GetDirectoryName(folder))
        {
            yield return folder;
        }
    }

    [GeneratedRegex("^```.*?^```", RegexOptions.Multiline | RegexOptions.Singleline)]
    private static partial Regex CodeBlock();

    [GeneratedRegex("`[^`]*`")]
    private static partial Regex CodeSpan();

    [GeneratedRegex(@"[^\w -]")]
    private static partial Regex Punctuation();

    [GeneratedRegex(@"(?:\]\(| src=""| srcset="")([^)""\s]+)")]
    private static partial Regex Link();

    // Matches, in backticks, a path below a top-level folder or the name of a source file; paths with wildcards do not match.
    [GeneratedRegex(@"`((?:(?:src|tests|docs|tools|eng|bench|examples|packaging)/[\w./-]+)"
        + @"|(?:\w[\w./-]*\.(?:cs|proto|csproj|txt)))(?: [^`]*)?`")]
    private static partial Regex Named();
}
