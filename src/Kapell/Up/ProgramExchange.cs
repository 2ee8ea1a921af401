using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Upgrades;
using Kapell.Storage;

namespace Kapell.Cli.Up;

/// <summary>
/// Replaces the program file and execs it, keeping process id, flags and terminal, so that neither a service manager nor a shell notices.
/// <see cref="UpgradeGuard"/> rolls back if the new program fails.
/// </summary>
[SupportedOSPlatform("linux")]
internal static partial class ProgramExchange
{
    /// <summary>
    /// Replaces the running program. Call it after all components have stopped. It never returns, and throws if the exec fails.
    /// </summary>
    public static int Run(ClusterLayout layout, NextProgram next, TextWriter output)
    {
        string own = Environment.ProcessPath!; // ProcessPath is not null on Linux
        string[] command = File.ReadAllText("/proc/self/cmdline").TrimEnd('\0').Split('\0');
        try
        {
            DurableFile.Copy(own, FormerOf(own));
            DurableFile.Copy(next.File, own);
            File.Delete(ProgramFollower.FaultFile(layout));
            StartGuard(layout, own, next.OrderId, command);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            PrivateFile.WritePublic(ProgramFollower.FaultFile(layout),
                System.Text.Encoding.UTF8.GetBytes($"{next.OrderId} failed: {own} cannot be replaced: {e.Message}\n"));
        }

        output.Flush();
        _ = execv(own, [own, .. command.Skip(1), null]);
        throw new UpException($"{own} cannot be started: error {Marshal.GetLastPInvokeError()}", $"{FormerOf(own)} is the former program");
    }

    public static string FormerOf(string program) => program + ".former";

    /// <summary>Starts the guard from the previous program, which is known to work.</summary>
    private static void StartGuard(ClusterLayout layout, string own, string order, IReadOnlyList<string> command)
    {
        ProcessStartInfo start = new("/bin/sh",
        [
            "-c", "log=$1; shift; exec setsid \"$0\" upgrade-guard \"$@\" >>\"$log\" 2>&1 </dev/null", FormerOf(own),
            Path.Combine(layout.Logs, "up.log"), layout.DataDir, Environment.ProcessId.ToString(CultureInfo.InvariantCulture), own, order,
            HasManager() ? "service" : "process", .. command.Skip(1),
        ]);
        using Process guard = Process.Start(start)!;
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
