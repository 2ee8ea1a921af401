using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;

namespace Kapell.Lab.Processes;

/// <summary>POSIX signals. Their numbers differ between Linux and macOS.</summary>
[UnsupportedOSPlatform("windows")]
public static partial class Signals
{
    /// <summary>The number of SIGSTOP, which suspends a process.</summary>
    public static int Stop { get; } = OperatingSystem.IsMacOS() ? 17 : 19;

    /// <summary>The number of SIGCONT, which resumes a suspended process.</summary>
    public static int Continue { get; } = OperatingSystem.IsMacOS() ? 19 : 18;

    /// <summary>Sends a signal to a process.</summary>
    /// <returns>False if the process does not exist or belongs to another user.</returns>
    public static bool Send(Process process, int signal) => kill(process.Id, signal) == 0;

    /// <summary>Detaches this process from its terminal (setsid), so that Ctrl-C and a hang-up no longer reach it.</summary>
    public static void LeaveTerminal() => _ = setsid(); // Fails only if the process is already a process group leader.

    [LibraryImport("libc", SetLastError = true)]
    private static partial int kill(int pid, int signal);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int setsid();
}
