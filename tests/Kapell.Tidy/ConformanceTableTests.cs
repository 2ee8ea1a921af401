using System.Globalization;
using System.Text.RegularExpressions;
using Xunit;

namespace Kapell.Tidy;

/// <summary>The list of Kubernetes' conformance specs is complete, and the tests that the list and its page name exist.</summary>
public sealed partial class ConformanceTableTests
{
    private const int SpecCount = 462;
    private const string Suite = "1.32";
    private const string FakeRuntime = "fake runtime";

    /// <summary>Each spec has five fields: SIG, upstream's file, release, name and evidence.</summary>
    private static string[][] Specs => [.. File.ReadLines(Path.Combine(Repository.Root, "tests/system/conformance.d/specs.txt"))
        .Where(static l => !l.StartsWith('#')).Select(static l => l.Split(" | "))];

    [Fact]
    public void Each_spec_is_listed_once()
    {
        Assert.All(Specs, static s => Assert.Equal(5, s.Length));
        Assert.Equal((SpecCount, SpecCount), (Specs.Length, Specs.DistinctBy(static s => (s[1], s[3])).Count()));
    }

    [Fact]
    public void Each_spec_has_a_test_or_is_old_enough_for_the_suite_that_ran() => Assert.Empty(Specs
        .Where(static s => s[4].Split(" + ").Contains(Suite) ? Minor(s[2]) > Minor(Suite) : !TestsOf(s).Any())
        .Select(static s => $"{s[1]}: {s[3]}"));

    [Fact]
    public void The_tests_that_the_list_names_exist()
    {
        HashSet<string> known = KnownTests();
        Assert.Empty(Specs.SelectMany(TestsOf).Except(known));
    }

    /// <summary>After a change of the list, <c>tests/system/conformance</c> writes the page again.</summary>
    [Fact]
    public void The_page_names_the_tests_of_the_list()
    {
        string[] listed = [.. Specs.SelectMany(TestsOf)];
        string[] shown = [.. File.ReadLines(Path.Combine(Repository.Root, "tests/system/conformance.d/README.md"))
            .Where(static l => l.StartsWith('|')).SelectMany(static l => Quoted().Matches(l)).Select(static m => m.Groups[1].Value)];
        Assert.Empty(listed.Except(shown).Concat(shown.Except(listed)));
    }

    private static IEnumerable<string> TestsOf(string[] spec) => spec[4].Split(" + ").Where(static e => e is not (Suite or FakeRuntime));

    private static int Minor(string release) => int.Parse(release.Split('.')[1], CultureInfo.InvariantCulture);

    /// <summary>Returns all test methods, transcripts, scripts and checks of system scripts, in the notation of the list.</summary>
    private static HashSet<string> KnownTests()
    {
        const string Approved = "tests/kubernetes/Kapell.Control.Tests/Approved";
        IEnumerable<string> methods = Repository.Files("*Tests.cs", "tests").SelectMany(static f =>
            TestMethod().Matches(File.ReadAllText(f)).Select(m => $"{Path.GetFileNameWithoutExtension(f)}.{m.Groups[1].Value}"));
        IEnumerable<string> texts = Repository.Files("*.txt", Approved + "/Api", Approved + "/Scripts")
            .Select(static f => Repository.Relative(f)[(Approved.Length + 1)..]);

        // The parts of a script NAME are in the folder NAME.d.
        IEnumerable<string> checks = Repository.Files("*", "tests/system").SelectMany(static f => Check().Matches(File.ReadAllText(f))
            .Select(m => $"{Path.GetFileNameWithoutExtension(Repository.Relative(f).Split('/')[2])}: {m.Groups[1].Value}"));
        return [.. methods, .. texts, .. checks];
    }

    [GeneratedRegex(@"\[(?:Fact|Theory)\b.*?public (?:async )?(?:Task|void) (\w+)\(", RegexOptions.Singleline)]
    private static partial Regex TestMethod();

    [GeneratedRegex(@"^\s*(?:check|want|soon|eventually|kubectl_waits) ""([^""]+)""", RegexOptions.Multiline)]
    private static partial Regex Check();

    [GeneratedRegex("`([^`]+)`")]
    private static partial Regex Quoted();
}
