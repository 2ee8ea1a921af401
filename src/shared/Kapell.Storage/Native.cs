using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Storage;

/// <summary>Linux system calls that .NET does not expose. <see cref="PortableFiles"/> has the equivalents for other systems.</summary>
[SupportedOSPlatform("linux")]
internal static partial class Native
{
    public const int LockShared = 1;
    public const int LockExclusive = 2;
    public const int LockNonBlocking = 4;
    private const uint WriteAndWait = 1 | 2 | 4; // SYNC_FILE_RANGE_WAIT_BEFORE, _WRITE, _WAIT_AFTER
    private const int OpenDirectoryFlags = 0x80000; // O_RDONLY, O_CLOEXEC
    private const int EmptyPath = 0x1000; // AT_EMPTY_PATH
    private const int OpenReadWriteCreateFlags = 0x2 | 0x40 | 0x80000; // O_RDWR, O_CREAT, O_CLOEXEC
    private const uint OwnerOnlyMode = 0x180; // 0600
    private const int OpenUnnamedFlags = 0x2 | 0x400000 | 0x80000; // O_RDWR, __O_TMPFILE, O_CLOEXEC
    private const int CurrentDirectory = -100; // AT_FDCWD
    private const int FollowLink = 0x400; // AT_SYMLINK_FOLLOW
    private const uint WantType = 0x1, WantInode = 0x100, WantMount = 0x1000; // STATX_TYPE, STATX_INO, STATX_MNT_ID
    private const int BadDescriptor = 9; // EBADF
    private const int OpenNonBlockingFlags = 0x800 | 0x80000; // O_RDONLY, O_NONBLOCK, O_CLOEXEC
    private const int GetLock = 36, SetLock = 37; // F_OFD_GETLK, F_OFD_SETLK
    private const short ReadLock = 0, WriteLock = 1, NoLock = 2; // F_RDLCK, F_WRLCK, F_UNLCK
    private const int TypeMask = 0xF000, RegularFile = 0x8000;

    [LibraryImport("libc", EntryPoint = "fdatasync", SetLastError = true)]
    public static partial int FdataSync(SafeFileHandle file);

    /// <summary>Writes a range back from the page cache and waits for it; returns zero on success.</summary>
    public static int SyncFileRange(SafeFileHandle file, long offset, long length) => SyncFileRange(file, offset, length, WriteAndWait);

    /// <summary>False if the kernel or a seccomp filter refuses sync_file_range: only the real call rejects a bad descriptor.</summary>
    public static bool HasSyncFileRange { get; } =
        SyncFileRange(new SafeFileHandle(-1, ownsHandle: false), 0, 0) != 0 && Marshal.GetLastPInvokeError() == BadDescriptor;

    /// <summary>Fills the buffer without waiting for the device; false if that is not possible.</summary>
    public static unsafe bool ReadCached(SafeFileHandle file, long offset, Span<byte> buffer)
    {
        const int NoWait = 8; // RWF_NOWAIT
        fixed (byte* start = buffer)
        {
            nint* vector = stackalloc nint[] { (nint)start, buffer.Length };
            return HasReadVector && ReadVector(file, vector, 1, offset, NoWait) == buffer.Length;
        }
    }

    // musl has the function only since 1.2.5.
    private static bool HasReadVector { get; } =
        Environment.Is64BitProcess && NativeLibrary.TryGetExport(NativeLibrary.GetMainProgramHandle(), "preadv2", out _);

    [LibraryImport("libc", EntryPoint = "preadv2")]
    private static unsafe partial nint ReadVector(SafeFileHandle file, nint* vector, int count, long offset, int flags);

    /// <summary>Opens a directory read-only; the handle is invalid on failure.</summary>
    public static SafeFileHandle OpenDirectory(string path) => new(OpenFile(path, OpenDirectoryFlags), ownsHandle: true);

    /// <summary>The device that holds the file; null if it cannot be determined.</summary>
    public static DeviceNumber? DeviceOf(SafeFileHandle file)
    {
        try
        {
            FileStatus status = default;
            return !file.IsInvalid && Statx(file, "", EmptyPath, 0, ref status) == 0
                ? new DeviceNumber(status.DeviceMajor, status.DeviceMinor) : null;
        }
        catch (EntryPointNotFoundException)
        {
            // C libraries from before 2018 have no statx.
            return null;
        }
    }

    /// <summary>The mount, device and inode of an open directory; null on failure.</summary>
    public static FolderIdentity? Identify(SafeFileHandle directory)
    {
        FileStatus status = default;
        if (Statx(directory, "", EmptyPath, WantInode | WantMount, ref status) != 0)
        {
            return null;
        }

        ulong mount = (status.Mask & WantMount) != 0 ? status.Mount : ((ulong)status.DeviceMajor << 32) | status.DeviceMinor;
        return new FolderIdentity(mount, new DeviceNumber(status.DeviceMajor, status.DeviceMinor), status.Inode);
    }

    /// <summary>True if the path leads to a directory, a device, a pipe or a socket.</summary>
    public static bool IsOtherThanFile(string path)
    {
        FileStatus status = default;
        return Statx(CurrentDirectory, path, 0, WantType, ref status) == 0 && (status.Mode & TypeMask) != RegularFile;
    }

    /// <summary>Creates a file without a name (O_TMPFILE); null if that fails, or if there is no /proc for <see cref="Link"/>.</summary>
    public static SafeFileHandle? OpenUnnamed(string directory) =>
        Directory.Exists("/proc/self/fd") && OpenFile(directory, OpenUnnamedFlags | FolderCalls.FolderOnly, OwnerOnlyMode) is >= 0 and var d
            ? new SafeFileHandle(d, ownsHandle: true) : null;

    /// <summary>Gives a file from <see cref="OpenUnnamed"/> a name; returns zero on success.</summary>
    public static int Link(SafeFileHandle file, string path) =>
        LinkAt(CurrentDirectory, $"/proc/self/fd/{file.DangerousGetHandle()}", CurrentDirectory, path, FollowLink);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    public static partial int Fsync(SafeFileHandle file);

    /// <summary>Takes an open file description lock, which unlike flock disturbs no .NET reader; false on failure.</summary>
    public static bool TryLockDescription(SafeFileHandle file)
    {
        RangeLock whole = new() { Type = ReadLock };
        return Fcntl(file, SetLock, ref whole) == 0;
    }

    /// <summary>True if the file can be opened, and no process has a lock of <see cref="TryLockDescription"/> on it.</summary>
    public static bool IsUnlocked(string path)
    {
        using SafeFileHandle file = new(OpenFile(path, OpenNonBlockingFlags), ownsHandle: true);
        RangeLock whole = new() { Type = WriteLock };
        return !file.IsInvalid && Fcntl(file, GetLock, ref whole) == 0 && whole.Type == NoLock;
    }

    [LibraryImport("libc", EntryPoint = "fcntl")]
    private static partial int Fcntl(SafeFileHandle file, int command, ref RangeLock range);

    [LibraryImport("libc", EntryPoint = "flock", SetLastError = true)]
    public static partial int Flock(SafeFileHandle file, int operation);

    [LibraryImport("libc", EntryPoint = "statx", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Statx(SafeFileHandle directory, string path, int flags, uint mask, ref FileStatus status);

    [LibraryImport("libc", EntryPoint = "statx", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Statx(int directory, string path, int flags, uint mask, ref FileStatus status);

    [LibraryImport("libc", EntryPoint = "linkat", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int LinkAt(int fromDirectory, string from, int toDirectory, string to, int flags);

    [LibraryImport("libc", EntryPoint = "sync_file_range", SetLastError = true)]
    private static partial int SyncFileRange(SafeFileHandle file, long offset, long length, uint flags);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    private static partial int Fsync(int descriptor);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int OpenFile(string path, int flags);

    [LibraryImport("libc", EntryPoint = "close", SetLastError = true)]
    private static partial int Close(int descriptor);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    private static partial int OpenFile(string path, int flags, uint mode);

    /// <summary>Opens or creates a file without the lock that the runtime would put on it.</summary>
    public static SafeFileHandle OpenUnlocked(string path, out int error)
    {
        int descriptor = OpenFile(path, OpenReadWriteCreateFlags, OwnerOnlyMode);
        error = descriptor < 0 ? Marshal.GetLastPInvokeError() : 0;
        return new SafeFileHandle(descriptor, ownsHandle: true);
    }

    /// <summary>Calls fsync on a directory; returns zero or the errno.</summary>
    public static int SyncDirectory(string path)
    {
        int descriptor = OpenFile(path, OpenDirectoryFlags);
        if (descriptor < 0)
        {
            return Marshal.GetLastPInvokeError();
        }

        int error = Fsync(descriptor) == 0 ? 0 : Marshal.GetLastPInvokeError();
        return Close(descriptor) == 0 ? error : error == 0 ? Marshal.GetLastPInvokeError() : error;
    }

    // struct flock. With zeros in its other fields it covers the whole file.
    [StructLayout(LayoutKind.Sequential, Size = 32)]
    private struct RangeLock
    {
        public short Type;
    }

    // The fields of struct statx that are needed.
    [StructLayout(LayoutKind.Explicit, Size = 256)]
    private struct FileStatus
    {
        [FieldOffset(0)]
        public uint Mask;

        [FieldOffset(28)]
        public ushort Mode;

        [FieldOffset(32)]
        public ulong Inode;

        [FieldOffset(136)]
        public uint DeviceMajor;

        [FieldOffset(140)]
        public uint DeviceMinor;

        [FieldOffset(144)]
        public ulong Mount;
    }
}
