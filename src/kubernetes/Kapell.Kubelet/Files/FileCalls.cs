using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Files;

/// <summary>
/// File system calls (openat and its relatives) that work relative to a directory handle and never follow symlinks. Names are
/// NUL-terminated byte arrays, because a container may use any bytes in a file name.
/// </summary>
[SupportedOSPlatform("linux")]
internal static partial class FileCalls
{
    public const int NotThere = 2; // ENOENT
    public const int Exists = 17; // EEXIST
    public const int NoFolder = 20; // ENOTDIR
    public const int TooManyLinks = 40; // ELOOP: the last path component is a symlink

    private const int CloseOnExec = 0x80000;
    private const int NonBlocking = 0x800;
    private const int PathOnly = 0x200000;
    private const int CreateNew = 0x40 | 0x80; // O_CREAT | O_EXCL
    private const int WriteOnly = 1;
    private const int EmptyPath = 0x1000;
    private static readonly bool Arm = RuntimeInformation.ProcessArchitecture == Architecture.Arm64;
    private static readonly int FolderOnly = Arm ? 0x4000 : 0x10000;
    private static readonly int NoFollow = Arm ? 0x8000 : 0x20000;

    public static byte[] Name(string name) => Encoding.UTF8.GetBytes(name + "\0");

    /// <param name="path">A path that only the kubelet can change.</param>
    public static SafeFileHandle OpenFolder(string path) => Open(Name(path), FolderOnly | CloseOnExec, 0);

    /// <summary>Opens a subdirectory. The handle is invalid if the name is a symlink or not a directory.</summary>
    public static SafeFileHandle OpenFolder(SafeFileHandle parent, byte[] name) =>
        OpenAt(parent, name, FolderOnly | NoFollow | CloseOnExec, 0);

    /// <summary>Reopens a handle from <see cref="OpenName"/> for reading: the same inode, even if the name was replaced since.</summary>
    public static SafeFileHandle OpenAgain(SafeFileHandle name) => Open(Name(PathOf(name)), NonBlocking | CloseOnExec, 0);

    /// <summary>The /proc/self/fd path of an open file, which stays valid when the file is moved.</summary>
    public static string PathOf(SafeFileHandle open) => "/proc/self/fd/" + open.DangerousGetHandle();

    /// <summary>Opens an entry with O_PATH, only to refer to it or stat it. A symlink is opened itself, not followed.</summary>
    public static SafeFileHandle OpenName(SafeFileHandle parent, byte[] name) => OpenAt(parent, name, PathOnly | NoFollow | CloseOnExec, 0);

    /// <summary>The same, but follows a link, such as a descriptor's in /proc.</summary>
    public static SafeFileHandle OpenTarget(SafeFileHandle parent, byte[] name) => OpenAt(parent, name, PathOnly | CloseOnExec, 0);

    public static SafeFileHandle CreateFile(SafeFileHandle parent, byte[] name) =>
        OpenAt(parent, name, WriteOnly | CreateNew | NoFollow | CloseOnExec, 0x180); // 0600

    public static bool MakeFolder(SafeFileHandle parent, byte[] name) => MakeFolderAt(parent, name, 0x1C0) == 0; // 0700

    public static bool Rename(SafeFileHandle from, byte[] name, SafeFileHandle to, byte[] newName) =>
        RenameAt(from, name, to, newName) == 0;

    public static bool MakeLink(string target, SafeFileHandle parent, byte[] name) => MakeLink(Name(target), parent, name);

    public static bool MakeLink(byte[] target, SafeFileHandle parent, byte[] name) => LinkAt(target, parent, name) == 0;

    /// <summary>Returns the NUL-terminated target of a symlink from <see cref="OpenName"/>.</summary>
    public static byte[] TargetOf(SafeFileHandle link)
    {
        byte[] target = new byte[4097];
        int length = (int)ReadLinkAt(link, [0], target, target.Length - 1);
        if (length < 0)
        {
            throw Error("reading a link");
        }

        return target[..(length + 1)];
    }

    /// <summary>Returns a symlink's target, or null if the name is missing or not a symlink.</summary>
    public static string? ReadLink(SafeFileHandle parent, byte[] name)
    {
        byte[] target = new byte[4096];
        nint length = ReadLinkAt(parent, name, target, target.Length);
        return length < 0 ? null : Encoding.UTF8.GetString(target, 0, (int)length);
    }

    /// <summary>Returns a file's mode with the type bits, and its group; zeros if statx fails.</summary>
    public static (int Mode, int Group) Look(SafeFileHandle file)
    {
        byte[] buffer = new byte[256]; // struct statx, same on all architectures: group at offset 24, mode at 28
        return Statx(file, [0], EmptyPath, 0x12, buffer) == 0
            ? (BitConverter.ToUInt16(buffer, 28), BitConverter.ToInt32(buffer, 24))
            : (0, 0);
    }

    /// <summary>Returns the bytes that a file occupies, and its inode if it has several names; zeros if statx fails.</summary>
    public static (long Bytes, (long Device, long Inode)? Shared) SpaceOf(SafeFileHandle file)
    {
        const uint TypeLinksInodeBlocks = 0x505;
        byte[] statx = new byte[256]; // struct statx: links at offset 16, mode at 28, inode at 32, blocks at 48, device at 136
        if (Statx(file, [0], EmptyPath, TypeLinksInodeBlocks, statx) != 0)
        {
            return (0, null);
        }

        bool isShared = BitConverter.ToUInt32(statx, 16) > 1 && (FileType)(BitConverter.ToUInt16(statx, 28) & 0xF000) != FileType.Folder;
        (long, long) identity = (BitConverter.ToInt64(statx, 136), BitConverter.ToInt64(statx, 32));
        return (BitConverter.ToInt64(statx, 48) * 512, isShared ? identity : null);
    }

    public static FileStatus StatusOf(SafeFileHandle file)
    {
        const uint Basics = 0x7FF, BirthTime = 0x800, MountId = 0x1000;
        byte[] statx = new byte[256];
        if (Statx(file, [0], EmptyPath, Basics | BirthTime | MountId, statx) != 0)
        {
            throw Error("reading a file's status");
        }

        uint Word(int offset) => BitConverter.ToUInt32(statx, offset);
        long Long(int offset) => BitConverter.ToInt64(statx, offset);
        FileTime Time(int offset) => new(Long(offset), (int)Word(offset + 8));
        uint Device(int offset) => (Word(offset) << 8) | (Word(offset + 4) & 0xFF) | (Word(offset + 4) >> 8 << 20); // as mknod takes it
        (uint known, int mode) = (Word(0), BitConverter.ToUInt16(statx, 28));
        FileMetadata metadata = new(
            (FileType)(mode & 0xF000), mode & 0xFFF, User: Word(20), Group: Word(24), Accessed: Time(64), Modified: Time(112), Device(128));
        FileIdentity identity = new(Inode: (ulong)Long(32), Device(136), Birth: (known & BirthTime) == 0 ? 0 : Time(80).GetHashCode());
        return new(metadata, identity, Length: Long(40), Links: (int)Word(16), Mount: (known & MountId) == 0 ? 0 : (ulong)Long(144),
            Changed: (Long(96) * FileTime.NanosecondsPerSecond) + Word(104));
    }

    /// <summary>The id of the user who owns the file.</summary>
    public static int UserOf(SafeFileHandle file)
    {
        byte[] buffer = new byte[256]; // struct statx: user ID at offset 20
        return Statx(file, [0], EmptyPath, 0x8, buffer) == 0 ? BitConverter.ToInt32(buffer, 20) : throw Error("reading a file's owner");
    }

    /// <summary>The NUL-terminated names in a directory, without <c>.</c> and <c>..</c>.</summary>
    public static List<byte[]> List(SafeFileHandle folder) => [.. FolderListing.Of(folder)];

    /// <param name="file">Any open handle, including an O_PATH one from <see cref="OpenName"/>.</param>
    /// <param name="user">The new owner; -1 keeps the current one.</param>
    /// <param name="group">The new group; -1 keeps the current one.</param>
    public static void ChangeOwner(SafeFileHandle file, int user, int group)
    {
        if (ChangeOwnerAt(file, [0], user, group, EmptyPath) != 0)
        {
            throw Error("changing the owner of a file");
        }
    }

    /// <summary>Creates an exception from the errno of the last system call.</summary>
    public static IOException Error(string what) => new($"{what}: {Marshal.GetLastPInvokeErrorMessage()}");

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true)]
    private static partial SafeFileHandle Open(byte[] path, int flags, int mode);

    [LibraryImport("libc", EntryPoint = "openat", SetLastError = true)]
    private static partial SafeFileHandle OpenAt(SafeFileHandle folder, byte[] name, int flags, int mode);

    [LibraryImport("libc", EntryPoint = "mkdirat", SetLastError = true)]
    private static partial int MakeFolderAt(SafeFileHandle folder, byte[] name, int mode);

    [LibraryImport("libc", EntryPoint = "renameat", SetLastError = true)]
    private static partial int RenameAt(SafeFileHandle from, byte[] name, SafeFileHandle to, byte[] newName);

    [LibraryImport("libc", EntryPoint = "symlinkat", SetLastError = true)]
    private static partial int LinkAt(byte[] target, SafeFileHandle folder, byte[] name);

    [LibraryImport("libc", EntryPoint = "readlinkat", SetLastError = true)]
    private static partial nint ReadLinkAt(SafeFileHandle folder, byte[] name, byte[] target, nint size);

    [LibraryImport("libc", EntryPoint = "statx", SetLastError = true)]
    private static partial int Statx(SafeFileHandle folder, byte[] name, int flags, uint mask, byte[] buffer);

    [LibraryImport("libc", EntryPoint = "fchownat", SetLastError = true)]
    private static partial int ChangeOwnerAt(SafeFileHandle folder, byte[] name, int user, int group, int flags);
}
