using System.ComponentModel;
using System.Diagnostics;
using Kapell.Base;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>An external program is missing or has failed. The message has the command, its output and the next step.</summary>
internal sealed class CommandFailedException(string why, string nextStep) : ProblemException(why, nextStep);

/// <summary>Finds and runs the host's programs. A missing program has the exit code 127, as in a shell.</summary>
internal static class HostProcess
{
    private const int TimedOut = 124; // the exit code of timeout(1)

    /// <summary>The programs that download or unpack, and may take an hour. All others get two minutes.</summary>
    private static readonly string[] Slow = ["apt-get", "dpkg-deb", "tar", "sh", "unshare", "chroot"];

    public static async Task<ProcessResult> RunAsync(
        string program, IReadOnlyList<string> arguments, CancellationToken stopping, string? directory = null,
        IReadOnlyDictionary<string, string>? environment = null, string input = "")
    {
        try
        {
            using Process process = ChildProcess.Start(program, arguments, environment, directory);
            TimeSpan limit = Slow.Contains(Path.GetFileName(program)) ? TimeSpan.FromHours(1) : TimeSpan.FromMinutes(2);
            return await ChildProcess.FinishAsync(process, input, limit, stopping);
        }
        catch (TimeoutException e)
        {
            return new ProcessResult(TimedOut, "", e.Message);
        }
        catch (Win32Exception)
        {
            return new ProcessResult(127, "", $"{program}: not found");
        }
    }

    /// <exception cref="CommandFailedException">The exit code is not 0.</exception>
    public static async Task<ProcessResult> MustRunAsync(
        string program, IReadOnlyList<string> arguments, string nextStep, CancellationToken stopping, string? directory = null,
        IReadOnlyDictionary<string, string>? environment = null,
        string input = "")
    {
        ProcessResult result = await RunAsync(program, arguments, stopping, directory, environment, input);
        if (result.ExitCode != 0)
        {
            string said = (result.Error.Length > 0 ? result.Error : result.Output).Trim();
            string shown = said.Length > 600 ? said[^600..] : said;
            throw new CommandFailedException(
                $"'{program} {string.Join(' ', arguments)}' ended with {result.ExitCode}: {shown}", nextStep);
        }

        return result;
    }

    /// <summary>Finds a program in PATH and in the system folders that a user's PATH may lack.</summary>
    public static string? Find(string program, params string[] moreFolders)
    {
        IEnumerable<string> folders = (Environment.GetEnvironmentVariable("PATH") ?? "").Split(Path.PathSeparator)
            .Concat(["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"]).Concat(moreFolders);
        return folders.Where(f => f.Length > 0).Select(f => Path.Combine(f, program)).FirstOrDefault(File.Exists);
    }
}
