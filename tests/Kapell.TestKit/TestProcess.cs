using System.Diagnostics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Xunit;

namespace Kapell.TestKit;

/// <summary>
/// A child process that ends on disposal. Its output goes to a file in <c>artifacts/test-results/logs</c>, which <c>./test</c> keeps
/// for a day, and its last lines appear in the report of a failed test.
/// </summary>
public sealed class TestProcess : IAsyncDisposable
{
    private const int SigTerm = 15;
    private const int TailLines = 30;

    private readonly Process _process;
    private readonly string _name;
    private bool _isDisposed;

    private TestProcess(Process process, string name, string logFile)
    {
        _process = process;
        _name = name;
        LogFile = logFile;
    }

    public int Id => _process.Id;

    public bool HasExited => _process.HasExited;

    public string LogFile { get; }

    /// <summary>Standard output and standard error so far.</summary>
    public string Output => File.ReadAllText(LogFile);

    /// <summary>The log's path and last lines.</summary>
    public string Tail => $"{LogFile}:\n{string.Join('\n', File.ReadLines(LogFile).TakeLast(TailLines))}";

    /// <param name="environment">Variables to set. A null value removes the variable.</param>
    /// <param name="name">The process's name in messages and in its log's name. The default is the program's.</param>
    public static TestProcess Start(
        string program,
        IEnumerable<string> arguments,
        IReadOnlyDictionary<string, string?>? environment = null,
        string? folder = null,
        string? name = null)
    {
        name ??= Path.GetFileName(program);
        string logs = Directory.CreateDirectory(Checkout.PathOf("artifacts/test-results/logs")).FullName;
        string logFile = Path.Combine(logs, $"{name}-{Guid.NewGuid().ToString()[..8]}.log");
        File.WriteAllText(logFile, "");

        // The shell redirects to the file and replaces itself. A pipe would stay open for as long as any daemon that the program starts.
        // Children would inherit that .NET ignores SIGPIPE, which breaks shell pipelines.
        const string Launcher = """exec env --default-signal=PIPE "$@" </dev/null >>"$0" 2>&1""";
        ProcessStartInfo start = new("/bin/sh", ["-c", Launcher, logFile, program, .. arguments])
        {
            WorkingDirectory = folder,
        };
        foreach ((string variable, string? value) in environment ?? new Dictionary<string, string?>())
        {
            start.Environment[variable] = value;
        }

        return new TestProcess(Process.Start(start)!, name, logFile);
    }

    /// <summary>Runs a program to its end, and returns its standard output. An exit code other than 0 fails the test.</summary>
    public static Task<string> RunAsync(string program, params IEnumerable<string> arguments) =>
        RunAsync(Wait.Deadline, program, arguments);

    /// <summary>Runs a program that may need longer than <see cref="Wait.Deadline"/>.</summary>
    public static async Task<string> RunAsync(TimeSpan within, string program, params IEnumerable<string> arguments)
    {
        Outcome outcome = await CaptureAsync(program, arguments, within);
        Assert.True(outcome.ExitCode == 0, $"{program} {string.Join(' ', arguments)}: {outcome}");
        return outcome.Output;
    }

    /// <summary>Repeats a program until it ends with 0, and returns its standard output.</summary>
    public static async Task<string> UntilSuccessAsync(string program, params IEnumerable<string> arguments)
    {
        string command = $"{program} {string.Join(' ', arguments)}";
        return (await Wait.ForAsync(() => CaptureAsync(program, arguments), static o => o.ExitCode == 0, what: command)).Output;
    }

    /// <summary>Waits for a condition, such as readiness, and fails at once if the process ends first.</summary>
    public Task UntilAsync(Func<Task<bool>> holds, TimeSpan? within = null, [CallerArgumentExpression(nameof(holds))] string what = "")
    {
        return Wait.UntilAsync(HoldsAsync, () => Tail, within, what);

        async Task<bool> HoldsAsync()
        {
            bool hadExited = HasExited;
            bool isSo = await holds();
            if (!isSo && hadExited)
            {
                Assert.Fail($"{_name} ended with {_process.ExitCode} before: {what}\n{Tail}");
            }

            return isSo;
        }
    }

    /// <summary>Waits for the process to end.</summary>
    public async Task<int> ExitCodeAsync(TimeSpan? within = null)
    {
        await Wait.UntilAsync(() => HasExited, () => Tail, within, $"the end of {_name}");
        return _process.ExitCode;
    }

    /// <summary>Sends SIGTERM, and returns the exit code.</summary>
    public Task<int> StopAsync()
    {
        if (!HasExited)
        {
            // The call fails only if the process has just ended.
            _ = Kill(Id, SigTerm);
        }

        return ExitCodeAsync();
    }

    /// <summary>Kills the process and its descendants.</summary>
    public async ValueTask DisposeAsync()
    {
        if (_isDisposed)
        {
            return;
        }

        _isDisposed = true;
        if (!HasExited)
        {
            _process.Kill(entireProcessTree: true);
            await ExitCodeAsync();
            TestContext.Current.TestOutputHelper?.WriteLine(Tail);
        }

        _process.Dispose();
    }

    /// <summary>Runs a program to its end, whatever its exit code.</summary>
    public static async Task<Outcome> CaptureAsync(string program, IEnumerable<string> arguments, TimeSpan? within = null)
    {
        using TestFolder folder = new();
        string output = folder.PathOf("output");
        await using TestProcess process =
            Start("/bin/sh", ["-c", "exec \"$@\" >\"$0\"", output, program, .. arguments], name: Path.GetFileName(program));
        Outcome outcome = new(await process.ExitCodeAsync(within), File.ReadAllText(output), process.Output);
        File.Delete(process.LogFile);
        return outcome;
    }

    [DllImport("libc", EntryPoint = "kill")]
    private static extern int Kill(int process, int signal);

    public sealed record Outcome(int ExitCode, string Output, string Errors)
    {
        /// <summary>The text is one line, because the summary of a run shows only a failure's first lines.</summary>
        public override string ToString() => $"exit code {ExitCode}; errors: {Errors}; output: {Output}".ReplaceLineEndings(" | ");
    }
}
