using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Upgrades;
using Kapell.Lifecycle;
using Kapell.Node.Runtime;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary>
/// Execs a program on trial, keeping process id, flags and terminal, so that neither a service manager nor a shell notices.
/// <see cref="UpgradeGuard"/> installs it once it is ready, and otherwise starts the installed one again.
/// </summary>
[SupportedOSPlatform("linux")]
internal static partial class ProgramExchange
{
    /// <summary>
    /// Replaces the running program. Call it after all components have stopped. It throws if the exec fails.
    /// </summary>
    public static async Task<int> RunAsync(ClusterLayout layout, TryProgram next, TextWriter output)
    {
        string installed = ProgramTrial.Installed, program = ProgramTrial.OnTrialFor(installed);
        string[] command = File.ReadAllText("/proc/self/cmdline").TrimEnd('\0').Split('\0');
        try
        {
            string like = File.Exists(installed) ? installed : "/proc/self/exe";
            ProgramTrial.Copy("/proc/self/exe", FormerOf(installed), like);
            ProgramTrial.Copy(new ProgramFolder(layout, TimeProvider.System).PathOf(next.Digest), program, like);
            await DroppedFlags.RefuseAsync(program, layout, CancellationToken.None);
            StartGuard(layout, installed, next.OrderId, command);
        }
        catch (UpException e)
        {
            ProgramTrial.Fail(layout, next.OrderId, e.Why);
            File.Delete(program);
            program = installed;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // An isolated worker sees the host's folder read-only. Its upgrade succeeds, as the server's has installed the program there.
            ProgramTrial.Fail(layout, next.OrderId, $"it cannot be written beside {installed}: {e.Message}");
            program = installed;
        }

        output.Flush();
        _ = execv(program, [installed, .. command.Skip(1), null]);
        throw new UpException($"{program} cannot be started: error {Marshal.GetLastPInvokeError()}", $"{installed} is started again");
    }

    /// <summary>Leaves an isolated server's exchange to the host's process, and returns the server's exit code.</summary>
    public static int Request(ClusterLayout layout, TryProgram next)
    {
        UnsyncedFile.WriteText(layout.NextProgramFile, $"{next.Digest} {next.OrderId}");
        return 0;
    }

    /// <summary>The exchange that an isolated server has left to the host; null if it has ended for another reason.</summary>
    public static TryProgram? RequestedBy(ClusterLayout layout) => File.Exists(layout.NextProgramFile)
        && File.ReadAllText(layout.NextProgramFile).Split(' ') is [var digest, var order] ? new(digest, order) : null;

    private static string FormerOf(string program) => program + ".former";

    /// <summary>Starts the guard from a copy of the running program, which is known to work.</summary>
    private static void StartGuard(ClusterLayout layout, string installed, string order, IReadOnlyList<string> command)
    {
        using Process guard = new NodeDaemons(layout).Server.Start([FormerOf(installed), "upgrade-guard", layout.DataDir,
            $"{Environment.ProcessId}", installed, order, HasManager() ? "service" : "process", .. command.Skip(1)]);
    }

    /// <summary>True if this process runs in one of Kapell's systemd units, such as packaging/kapell.service.</summary>
    private static bool HasManager()
    {
        string groups = File.ReadAllText("/proc/self/cgroup");
        return groups.Contains("/kapell.service", StringComparison.Ordinal)
            || groups.Contains("/kapell-node.service", StringComparison.Ordinal);
    }

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int execv(string path, string?[] arguments);
}
