using System.Text;
using Kapell.Cluster.DataFolder;
using Microsoft.Extensions.Logging;

namespace Kapell.Cluster;

/// <summary>The entry point that every component offers (docs/ARCHITECTURE.md): upstream's flags in, exit code out.</summary>
internal delegate Task<int> ComponentMain(
    IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output, CancellationToken stopping);

/// <summary>The entry point of a component that reports when its port is open.</summary>
internal delegate Task<int> ServerMain(IReadOnlyList<string> args, TimeProvider time, ulong seed, ILoggerFactory logs, TextWriter output,
    Action? listening, CancellationToken stopping);

/// <summary>One component running inside this process, with its own log file and cancellation token.</summary>
internal sealed partial class Component(
    string name, ComponentMain main, Func<IReadOnlyList<string>> args, ClusterLayout layout, LogLevel level, TimeProvider time,
    bool startsAgain, ILoggerFactory? copies = null) : IDisposable
{
    private readonly CancellationTokenSource _stopping = new();
    private IReadOnlyList<string> _args = [];
    private readonly StringWriter _said = new(new StringBuilder());
    private Task<int>? _running;
    private FileLogs? _logs;
    private long _began;

    public string Name => name;

    /// <summary>True if the component is restarted when it exits; otherwise its exit stops the machine.</summary>
    public bool StartsAgain => startsAgain;

    /// <summary>True while the component is stopped on purpose.</summary>
    public bool IsHeld { get; set; }

    public string LogFile => Path.Combine(layout.Logs, name + ".log");

    /// <summary>Completes with the exit code when the component ends.</summary>
    public Task<int> Completion => _running!;

    /// <summary>The time since the component started.</summary>
    public TimeSpan Age => time.GetElapsedTime(_began);

    /// <summary>True if the component's flags have changed since it started.</summary>
    public bool IsOutdated => !_args.SequenceEqual(args());

    public void Start(ulong seed)
    {
        _args = args();
        _began = time.GetTimestamp();
        _logs = new FileLogs(LogFile, level, time, copies);
        _running = Task.Run(() => main(_args, time, seed, _logs, TextWriter.Synchronized(_said), _stopping.Token));
    }

    /// <summary>Creates a new, unstarted instance of this component.</summary>
    public Component Again() => new(name, main, args, layout, level, time, startsAgain, copies);

    public async Task StopAsync()
    {
        if (_running is null)
        {
            return;
        }

        await _stopping.CancelAsync();
        for (int seconds = 0; seconds < 20 && !_running.IsCompleted; seconds++) // in steps, so that a clock jump ends only one of them
        {
            await ((Task)_running).WaitAsync(TimeSpan.FromSeconds(1), time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        if (!_running.IsCompleted)
        {
            LogStillRunning(_logs!.CreateLogger("up"), name);
        }

        _logs!.Dispose();
    }

    public void Dispose()
    {
        _stopping.Dispose();
        _said.Dispose();
        _logs?.Dispose();
    }

    /// <summary>An exception that tells the user why the component exited.</summary>
    public UpException Failure()
    {
        string said = _said.ToString().Trim();
        string why = _running is { IsFaulted: true } ? _running.Exception!.GetBaseException().Message : said.Length > 0 ? said
            : "it gave no reason";
        return new UpException($"{name} ended: {why}", "see " + LogFile) { Ends = Ending.Host };
    }

    [LoggerMessage(1, LogLevel.Error, "{Component} did not stop in 20 s")]
    private static partial void LogStillRunning(ILogger log, string component);
}
