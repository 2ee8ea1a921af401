using System.ComponentModel;
using System.Diagnostics;
using Kapell.Storage;

namespace Kapell.Kubelet.Files;

/// <summary>Runs host executables: systemd's tools and credential provider plugins.</summary>
/// <param name="folder">The folder of the executables; empty to search the PATH.</param>
internal sealed class HostPrograms(string folder)
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

    /// <summary>Starts a program with stdin, stdout and stderr redirected.</summary>
    /// <exception cref="IOException">The program cannot be started.</exception>
    public Process Start(string name, IEnumerable<string> arguments, IEnumerable<KeyValuePair<string, string>>? variables = null)
    {
        try
        {
            return ChildProcess.Start(Path.Combine(folder, name), arguments, variables);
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
        using Process process = Start(name, arguments, variables);
        try
        {
            ProcessResult result = await ChildProcess.FinishAsync(process, input, Patience, cancellation);
            return result.ExitCode == 0 ? result.Output
                : throw new IOException($"{name} exited with code {result.ExitCode}: {result.Error.Trim()}");
        }
        catch (TimeoutException e)
        {
            throw new IOException(e.Message);
        }
    }
}
