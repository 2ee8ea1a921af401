using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.InteropServices;

namespace Kapell.Machines;

/// <summary>Sends POSIX signals to a process by id.</summary>
internal static partial class Signals
{
    public const int Kill = 9;
    public const int Terminate = 15;

    public static int Stop => OperatingSystem.IsMacOS() ? 17 : 19;

    public static int Continue => OperatingSystem.IsMacOS() ? 19 : 18;

    /// <summary>Sends a signal. Windows has no signals, so there the process is killed at once, without a clean shutdown.</summary>
    /// <returns>False if the process does not exist, or this user may not signal it.</returns>
    public static bool Send(int pid, int signal) => OperatingSystem.IsWindows() ? End(pid) : kill(pid, signal) == 0;

    /// <summary>Ends this process without running handlers, and without the core dump of <c>FailFast</c>, which holds keys.</summary>
    public static void ExitAtOnce(int code)
    {
        if (OperatingSystem.IsWindows())
        {
            End(Environment.ProcessId);
            return;
        }

        Exit(code);
    }

    /// <summary>False once the process has exited, even if it is not reaped yet; always false on a system without /proc.</summary>
    public static bool IsAlive(int pid) => StateOf(pid) is not (null or 'Z');

    /// <summary>True if a signal has stopped the process. A debugger's stop does not count.</summary>
    public static bool IsSuspended(int pid) => StateOf(pid) == 'T';

    /// <summary>The same for a process of a <see cref="NamespaceMachine"/>, by that machine's root folder and PID.</summary>
    public static bool IsSuspendedIn(string root, int pid) => StateOf(pid, root) == 'T';

    /// <summary>Detaches this process from its terminal (setsid), so that Ctrl-C and a hang-up no longer reach it.</summary>
    public static void LeaveTerminal() => _ = setsid(); // Fails only if the process is already a process group leader.

    private static char? StateOf(int pid, string root = "") =>
        Daemon.Read($"{root}/proc/{pid}/stat") is [_, ..] stat ? stat[stat.LastIndexOf(')') + 2] : null;

    private static bool End(int pid)
    {
        try
        {
            using Process process = Process.GetProcessById(pid);
            process.Kill();
            return true;
        }
        catch (Exception e) when (e is ArgumentException or InvalidOperationException or Win32Exception)
        {
            return false;
        }
    }

    [LibraryImport("libc", SetLastError = true)]
    private static partial int kill(int pid, int signal);

    [LibraryImport("libc")]
    private static partial int setsid();

    [LibraryImport("libc", EntryPoint = "_exit")]
    private static partial void Exit(int code);
}
