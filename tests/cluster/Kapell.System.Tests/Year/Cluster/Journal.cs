using System.Diagnostics;
using System.Text.Json;
using Kapell.TestKit;

namespace Kapell.SystemTests.Year.Cluster;

/// <summary>The log of a year. A file has it at once, because a test's output appears only when the test ends.</summary>
internal sealed class Journal(string name = "year")
{
    private readonly Stopwatch _elapsed = Stopwatch.StartNew();
    private readonly string _file = Path.Combine(
        Directory.CreateDirectory(Checkout.PathOf("artifacts/test-results/logs")).FullName, $"{name}-{Environment.ProcessId}.log");

    /// <summary>Appends the gauges after an episode to a file beside the log, as one line of JSON.</summary>
    public void WriteSample(Dictionary<string, long> gauges) =>
        File.AppendAllLines(Path.ChangeExtension(_file, "gauges.log"), [JsonSerializer.Serialize(gauges)]);

    public void Write(string text)
    {
        string line = $"{_elapsed.Elapsed.TotalSeconds,5:0} s  {text.TrimEnd()}";
        lock (_elapsed)
        {
            File.AppendAllLines(_file, [line]);
        }

        TestContext.Current.TestOutputHelper?.WriteLine(line);
    }
}
