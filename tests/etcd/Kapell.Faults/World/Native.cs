using System.ComponentModel;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Faults.World;

/// <summary>System calls that .NET does not expose. The constants are those of Linux on x86-64 and arm64.</summary>
internal static partial class Native
{
    public const int SignalKill = 9;
    public const int SignalTerm = 15;
    public const int SignalContinue = 18;
    public const int SignalStop = 19;
    private const int OpenReadOnly = 0;
    private const int OpenCloseOnExec = 0x80000;

    // EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH stops all I/O without flushing data or the journal.
    private const ulong Ext4Shutdown = 0x8004587d;
    private const uint WithoutFlush = 2;

    public static void Signal(int process, int signal) => Demand(Kill(process, signal), "kill");

    /// <summary>Shuts the file system down as in a power loss: unflushed data is lost.</summary>
    public static void PowerOff(string mountPoint)
    {
        int file = Demand(Open(mountPoint, OpenReadOnly | OpenCloseOnExec), "open " + mountPoint);
        using SafeFileHandle handle = new(file, ownsHandle: true);
        uint flags = WithoutFlush;
        Demand(Ioctl(file, Ext4Shutdown, ref flags), "EXT4_IOC_SHUTDOWN");
    }

    private static int Demand(int result, string what) =>
        result >= 0 ? result : throw new Win32Exception(Marshal.GetLastPInvokeError(), what);

    [LibraryImport("libc", EntryPoint = "kill", SetLastError = true)]
    private static partial int Kill(int process, int signal);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "ioctl", SetLastError = true)]
    private static partial int Ioctl(int file, ulong request, ref uint argument);
}
