using System.ComponentModel;
using System.Diagnostics;
using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Machines;

/// <summary>Runs system tools to completion, with a timeout.</summary>
internal static class Tool
{
    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(3); // longer than the timeouts of kapell up and join

    /// <summary>Runs a command and returns its output. A command given as one string is split at spaces.</summary>
    /// <returns>The tool's standard output and standard error.</returns>
    /// <exception cref="ProblemException">The tool is missing or failed.</exception>
    public static string Run(string command, string? input = null) => Run(command.Split(' ', StringSplitOptions.RemoveEmptyEntries), input);

    /// <inheritdoc cref="Run(string, string?)"/>
    public static string Run(IReadOnlyList<string> command, string? input = null)
    {
        (int code, string said) = Try(command, input);
        return code == 0 ? said : throw new ProblemException($"`{string.Join(' ', command)}` ended with {code}: {said}",
            "see what it says, or run kapell lab down and up again");
    }

    /// <summary>Runs a command without throwing on a non-zero exit code. A missing program or a timeout still throws.</summary>
    /// <returns>The exit code, and the standard output followed by the standard error.</returns>
    public static (int Code, string Said) Try(IReadOnlyList<string> command, string? input = null)
    {
        try
        {
            using Process process = ChildProcess.Start(command[0], command.Skip(1));
            ProcessResult result = ChildProcess.FinishAsync(process, input ?? "", Limit, CancellationToken.None).GetAwaiter().GetResult();
            return (result.ExitCode, $"{result.Output.Trim()}\n{result.Error.Trim()}".Trim());
        }
        catch (Win32Exception)
        {
            throw new ProblemException($"the program {command[0]} is not on this machine",
                "on Debian: apt-get install iproute2 nftables util-linux e2fsprogs");
        }
        catch (TimeoutException)
        {
            throw new ProblemException($"`{string.Join(' ', command)}` did not end within {Limit.TotalSeconds:0} s",
                "is this machine very busy? Run the command again");
        }
    }
}
