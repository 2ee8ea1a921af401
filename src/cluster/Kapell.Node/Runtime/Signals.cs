using System.ComponentModel;
using System.Diagnostics;
using System.Runtime.InteropServices;

namespace Kapell.Node.Runtime;

/// <summary>Sends POSIX signals to a process by id.</summary>
internal static partial class Signals
{
    public const int Kill = 9;
    public const int Terminate = 15;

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
    public static bool IsAlive(int pid)
    {
        try
        {
            string stat = File.ReadAllText($"/proc/{pid}/stat");
            return !stat[(stat.LastIndexOf(')') + 2)..].StartsWith('Z');
        }
        catch (IOException)
        {
            return false;
        }
    }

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

    [LibraryImport("libc", EntryPoint = "_exit")]
    private static partial void Exit(int code);
}
