using System.ComponentModel;
using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Storage;

/// <summary>
/// Flushes files and directories on macOS and Windows. .NET cannot open a directory. It flushes a file with F_FULLFSYNC on macOS, because
/// fsync does not flush the device's cache there.
/// </summary>
internal static partial class PortableFiles
{
    private const int CloseOnExec = 0x8_0000;
    private const int CloseOnExecOnMac = 0x100_0000;
    private const uint ReadWrite = 0xC000_0000; // GENERIC_READ, GENERIC_WRITE: FlushFileBuffers needs write access
    private const uint ShareAll = 7;
    private const uint OpenExisting = 3;
    private const uint Directories = 0x0200_0000; // FILE_FLAG_BACKUP_SEMANTICS
    private const int InvalidFunction = 1;
    private const int AccessDenied = 5;
    private const int NotSupported = 50;

    /// <exception cref="IOException">The directory cannot be opened or flushed.</exception>
    public static void SyncDirectory(string path)
    {
        if (OperatingSystem.IsWindows())
        {
            SyncWindowsDirectory(path);
            return;
        }

        using SafeFileHandle directory = new(Open(path, OperatingSystem.IsMacOS() ? CloseOnExecOnMac : CloseOnExec), ownsHandle: true);
        if (directory.IsInvalid)
        {
            throw Error(path);
        }

        Sync(directory);
    }

    /// <exception cref="IOException">The file cannot be flushed.</exception>
    public static void Sync(SafeFileHandle file)
    {
        // On Unix the runtime ignores a failed fsync, and the kernel reports a write error only once: ask first.
        if (!OperatingSystem.IsWindows() && Fsync(file) != 0)
        {
            throw Error("fsync");
        }

#pragma warning disable RS0030 // Only this call flushes the device's cache on macOS and Windows.
        RandomAccess.FlushToDisk(file);
#pragma warning restore RS0030
    }

    [SupportedOSPlatform("windows")]
    private static void SyncWindowsDirectory(string path)
    {
        using SafeFileHandle directory = CreateFile(path, ReadWrite, ShareAll, 0, OpenExisting, Directories, 0);
        if ((directory.IsInvalid || !FlushFileBuffers(directory))
            && Marshal.GetLastPInvokeError() is not (InvalidFunction or AccessDenied or NotSupported))
        {
            throw Error(path);
        }

        // Some file systems cannot flush a directory. NTFS and ReFS journal directory changes, and the next flush of a file persists them.
    }

    private static IOException Error(string path)
    {
        Win32Exception cause = new(Marshal.GetLastPInvokeError());
        return new IOException($"{path}: {cause.Message}", cause);
    }

    // Declared without the mode argument, which only O_CREAT needs: macOS on arm64 passes variadic arguments differently.
    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Open(string path, int flags);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static partial int Fsync(SafeFileHandle file);

    [LibraryImport("kernel32", EntryPoint = "CreateFileW", SetLastError = true, StringMarshalling = StringMarshalling.Utf16)]
    private static partial SafeFileHandle CreateFile(string path, uint access, uint share, nint security, uint creation, uint flags,
        nint template);

    [LibraryImport("kernel32", SetLastError = true)]
    [return: MarshalAs(UnmanagedType.Bool)]
    private static partial bool FlushFileBuffers(SafeFileHandle file);
}
