using System.ComponentModel;
using System.Diagnostics;

namespace Kapell.Storage;

/// <summary>The exit code, standard output and standard error of a program that has exited.</summary>
public readonly record struct ProcessResult(int ExitCode, string Output, string Error);

/// <summary>Runs other programs.</summary>
public static class ChildProcess
{
    /// <summary>Starts a program with its standard streams redirected. The caller reads its output and disposes it.</summary>
    /// <param name="environment">Variables that are added to those of this process.</param>
    /// <param name="directory">The working directory; null for that of this process.</param>
    /// <exception cref="Win32Exception">The program cannot be started.</exception>
    public static Process Start(
        string program, IEnumerable<string> arguments, IEnumerable<KeyValuePair<string, string>>? environment = null,
        string? directory = null)
    {
        ProcessStartInfo start = new(program, arguments)
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            WorkingDirectory = directory,
        };
        foreach ((string name, string value) in environment ?? [])
        {
            start.Environment[name] = value;
        }

        return Start(start);
    }

    /// <summary>Starts a program with the caller's choice of streams. A bare name is never a file in the working folder.</summary>
    /// <exception cref="Win32Exception">The program cannot be started.</exception>
    public static Process Start(ProcessStartInfo start)
    {
        start.FileName = NotInWorkingFolder(start.FileName);
#pragma warning disable RS0030 // The ban leads all other callers here.
        return Process.Start(start)!; // never null without UseShellExecute
#pragma warning restore RS0030
    }

    /// <summary>Waits without a deadline. Kapell's own code must pass one.</summary>
    [EditorBrowsable(EditorBrowsableState.Never)]
    public static Task<ProcessResult> FinishAsync(Process process, string input, CancellationToken cancellation) =>
        CollectAsync(process, input, cancellation);

    /// <summary>
    /// Writes the input to a process with redirected streams, and waits for its exit. The end of <paramref name="limit"/>, in real time,
    /// and cancellation kill the process with its children.
    /// </summary>
    /// <exception cref="TimeoutException">The process has not exited within the limit.</exception>
    public static async Task<ProcessResult> FinishAsync(Process process, string input, TimeSpan limit, CancellationToken cancellation)
    {
        ArgumentOutOfRangeException.ThrowIfLessThanOrEqual(limit, TimeSpan.Zero);
        string program = Path.GetFileName(process.StartInfo.FileName);
        string call = $"{program} {process.StartInfo.ArgumentList.FirstOrDefault()}";
        using CancellationTokenSource deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        deadline.CancelAfter(limit);
        try
        {
            ProcessResult result = await CollectAsync(process, input, deadline.Token).ConfigureAwait(false);
            HungCalls.Clear(call);
            return result;
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            string message = $"{program} did not exit within {limit.TotalSeconds:0} s";
            HungCalls.Report(call, message);
            throw new TimeoutException(message);
        }
    }

    private static async Task<ProcessResult> CollectAsync(Process process, string input, CancellationToken cancellation)
    {
        // Disposing the process would leave these pipes open until a garbage collection.
        using StreamReader outputPipe = process.StandardOutput, errorPipe = process.StandardError;
        try
        {
            // Read while writing: a program blocks when a pipe is full. No context is captured, so a caller may block on the task.
            Task<string> output = outputPipe.ReadToEndAsync(cancellation);
            Task<string> error = errorPipe.ReadToEndAsync(cancellation);
            await FeedAsync(process, input, cancellation).ConfigureAwait(false);
            await Task.WhenAll(output, error, process.WaitForExitAsync(cancellation)).ConfigureAwait(false);
            return new ProcessResult(process.ExitCode, await output.ConfigureAwait(false), await error.ConfigureAwait(false));
        }
        catch (OperationCanceledException)
        {
            process.Kill(entireProcessTree: true);
            throw;
        }
    }

    private static async Task FeedAsync(Process process, string input, CancellationToken cancellation)
    {
        try
        {
            // After a cancellation the pipe stays open, so that the program never takes a part of the input for all of it.
            await process.StandardInput.WriteAsync(input.AsMemory(), cancellation).ConfigureAwait(false);
            process.StandardInput.Close();
        }
        catch (IOException)
        {
            // The program exited without reading all input; its exit code and standard error give the reason.
        }
    }

    /// <summary>.NET prefers a file in the working folder to PATH, so root would run a project's own <c>ip</c> or <c>test</c>.</summary>
    private static string NotInWorkingFolder(string program)
    {
        if (OperatingSystem.IsWindows() || program.Contains('/', StringComparison.Ordinal) || !File.Exists(program))
        {
            return program;
        }

        // .NET looks beside this process's program first, which is how a lab finds kapell itself.
        string path = Environment.GetEnvironmentVariable("PATH") ?? "";
        string[] folders = [Path.GetDirectoryName(Environment.ProcessPath) ?? "", .. path.Split(Path.PathSeparator)];
        return folders.Where(Path.IsPathRooted).Select(folder => Path.Combine(folder, program)).FirstOrDefault(File.Exists)
            ?? throw new Win32Exception($"{program} is not in PATH");
    }
}
