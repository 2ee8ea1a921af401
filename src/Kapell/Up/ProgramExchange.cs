using System.Diagnostics;
using System.Globalization;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Upgrades;

namespace Kapell.Cli.Up;

/// <summary>
/// Puts a new program in the place of the running one and goes on as that program, with the same process id, flags and terminal, so that
/// neither a service manager nor a shell notices. <see cref="UpgradeGuard"/> watches, and brings the former program back.
/// </summary>
[SupportedOSPlatform("linux")]
internal static partial class ProgramExchange
{
    /// <summary>Call when everything in this process has stopped. Returns only if the program cannot be started.</summary>
    public static int Run(ClusterLayout layout, NextProgram next, TextWriter output)
    {
        string own = Environment.ProcessPath!; // on Linux there is one
        string[] command = File.ReadAllText("/proc/self/cmdline").TrimEnd('\0').Split('\0');
        try
        {
            File.Copy(own, FormerOf(own), overwrite: true);
            string beside = own + ".next"; // one file system: the exchange is one step
            File.Copy(next.File, beside, overwrite: true);
            File.Move(beside, own, overwrite: true);
            File.Delete(ProgramFollower.FaultFile(layout));
            StartGuard(layout, own, next.OrderId, command);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            PrivateFile.WritePublic(ProgramFollower.FaultFile(layout),
                System.Text.Encoding.UTF8.GetBytes($"{next.OrderId} failed: {own} cannot be exchanged: {e.Message}\n"));
        }

        output.Flush();
        _ = execv(own, [own, .. command.Skip(1), null]);
        throw new UpException($"{own} cannot be started: error {Marshal.GetLastPInvokeError()}", $"{FormerOf(own)} is the former program");
    }

    public static string FormerOf(string program) => program + ".former";

    /// <summary>The guard is the former program, which is known to work.</summary>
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

    /// <summary>Whether systemd has started this process, as packaging/kapell.service says.</summary>
    private static bool HasManager()
    {
        string groups = File.ReadAllText("/proc/self/cgroup");
        return groups.Contains("/kapell.service", StringComparison.Ordinal)
            || groups.Contains("/kapell-node.service", StringComparison.Ordinal);
    }

    [LibraryImport("libc", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int execv(string path, string?[] arguments);
}
