using System.Globalization;
using System.Text.RegularExpressions;
using System.Xml.Linq;
using Xunit;

namespace Kapell.Tidy;

public sealed partial class SourceTests
{
    private const int LinesMax = 800;
    private const int RestMaxMilliseconds = 50;

    public static TheoryData<string> Folders => ["src", "tests", "bench", "tools"];

    [Theory]
    [MemberData(nameof(Folders))]
    public void No_file_exceeds_the_line_limit(string folder) =>
        Assert.Empty(Repository.Files("*.cs", folder)
            .Where(f => !f.EndsWith(".g.cs", StringComparison.Ordinal) && File.ReadLines(f).Count() > LinesMax)
            .Select(Repository.Relative));

    [Theory]
    [MemberData(nameof(Folders))]
    public void Namespaces_are_file_scoped_and_follow_the_folder(string folder)
    {
        // A public type keeps its full name when its file moves.
        string names = Path.Combine(Repository.Root, "tests/kubernetes/Kapell.Kube.Tests/Packages/public-names.txt");
        HashSet<string> kept = [.. File.ReadLines(names).Select(static l => l.Split(' ')[1])];
        List<string> wrong = [];
        foreach (string project in Repository.Files("*.csproj", folder))
        {
            string root = Path.GetDirectoryName(project)!;
            string name = XDocument.Load(project).Descendants("RootNamespace").SingleOrDefault()?.Value
                ?? Path.GetFileNameWithoutExtension(project);
            foreach (string file in Repository.Files("*.cs", Repository.Relative(root)))
            {
                string within = Path.GetRelativePath(root, Path.GetDirectoryName(file)!);
                string expected = within == "." ? $"namespace {name};" : $"namespace {name}.{within.Replace('/', '.')};";
                if (File.ReadLines(file).FirstOrDefault(static l => l.StartsWith("namespace ", StringComparison.Ordinal)) is { } line
                    && line != expected
                    && !kept.Contains($"{line["namespace ".Length..].TrimEnd(';')}.{Path.GetFileNameWithoutExtension(file)}"))
                {
                    wrong.Add($"{Repository.Relative(file)}: {line}");
                }
            }
        }

        Assert.Empty(wrong);
    }

    [Fact]
    public void Log_event_IDs_are_unique_within_a_project()
    {
        IEnumerable<string> numbers = Repository.Files("*.cs", "src").SelectMany(
            static f => EventNumber().Matches(File.ReadAllText(f))
                .Select(m => $"{Repository.ProjectOf(f)} {m.Groups[1].Value}"));
        Assert.Empty(numbers.GroupBy(static n => n).Where(static g => g.Count() > 1).Select(static g => g.Key));
    }

    [Fact]
    public void Sources_have_no_TODO_markers_or_empty_catch_all_blocks()
    {
        List<string> wrong = [];
        foreach (string file in Repository.Files("*.cs", "src"))
        {
            string text = File.ReadAllText(file);
            if (Unfinished().IsMatch(text) || EmptyCatchAll().IsMatch(text))
            {
                wrong.Add(Repository.Relative(file));
            }
        }

        Assert.Empty(wrong);
    }

    /// <summary>
    /// The default host builders watch the working directory recursively for changed settings. For a service that starts in <c>/</c>, that
    /// is the whole file system.
    /// </summary>
    [Fact]
    public void No_server_watches_files() => Assert.Empty(
        Repository.Files("*.cs", "src").Where(static f => WatchingBuilder().IsMatch(File.ReadAllText(f))).Select(Repository.Relative));

    /// <summary>A shell's recursive delete walks into mounts. The tour types one to stage a disaster, inside its own lab.</summary>
    [Fact]
    public void No_script_deletes_recursively() => Assert.Empty(
        Repository.Files("*.cs", "src").Concat(Repository.Files("*", "packaging")).Select(Repository.Relative)
            .Where(static f => f != "src/learn/Kapell.Tour/ServerRuns.cs")
            .Where(static f => RecursiveRemove().IsMatch(File.ReadAllText(Path.Combine(Repository.Root, f)))));

    /// <summary>Files of settings go through <c>SettingsDocument</c>, which checks their types. Only API objects may bypass it.</summary>
    [Fact]
    public void There_is_one_reader_of_YAML_and_one_of_settings()
    {
        IEnumerable<string> Using(string word) => Repository.Files("*.cs", "src").Concat(Repository.Files("*.csproj", "src"))
            .Where(f => File.ReadAllText(f).Contains(word, StringComparison.Ordinal)).Select(Repository.Relative)
            .Where(static f => !f.StartsWith("src/kubernetes/Kapell.Machinery/", StringComparison.Ordinal));
        Assert.Empty(Using("YamlDotNet"));
        Assert.Empty(Using("YamlToJson.").Select(Path.GetFileName)
            .Except(["RequestBodies.cs", "PatchEngine.cs", "ClusterFinder.cs", "ClusterAccess.cs", "ManifestFiles.cs"]));
    }

    /// <summary>.NET's default sends every request to the proxy of the environment, also one for a socket or a pod.</summary>
    [Fact]
    public void Every_HTTP_client_says_whether_it_uses_a_proxy() => Assert.Empty(
        Repository.Files("*.cs", "src").Where(static f => File.ReadAllText(f) is var text
            && (NewHandler().Count(text) > Regex.Count(text, "UseProxy = ") || DefaultHandler().IsMatch(text)
                || Regex.Count(text, @"GrpcChannel\.ForAddress") > Regex.Count(text, "HttpHandler = ")))
            .Select(Repository.Relative));

    [Theory]
    [InlineData("CreateTracerProviderBuilder", "SpanPipeline.cs")]
    [InlineData("MeterListener", "MeterText.cs")]
    [InlineData("CustomTrustStore", "TrustAnchors.cs")]
    public void One_file_sets_up_each_kind_of_telemetry_and_trust(string call, string file) => Assert.Equal(
        [file],
        Repository.Files("*.cs", "src").Where(f => File.ReadAllText(f).Contains(call, StringComparison.Ordinal)).Select(Path.GetFileName));

    [Fact]
    public void No_tests_sleep()
    {
        string[] projects = ["tests/etcd/Kapell.Etcd.Tests", "tests/kubernetes/Kapell.Kube.Tests", "tests/kubernetes/Kapell.Control.Tests",
            "tests/cluster/Kapell.Cluster.Tests"];
        Assert.Empty(Repository.Files("*.cs", projects)
            .SelectMany(static f => Sleeping().Matches(File.ReadAllText(f)).Where(static m => IsLong(m))
                .Select(m => $"{Repository.Relative(f)}: {m.Value}")));
    }

    /// <summary>False for a short constant delay, which a test may use between two polls of a condition.</summary>
    private static bool IsLong(Match sleep) =>
        !sleep.Groups["number"].Success || sleep.Groups["unit"].Value is "Seconds" or "Minutes" or "Hours"
            || double.Parse(sleep.Groups["number"].Value.Replace("_", "", StringComparison.Ordinal),
                CultureInfo.InvariantCulture) > RestMaxMilliseconds;

    /// <summary>
    /// .NET timers throw for delays above 49.7 days, which a field of an object can request. The control plane must use
    /// <c>Kapell.Client.Waits</c>, which has no such limit.
    /// </summary>
    [Fact]
    public void The_control_plane_does_not_call_Task_Delay_directly() => Assert.Empty(
        Repository.Files("*.cs", "src/kubernetes/Kapell.ApiServer", "src/kubernetes/Kapell.Client", "src/kubernetes/Kapell.Controllers",
            "src/kubernetes/Kapell.Kubelet", "src/kubernetes/Kapell.Network", "src/kubernetes/Kapell.Scheduler")
            .Where(f => Path.GetFileName(f) != "Waits.cs")
            .Where(f => File.ReadLines(f)
                .Any(l => l.Contains("Task.Delay(", StringComparison.Ordinal) && !l.Contains("Infinite", StringComparison.Ordinal)))
            .Select(Repository.Relative));

    // The list of banned methods would also apply to the code that protoc generates.
    [Fact]
    public void Only_GoBase64_decodes_with_Convert_which_refuses_some_texts_that_Go_takes() =>
        Assert.Equal(["GoBase64.cs"], Repository.Files("*.cs", "src")
            .Where(static file => File.ReadAllText(file).Contains("FromBase64String(", StringComparison.Ordinal)).Select(Path.GetFileName));

    [Fact]
    public void No_line_is_longer_than_editorconfig_says()
    {
        const string Setting = "max_line_length = ";
        int max = int.Parse(
            File.ReadLines(Path.Combine(Repository.Root, ".editorconfig"))
                .Single(static l => l.StartsWith(Setting, StringComparison.Ordinal))[Setting.Length..],
            CultureInfo.InvariantCulture);
        Assert.Empty(Repository.Files("*.cs", "src", "bench", "tools", "tests")
            .Where(static f => !f.EndsWith(".g.cs", StringComparison.Ordinal)).SelectMany(f => LongLines(f, max)));
    }

    /// <summary>Lists the lines longer than <paramref name="max"/>, except those of raw string literals, which are data.</summary>
    private static IEnumerable<string> LongLines(string file, int max)
    {
        bool isData = false;
        int number = 0;
        foreach (string line in File.ReadLines(file))
        {
            number++;
            if (!isData && line.Length > max && !RawQuotes().IsMatch(line))
            {
                yield return $"{Repository.Relative(file)}:{number} has {line.Length} columns";
            }

            isData ^= RawQuotes().Count(line) % 2 == 1;
        }
    }

    [Fact]
    public void The_top_level_files_exist()
    {
        foreach (string file in new[] { "README.md", "CHANGELOG.md", "LICENSE", "docs/ARCHITECTURE.md", "kapell", "test", ".ci/run" })
        {
            Assert.True(File.Exists(Path.Combine(Repository.Root, file)), file);
        }
    }

    // Matches event IDs in LoggerMessage attributes (named or positional) and in EventId constructors.
    [GeneratedRegex(@"(?:EventId = |new EventId\(|LoggerMessage\(\s*)(\d+)")]
    private static partial Regex EventNumber();

    [GeneratedRegex(@"new SocketsHttpHandler|SocketsHttpHandler \w+(\(.*\) =>| =) new\(")]
    private static partial Regex NewHandler();

    [GeneratedRegex(@"new HttpClient\(\)|HttpClient \w+ = new\(\)|HttpClientHandler")]
    private static partial Regex DefaultHandler();

    // Advice to the user, after a colon, does not match.
    [GeneratedRegex(@"(?<!: )\brm (-\S+ )*(-[a-z]*[rR]|--recursive)|\bfind .* -delete\b|""rm"", \[""-")]
    private static partial Regex RecursiveRemove();

    [GeneratedRegex("\"{3,}")]
    private static partial Regex RawQuotes();

    [GeneratedRegex(@"\b(TODO|FIXME|XXX|HACK)\b|NotImplementedException")]
    private static partial Regex Unfinished();

    [GeneratedRegex(@"catch(\s*\(Exception\s*\w*\))?\s*\{\s*\}")]
    private static partial Regex EmptyCatchAll();

    // A Task.Delay with a TimeProvider argument does not match: the test controls that clock.
    [GeneratedRegex(@"Thread\.Sleep|Task\.Delay\((TimeSpan\.From(?<unit>\w+)\((?<number>[\d._]+)\)|(?<number>[\d_]+))"
        + @"(, [\w.]*(None|[Tt]oken|[Cc]ancel\w*))?\)")]
    private static partial Regex Sleeping();

    [GeneratedRegex(@"(WebApplication\.Create(Slim)?Builder|Host\.Create(Default|Application)Builder)\(")]
    private static partial Regex WatchingBuilder();
}
