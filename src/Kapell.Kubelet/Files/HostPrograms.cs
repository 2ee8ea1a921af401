using System.ComponentModel;
using System.Diagnostics;
using Kapell.Client;

namespace Kapell.Kubelet.Files;

/// <summary>Runs host executables: systemd's tools and credential provider plugins.</summary>
/// <param name="folder">The folder of the executables; empty to search the PATH.</param>
internal sealed class HostPrograms(string folder, TimeProvider time)
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

    /// <summary>Starts a program with stdin, stdout and stderr redirected.</summary>
    /// <exception cref="IOException">The program cannot be started.</exception>
    public Process Start(string name, IEnumerable<string> arguments, IEnumerable<KeyValuePair<string, string>>? variables = null)
    {
        ProcessStartInfo start = new(Path.Combine(folder, name), arguments)
        {
            RedirectStandardInput = true, RedirectStandardOutput = true, RedirectStandardError = true,
        };
        foreach ((string variable, string value) in variables ?? [])
        {
            start.Environment[variable] = value;
        }

        try
        {
            return Process.Start(start)!;
        }
        catch (Win32Exception e)
        {
            throw new IOException($"cannot run {name}: {e.Message}");
        }
    }

    /// <returns>The program's standard output.</returns>
    /// <exception cref="IOException">The program cannot be started, fails, or runs longer than a minute.</exception>
    public async Task<string> RunAsync(
        string name, IEnumerable<string> arguments, CancellationToken cancellation, string input = "",
        IEnumerable<KeyValuePair<string, string>>? variables = null)
    {
        using CancellationTokenSource timer = new(Waits.ForTimer(Patience), time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, timer.Token);
        using Process process = Start(name, arguments, variables);
        try
        {
            Task<string> output = process.StandardOutput.ReadToEndAsync(either.Token);
            Task<string> errors = process.StandardError.ReadToEndAsync(either.Token);
            await FeedAsync(process, input, either.Token);
            await Task.WhenAll(output, errors, process.WaitForExitAsync(either.Token));
            return process.ExitCode == 0 ? await output
                : throw new IOException($"{name} exited with code {process.ExitCode}: {(await errors).Trim()}");
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new IOException($"{name} did not exit within {Patience.TotalSeconds:0} s");
        }
        finally
        {
            process.Kill();
        }
    }

    private static async Task FeedAsync(Process process, string input, CancellationToken cancellation)
    {
        try
        {
            await using StreamWriter pipe = process.StandardInput;
            await pipe.WriteAsync(input.AsMemory(), cancellation);
        }
        catch (IOException)
        {
            // The program exited without reading its input; the caller checks its exit code and output.
        }
    }
}
