using System.Runtime.InteropServices;
using System.Runtime.Versioning;

namespace Kapell.Kubelet;

/// <summary>The few system calls that .NET has no API for.</summary>
[SupportedOSPlatform("linux")]
internal static partial class Native
{
    /// <summary>Calls rmdir(2), for cgroups: .NET's recursive delete would try to unlink the kernel's control files.</summary>
    public static bool RemoveFolder(string path) => RmDir(path) == 0;

    /// <summary>The type bits of a file's mode (S_IFMT), following symlinks; 0 if the file does not exist.</summary>
    public static int FileType(string path)
    {
        const int TypeMask = 0xF000;
        const int ModeOffset = 28; // struct statx: the same on every architecture
        byte[] buffer = new byte[256];
        return Statx(-100, path, 0, 2, buffer) == 0 ? BitConverter.ToUInt16(buffer, ModeOffset) & TypeMask : 0;
    }

    public static bool IsSocket(string path) => FileType(path) == 0xC000;

    /// <summary>
    /// Calls statvfs(3) for a folder's file system; null if that fails. The free counts are those of an unprivileged user.
    /// </summary>
    public static (ulong BytesFree, ulong Bytes, ulong FilesFree, ulong Files, ulong BytesUsed)? Room(string folder)
    {
        ulong[] buffer = new ulong[32]; // struct statvfs of 64-bit systems: bsize, frsize, blocks, bfree, bavail, files, ffree, favail, ...
        return StatVfs(folder, buffer) == 0
            ? (buffer[4] * buffer[1], buffer[2] * buffer[1], buffer[7], buffer[5], (buffer[2] - buffer[3]) * buffer[1]) : null;
    }

    [LibraryImport("libc", EntryPoint = "statvfs", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int StatVfs(string path, ulong[] buffer);

    [LibraryImport("libc", EntryPoint = "rmdir", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int RmDir(string path);

    [LibraryImport("libc", EntryPoint = "statx", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Statx(int folder, string path, int flags, uint mask, byte[] buffer);
}
