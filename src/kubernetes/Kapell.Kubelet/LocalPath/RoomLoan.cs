using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Kubelet.Files;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.LocalPath;

/// <summary>
/// Tells the <see cref="DeletedVolumeSweeper"/> that a copy of volumes takes room which it may soon give back. It is a shared lock on the
/// folder of all volumes, so it works between processes, and ends with a killed one.
/// </summary>
internal static class RoomLoan
{
    private const int WouldBlock = 11; // EWOULDBLOCK

    /// <returns>The loan, which lasts until it is disposed; null if there is no such folder, or its file system has no locks.</returns>
    public static IDisposable? Take(string volumes)
    {
        if (!OperatingSystem.IsLinux())
        {
            return null;
        }

        SafeFileHandle folder = FileCalls.OpenFolder(volumes);
        if (folder.IsInvalid || Storage.Native.Flock(folder, Storage.Native.LockShared) != 0)
        {
            folder.Dispose();
            return null;
        }

        return folder;
    }

    [SupportedOSPlatform("linux")]
    public static bool Exists(string volumes)
    {
        using SafeFileHandle folder = FileCalls.OpenFolder(volumes);
        return !folder.IsInvalid && Storage.Native.Flock(folder, Storage.Native.LockExclusive | Storage.Native.LockNonBlocking) != 0
            && Marshal.GetLastPInvokeError() == WouldBlock;
    }
}
