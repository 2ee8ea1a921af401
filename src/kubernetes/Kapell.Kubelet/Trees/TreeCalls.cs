using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Kubelet.Files;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Trees;

/// <summary>The system calls that only the copy of a tree needs. Each returns a negative number on failure.</summary>
[SupportedOSPlatform("linux")]
internal static partial class TreeCalls
{
    public const int NoMoreData = 6; // ENXIO
    public const int LinkCountFull = 31; // EMLINK
    public const int NoAttribute = 61; // ENODATA
    public const int Unsupported = 95; // EOPNOTSUPP
    public const int SeekData = 3, SeekHole = 4;
    public const int NoFollow = 0x100; // AT_SYMLINK_NOFOLLOW
    public const uint BeginWriteBack = 2; // SYNC_FILE_RANGE_WRITE

    [LibraryImport("libc", EntryPoint = "lseek", SetLastError = true)]
    public static partial long Seek(SafeFileHandle file, long offset, int whence);

    [LibraryImport("libc", EntryPoint = "pread", SetLastError = true)]
    public static partial nint Read(SafeFileHandle file, byte[] buffer, nint count, long offset);

    [LibraryImport("libc", EntryPoint = "pwrite", SetLastError = true)]
    public static partial nint Write(SafeFileHandle file, ReadOnlySpan<byte> data, nint count, long offset);

    [LibraryImport("libc", EntryPoint = "ftruncate", SetLastError = true)]
    public static partial int SetLength(SafeFileHandle file, long length);

    [LibraryImport("libc", EntryPoint = "listxattr", SetLastError = true)]
    public static partial nint ListAttributes(byte[] path, byte[] names, nint size);

    [LibraryImport("libc", EntryPoint = "getxattr", SetLastError = true)]
    public static partial nint GetAttribute(byte[] path, byte[] name, byte[] value, nint size);

    [LibraryImport("libc", EntryPoint = "lsetxattr", SetLastError = true)]
    public static partial int SetAttribute(byte[] path, byte[] name, byte[] value, nint size, int flags);

    [LibraryImport("libc", EntryPoint = "linkat", SetLastError = true)]
    public static partial int MakeHardLink(SafeFileHandle from, byte[] name, SafeFileHandle to, byte[] newName, int flags);

    /// <remarks>glibc exports no mknodat before 2.33.</remarks>
    public static long MakeNode(SafeFileHandle folder, byte[] name, int mode, long device) =>
        Call(RuntimeInformation.ProcessArchitecture == Architecture.Arm64 ? 33 : 259, folder, name, mode, device);

    [LibraryImport("libc", EntryPoint = "fchownat", SetLastError = true)]
    public static partial int SetOwner(SafeFileHandle folder, byte[] name, uint user, uint group, int flags);

    [LibraryImport("libc", EntryPoint = "fchmodat", SetLastError = true)]
    public static partial int SetMode(SafeFileHandle folder, byte[] name, int mode, int flags);

    [LibraryImport("libc", EntryPoint = "utimensat", SetLastError = true)]
    public static partial int SetTimes(SafeFileHandle folder, byte[] name, ReadOnlySpan<long> times, int flags);

    [LibraryImport("libc", EntryPoint = "syncfs", SetLastError = true)]
    public static partial int SyncFileSystem(SafeFileHandle file);

    /// <summary>With <see cref="BeginWriteBack"/> and the length 0, begins to write a file's dirty pages, and does not wait.</summary>
    [LibraryImport("libc", EntryPoint = "sync_file_range", SetLastError = true)]
    public static partial int SyncRange(SafeFileHandle file, long offset, long length, uint flags);

    /// <summary>Makes a whole file's blocks also those of another file, from an offset on.</summary>
    public static int Clone(SafeFileHandle source, SafeFileHandle target, long offset)
    {
        const nuint CloneRange = 0x4020940D; // FICLONERANGE
        int result = Control(target, CloneRange, [source.DangerousGetHandle(), 0, 0, offset]);
        GC.KeepAlive(source);
        return result;
    }

    /// <summary>Counts the pieces in which a file lies on its disk.</summary>
    public static long CountExtents(SafeFileHandle file)
    {
        const nuint MapExtents = 0xC020660B; // FS_IOC_FIEMAP
        Span<long> map = [0, long.MaxValue, 0, 0]; // start, length, flags and mapped extents, room for extents
        return Control(file, MapExtents, map) < 0 ? -1 : (long)((ulong)map[2] >> 32);
    }

    /// <summary>The clock that dates files, in nanoseconds since 1970. A <see cref="TimeProvider"/> may differ from it.</summary>
    public static long Now()
    {
        Span<long> time = stackalloc long[2];
        _ = ReadClock(clock: 0, time); // CLOCK_REALTIME cannot fail.
        return (time[0] * FileTime.NanosecondsPerSecond) + time[1];
    }

    [LibraryImport("libc", EntryPoint = "ioctl", SetLastError = true)]
    private static partial int Control(SafeFileHandle file, nuint request, Span<long> argument);

    [LibraryImport("libc", EntryPoint = "clock_gettime")]
    private static partial int ReadClock(int clock, Span<long> time);

    [LibraryImport("libc", EntryPoint = "syscall", SetLastError = true)]
    private static partial long Call(long number, SafeFileHandle folder, byte[] name, long mode, long device);
}
