using System.Xml;
using System.Xml.Linq;

namespace Kapell.TestReport;

/// <summary>Adds up the xUnit reports of a run. Failures come last, because a CI log may keep only its tail.</summary>
/// <param name="skipList">The lines of <c>tests/skips.txt</c>, or null if any test may skip.</param>
internal sealed class Summary(string[]? skipList)
{
    private const int FailureLinesMax = 40;
    private const int ShortLines = 3;
    private const int ColumnsMax = 300;

    private readonly string[]? _allowedSkips = skipList?
        .Where(static line => line.Length > 0 && !line.StartsWith('#'))
        .Select(static line => line.Split(" | ")[0])
        .ToArray();

    private readonly List<(double Seconds, string Name)> _tests = [];
    private readonly List<string> _parts = [];
    private readonly List<string> _skips = [];
    private readonly List<string> _failures = [];
    private int _passed;

    public bool IsGreen => _failures.Count == 0 && _passed > 0;

    public void AddPart(string path, int exitCode, int seconds)
    {
        string name = Path.GetFileName(path);
        _parts.Add($"{seconds,6} s  {name}");
        bool hasFailedTest = File.Exists(path + ".xml") && AddReport(path + ".xml");
        string tail = string.Join('\n', File.ReadLines(path + ".log").TakeLast(FailureLinesMax));
        if (exitCode is 124 or 137)
        {
            Fail($"{name} was killed after {seconds} s", tail);
        }
        else if (exitCode != 0 && !hasFailedTest)
        {
            Fail($"{name} ended with {exitCode}", tail);
        }
    }

    public void Print()
    {
        PrintSection("the ten slowest tests", [.. _tests.OrderDescending().Take(10).Select(static t => $"{t.Seconds,6:F0} s  {t.Name}")]);
        PrintSection("seconds; parts run beside each other", _parts);
        PrintSection("skipped", _skips);
        PrintSection("failed", _failures);
        PrintSection("failed, in short", [.. _failures.Select(static failure => string.Join('\n', failure.Split('\n').Take(ShortLines)))]);
        Console.WriteLine($"{_passed} passed, {_failures.Count} failed, {_skips.Count} skipped");
    }

    private static void PrintSection(string title, List<string> lines)
    {
        if (lines.Count > 0)
        {
            Console.WriteLine($"== {title}\n{string.Join('\n', lines)}");
        }
    }

    /// <summary>Returns true if the report explains why its part failed.</summary>
    private bool AddReport(string file)
    {
        XDocument report;
        try
        {
            using XmlReader reader = XmlReader.Create(file, new XmlReaderSettings { CheckCharacters = false });
            report = XDocument.Load(reader);
        }
        catch (XmlException e)
        {
            Fail($"{file} is damaged", e.Message);
            return false;
        }

        foreach (XElement test in report.Descendants("test"))
        {
            AddTest(test);
        }

        // A failure belongs to a test, or to an error outside the tests, such as in a fixture's cleanup.
        foreach (XElement failure in report.Descendants("failure"))
        {
            IEnumerable<string> frames = ((string?)failure.Element("stack-trace") ?? "").Split('\n').Take(4);
            Fail((string?)failure.Parent!.Attribute("name") ?? file, $"{failure.Element("message")?.Value}\n{string.Join('\n', frames)}");
        }

        return report.Descendants("failure").Any();
    }

    private void AddTest(XElement test)
    {
        string name = (string)test.Attribute("name")!;
        string? result = (string?)test.Attribute("result");
        _tests.Add(((double?)test.Attribute("time") ?? 0, name));
        if (result is not ("Pass" or "Fail"))
        {
            Skip($"{name}: {(string?)test.Element("reason") ?? "not run"}");
            return;
        }

        // The output of a test that runs a script begins with its command. Each of the script's checks counts as a test.
        string output = (string?)test.Element("output") ?? "";
        if (!output.StartsWith("$ ", StringComparison.Ordinal))
        {
            _passed += result == "Pass" ? 1 : 0;
            return;
        }

        foreach (string line in output.Split('\n'))
        {
            if (line.StartsWith("ok ", StringComparison.Ordinal))
            {
                _passed++;
            }
            else if (line.StartsWith("skip ", StringComparison.Ordinal))
            {
                Skip($"{name}: {line}");
            }
        }
    }

    private void Skip(string text)
    {
        if (_allowedSkips is not null && !_allowedSkips.Any(text.Contains))
        {
            Fail("a skip that tests/skips.txt does not name", text);
            return;
        }

        _skips.Add("  " + text);
    }

    private void Fail(string title, string details)
    {
        IEnumerable<string> lines = details.TrimEnd().Split('\n').Take(FailureLinesMax)
            .Select(static line => "    " + line[..Math.Min(line.Length, ColumnsMax)]);
        _failures.Add($"  {title}\n{string.Join('\n', lines)}");
    }
}
