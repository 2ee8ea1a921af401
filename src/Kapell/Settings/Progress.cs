using Kapell.Base;

namespace Kapell.Cli.Settings;

/// <summary>Prints a line whenever a command has been silent for <see cref="SilenceMax"/>, except while it waits for an answer.</summary>
internal sealed class Progress(TextWriter errors, TimeProvider time) : IDisposable
{
    public static readonly TimeSpan SilenceMax = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(500);
    private readonly long _began = time.GetTimestamp();
    private long _lastWrite = time.GetTimestamp();
    private volatile bool _isLineOpen;
    private ITimer? _timer;

    /// <summary>The instance that sees this process's output; null if a command runs inside another program.</summary>
    public static Progress? OfProcess { get; set; }

    /// <summary>The condition that the command waits for; null if unknown.</summary>
    public string? Reason { get; set; }

    public void Start() => _timer ??= time.CreateTimer(_ => Look(), null, LookEvery, LookEvery);

    /// <summary>Notes output, or the user's answer. An open line is a question.</summary>
    public void Wrote(bool endsLine)
    {
        Volatile.Write(ref _lastWrite, time.GetTimestamp());
        _isLineOpen = !endsLine;
    }

    public void Say(string line)
    {
        Wrote(endsLine: true);
        try
        {
            errors.WriteLine(VisibleText.Line(line));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            Dispose(); // a closed standard error must not interrupt a change
        }
    }

    public void Dispose() => _timer?.Dispose();

    private void Look()
    {
        if (!_isLineOpen && time.GetElapsedTime(Volatile.Read(ref _lastWrite)) >= SilenceMax)
        {
            Say($"still working after {time.GetElapsedTime(_began).TotalSeconds:0} s{(Reason is { Length: > 0 } why ? ": " + why : "")}");
        }
    }
}
