using System.Diagnostics;
using System.Text.RegularExpressions;
using Kapell.SystemTests.Drills;
using Kapell.TestKit;

namespace Kapell.SystemTests.Year.Cluster;

/// <summary>A person who knows nothing but <c>kapell status</c>, and looks at it only if the cluster does not heal by itself.</summary>
internal sealed class Owner(YearCluster cluster)
{
    /// <summary>The time limit of a command. A rotation of keys waits five minutes for a worker that has just rejoined.</summary>
    public const int CommandSeconds = 480;

    private const int RoundsMax = 3;
    private readonly List<string> _commands = [];

    /// <summary>The commands that <c>kapell status</c> has named, and that the owner has run.</summary>
    public IReadOnlyList<string> Commands => _commands;

    /// <summary>Asserts that a probe stops throwing by itself, or after the commands that a failing <c>kapell status</c> names.</summary>
    public async Task DemandAsync(string claim, Func<Task> probe)
    {
        Stopwatch waited = Stopwatch.StartNew();
        List<string> tried = [];
        while (await FailureAsync(probe, tried.Count == 0 ? Wait.Deadline : Wait.Deadline / 2) is { } failure)
        {
            string finding = $"After {waited.Elapsed.TotalSeconds:0} s it is not true that {claim}: {failure.Message}\n";
            (Machine Machine, ServerStatus Status)[] reports = await cluster.StatusAsync();
            Assert.False(reports.All(static report => report.Status.IsHealthy), finding + "Yet kapell status is healthy on every machine.");

            (Machine Machine, string Command)[] advice = [.. reports.Where(static report => !report.Machine.IsGivenUp)
                .SelectMany(static report => report.Status.Advice.Select(command => (report.Machine, command)))
                .DistinctBy(static named => named.command).Where(named => !tried.Contains(named.command))];
            Assert.True(advice.Length > 0 && tried.Count < RoundsMax, finding
                + (tried.Count == 0 ? "kapell status names no command." : $"The commands did not help: {string.Join("; ", tried)}"));
            foreach ((Machine machine, string command) in advice)
            {
                cluster.Journal.Write($"{finding}The owner runs on {machine.Name}: {command}");
                tried.Add(command);
                _commands.Add(command);

                // In the foreground, a start would never return.
                bool isStart = Regex.IsMatch(command, @"^kapell (up|join)( --data-dir \S+)?$");
                await machine.RunAsync(isStart ? machine.Up : command, CommandSeconds);
            }

            await cluster.ReconnectAsync();
        }

        if (waited.Elapsed.TotalSeconds >= 10)
        {
            cluster.Journal.Write($"after {waited.Elapsed.TotalSeconds:0} s, {claim}");
        }
    }

    /// <summary>Repeats a probe until it passes. Returns its last exception if the time runs out, else null.</summary>
    public static async Task<Exception?> FailureAsync(Func<Task> probe, TimeSpan within)
    {
        Stopwatch waited = Stopwatch.StartNew();
        using PeriodicTimer pace = new(TimeSpan.FromSeconds(2)); // A probe starts several processes.
        Exception? failure = await Record.ExceptionAsync(probe);
        while (failure is not null && waited.Elapsed < within)
        {
            await pace.WaitForNextTickAsync();
            failure = await Record.ExceptionAsync(probe);
        }

        return failure;
    }
}
