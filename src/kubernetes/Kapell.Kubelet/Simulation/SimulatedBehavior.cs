using System.Globalization;
using Kapell.Base;

namespace Kapell.Kubelet.Simulation;

/// <summary>
/// The behavior of a simulated container. Its text form is like <c>exit=1,after=30s,ready-after=5s</c>; omitted keys keep their defaults.
/// </summary>
public sealed record SimulatedBehavior
{
    /// <summary>The default behavior: the container is ready at once, runs until it is stopped, and then exits at once.</summary>
    public static readonly SimulatedBehavior Forever = new();

    /// <summary><c>after</c>: how long the container runs; null to run until it is stopped.</summary>
    public TimeSpan? RunsFor { get; init; }

    /// <summary><c>exit</c>: the container's exit code. Without <c>after</c>, the container exits at once.</summary>
    public int ExitCode { get; init; }

    /// <summary>
    /// <c>stop</c>: how long the container takes to exit after the stop signal. If that exceeds the grace period, it is killed.
    /// </summary>
    public TimeSpan StopsIn { get; init; }

    /// <summary><c>ready-after</c>: probes fail until the container has run this long.</summary>
    public TimeSpan ReadyAfter { get; init; }

    /// <summary><c>sick-after</c>: probes fail once the container has run this long; null for never.</summary>
    public TimeSpan? SickAfter { get; init; }

    /// <summary><c>exec</c>: the exit code of commands executed in the container.</summary>
    public int ExecExitCode { get; init; }

    /// <summary><c>output</c>: the stdout of commands executed in the container.</summary>
    public string ExecOutput { get; init; } = "";

    /// <summary><c>log</c>: a line that the container logs when it starts.</summary>
    public string Log { get; init; } = "";

    /// <summary><c>start-error</c>: if set, starting the container fails with this message.</summary>
    public string StartError { get; init; } = "";

    /// <summary><c>pull</c>: how long pulling the container's image takes.</summary>
    public TimeSpan PullTakes { get; init; }

    /// <summary><c>pull-error</c>: if set, pulling the container's image fails with this message.</summary>
    public string PullError { get; init; } = "";

    /// <summary><c>cpu</c>: the container's CPU usage in millicores.</summary>
    public int MilliCpu { get; init; } = 1;

    /// <summary><c>memory</c>: the container's memory usage in bytes.</summary>
    public long MemoryBytes { get; init; } = 1 << 20;

    /// <summary>Parses comma-separated <c>key=value</c> pairs and applies them to <paramref name="start"/>, or to the defaults.</summary>
    /// <exception cref="FormatException">A key is unknown or a value is invalid.</exception>
    public static SimulatedBehavior Parse(string text, SimulatedBehavior? start = null)
    {
        SimulatedBehavior result = start ?? Forever;
        foreach (string part in text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries))
        {
            string[] pair = part.Split('=', 2);
            string value = pair.Length > 1 ? pair[1] : "";
            result = pair[0] switch
            {
                "after" => result with { RunsFor = GoDuration.Parse(value) },
                "exit" => result with { ExitCode = Number(part, value), RunsFor = result.RunsFor ?? TimeSpan.Zero },
                "stop" => result with { StopsIn = GoDuration.Parse(value) },
                "ready-after" => result with { ReadyAfter = GoDuration.Parse(value) },
                "sick-after" => result with { SickAfter = GoDuration.Parse(value) },
                "exec" => result with { ExecExitCode = Number(part, value) },
                "output" => result with { ExecOutput = value },
                "log" => result with { Log = value },
                "start-error" => result with { StartError = value },
                "pull" => result with { PullTakes = GoDuration.Parse(value) },
                "pull-error" => result with { PullError = value },
                "cpu" => result with { MilliCpu = Number(part, value) },
                "memory" => result with { MemoryBytes = Number(part, value) },
                _ => throw new FormatException($"\"{part}\" is not a setting of a simulated container"),
            };
        }

        return result;
    }

    private static int Number(string part, string value) =>
        int.TryParse(value, NumberStyles.None, CultureInfo.InvariantCulture, out int number)
        ? number
        : throw new FormatException($"\"{part}\": a number is expected");
}
