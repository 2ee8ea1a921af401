using System.Diagnostics;
using Kapell.Storage;

namespace Kapell.Consul.Commands;

/// <summary>Runs the child of <c>lock</c> or <c>watch</c>. The child writes to this process's own output.</summary>
internal static class UserProgram
{
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(5), Poll = TimeSpan.FromMilliseconds(100);

    public static Option Shell { get; } = Option.Switch("shell", "Run the command line in $SHELL.", isOn: true);

    /// <summary>Returns the child's exit code. Cancellation ends the child and its descendants, and then throws.</summary>
    /// <param name="input">Null passes this process's standard input on.</param>
    public static async Task<int> RunAsync(
        Invocation run, string[] words, (string Name, string Value) variable, byte[]? input, CancellationToken cancellation)
    {
        string? setsid = ProcessGroup.Starter;
        string[] line = run.IsOn("shell") ? InShell(run, string.Join(' ', words)) : words;
        ProcessStartInfo start = setsid is null ? new(line[0], line[1..]) : new(setsid, line);
        start.RedirectStandardInput = input is not null;
        start.Environment[variable.Name] = variable.Value;
        cancellation.ThrowIfCancellationRequested();
        using Process child = ChildProcess.Start(start);
        try
        {
            if (input is not null)
            {
                await FeedAsync(child, input, cancellation);
            }

            await child.WaitForExitAsync(cancellation);
            return child.ExitCode;
        }
        catch (OperationCanceledException)
        {
            if (setsid is not null)
            {
                await EndGroupAsync(child.Id, run.Terminal.Time);
            }

            child.Kill(entireProcessTree: true);
            throw;
        }
    }

    private static string[] InShell(Invocation run, string line)
    {
        string shell = run.Terminal.Variable("SHELL") is { Length: > 0 } chosen ? chosen : "/bin/sh";
        return OperatingSystem.IsWindows() ? ["cmd", "/C", line] : [shell, "-c", line];
    }

    private static async Task FeedAsync(Process child, byte[] input, CancellationToken cancellation)
    {
        try
        {
            await child.StandardInput.BaseStream.WriteAsync(input, cancellation);
            child.StandardInput.Close();
        }
        catch (IOException)
        {
            // The child has not read all its input; its exit code tells whether that is a fault.
        }
    }

    private static async Task EndGroupAsync(int group, TimeProvider time)
    {
        long began = time.GetTimestamp();
        bool isAlive = await ProcessGroup.SignalAsync("TERM", group);
        while (isAlive && time.GetElapsedTime(began) < Grace)
        {
            await Task.Delay(Poll, time);
            isAlive = await ProcessGroup.SignalAsync("0", group);
        }

        if (isAlive)
        {
            await ProcessGroup.SignalAsync("KILL", group);
        }
    }
}
