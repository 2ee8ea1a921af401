using System.ComponentModel;
using System.Diagnostics;
using Kapell.Client;

namespace Kapell.Kubelet.Files;

/// <summary>Runs programs of the machine: systemd's tools and credential providers.</summary>
/// <param name="folder">Where the programs lie; empty: on the PATH.</param>
internal sealed class HostPrograms(string folder, TimeProvider time)
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

    /// <summary>Starts a program with pipes for all three streams.</summary>
    /// <exception cref="IOException">It cannot be started.</exception>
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
    /// <exception cref="IOException">It cannot be started, fails, or takes more than a minute.</exception>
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
                : throw new IOException($"{name} ended with {process.ExitCode}: {(await errors).Trim()}");
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            throw new IOException($"{name} did not end within {Patience.TotalSeconds:0} s");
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
            // The program has ended without reading its input: its exit code and output tell the rest.
        }
    }
}
