using System.Diagnostics;
using System.Text.Json;

namespace Kapell.Mutants;

/// <summary>Runs a test project in one process and parses its results. Tests are identified by xunit's test case IDs.</summary>
internal sealed class TestRun
{
    /// <param name="ids">The tests to run; empty for all.</param>
    public TestRun(string folder, string project, IReadOnlyCollection<string> ids, Dictionary<string, string> environment, TimeSpan limit)
    {
        environment["DOTNET_TieredPGO"] = "0"; // The process is too short-lived to gain from PGO.
        string[] chosen = ids.Count == 0 ? [] : ["-stopOnFail", .. ids.SelectMany(static id => (string[])["-id", id])];
        long began = Stopwatch.GetTimestamp();
        (Code, Output) = MutatedCopy.Run($"{folder}/tests/kubernetes/{project}/bin/Release/net11.0/{project}",
            ["-automated", "-preEnumerateTheories", .. chosen], folder, environment, limit);
        Time = Stopwatch.GetElapsedTime(began);
        foreach (string line in Output.Split('\n').Where(static l => l.StartsWith("{\"$type\":\"test-", StringComparison.Ordinal)))
        {
            Read(line);
        }
    }

    /// <summary>The exit code; -1 after a timeout.</summary>
    public int Code { get; }

    public string Output { get; }

    public TimeSpan Time { get; }

    /// <summary>The display names of the tests that started, by ID.</summary>
    public Dictionary<string, string> Names { get; } = [];

    /// <summary>The durations in seconds of the tests that finished, by ID.</summary>
    public Dictionary<string, double> Seconds { get; } = [];

    public HashSet<string> Failed { get; } = [];

    private void Read(string line)
    {
        JsonElement message;
        try
        {
            message = JsonElement.Parse(line);
        }
        catch (JsonException)
        {
            return; // The process exited in the middle of a line.
        }

        string Id() => message.GetProperty("TestCaseUniqueID").GetString()!;
        switch (message.GetProperty("$type").GetString())
        {
            case "test-case-starting":
                Names[Id()] = message.GetProperty("TestCaseDisplayName").GetString()!;
                break;
            case "test-case-finished":
                Seconds[Id()] = message.GetProperty("ExecutionTime").GetDouble();
                break;
            case "test-failed":
                Failed.Add(Id());
                break;
        }
    }
}
