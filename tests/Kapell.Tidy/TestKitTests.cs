using System.Text.RegularExpressions;
using Xunit;

namespace Kapell.Tidy;

/// <summary>Tests poll with <c>Kapell.TestKit.Wait</c>, and get ports from <c>Kapell.TestKit.Ports</c>.</summary>
public sealed partial class TestKitTests
{
    private static IEnumerable<string> TestFiles => Repository.Files("*.csproj", "tests")
        .Where(static project => File.ReadAllText(project).Contains("\"xunit.v3\"", StringComparison.Ordinal))
        .SelectMany(static project => Repository.Files("*.cs", Path.GetDirectoryName(project)!))
        .Where(static file => !file.Contains("/Kapell.Tidy/", StringComparison.Ordinal));

    [Fact]
    public void Only_the_listed_tests_pause_in_real_time_instead_of_using_Wait()
    {
        string[] listed = [.. File.ReadLines(Path.Combine(Repository.Root, "tests/Kapell.Tidy/real-pauses.txt"))
            .Where(static line => !line.StartsWith('#'))
            .Select(static line => line.Split(" | ")[0])];
        string[] pausing = [.. Matching(RealPause())];
        Assert.Empty(pausing.Except(listed));
        Assert.Empty(listed.Except(pausing));
    }

    [Fact]
    public void No_test_looks_for_a_free_port_instead_of_using_Ports() => Assert.Empty(Matching(PortSearch()));

    private static IEnumerable<string> Matching(Regex pattern) =>
        TestFiles.Where(file => pattern.IsMatch(File.ReadAllText(file))).Select(Repository.Relative);

    // An infinite delay does not match, nor does one on a clock that the test controls.
    [GeneratedRegex(@"Thread\.Sleep|SpinUntil|PeriodicTimer|Task\.Delay\((?!.*(Infinite|[Tt]ime[,)]|[Cc]lock[,)]))")]
    private static partial Regex RealPause();

    [GeneratedRegex(@"(Free|Unused|Available)Port\(|GetActiveTcpListeners")]
    private static partial Regex PortSearch();
}
