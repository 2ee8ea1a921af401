using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Text;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Storage;

/// <summary>System calls relative to an open directory. Names are NUL-terminated bytes, because a name need not be UTF-8.</summary>
[SupportedOSPlatform("linux")]
internal static partial class FolderCalls
{
    private const int CurrentFolder = -100; // AT_FDCWD
    private const int CloseOnExec = 0x80000;
    private const int PathOnly = 0x200000;
    private const int RemoveFolder = 0x200; // AT_REMOVEDIR
    private const int NameOffset = 19; // of d_name in struct dirent64
    private static readonly int NoFollow = RuntimeInformation.ProcessArchitecture == Architecture.Arm64 ? 0x8000 : 0x20000;

    /// <summary>O_DIRECTORY.</summary>
    public static int FolderOnly { get; } = RuntimeInformation.ProcessArchitecture == Architecture.Arm64 ? 0x4000 : 0x10000;

    /// <summary>Opens a directory with O_PATH, following links; the handle is invalid on failure.</summary>
    public static SafeFileHandle Open(string path) =>
        Own(OpenAt(CurrentFolder, Encoding.UTF8.GetBytes(path + "\0"), PathOnly | FolderOnly | CloseOnExec));

    /// <summary>Opens a subdirectory with O_PATH; the handle is invalid on failure, and if the name is a symlink.</summary>
    public static SafeFileHandle Open(SafeFileHandle parent, ReadOnlySpan<byte> name) =>
        Own(OpenAt(parent, name, PathOnly | FolderOnly | NoFollow | CloseOnExec));

    /// <summary>Deletes a name; returns zero or the errno.</summary>
    public static int Unlink(SafeFileHandle parent, byte[] name, bool isFolder) =>
        UnlinkAt(parent, name, isFolder ? RemoveFolder : 0) == 0 ? 0 : Marshal.GetLastPInvokeError();

    public static FolderIdentity Identify(SafeFileHandle folder) => Native.Identify(folder) ?? throw Error("identify");

    /// <summary>The first names in a directory, without <c>.</c> and <c>..</c>.</summary>
    public static unsafe Stack<byte[]> List(SafeFileHandle folder, int countMax)
    {
        int descriptor = OpenAt(folder, ".\0"u8, FolderOnly | CloseOnExec);
        nint stream = descriptor < 0 ? 0 : OpenStream(descriptor);
        if (stream == 0)
        {
            throw Error("read");
        }

        Stack<byte[]> names = [];
        while (names.Count < countMax && ReadStream(stream) is var entry and not 0)
        {
            ReadOnlySpan<byte> name = MemoryMarshal.CreateReadOnlySpanFromNullTerminated((byte*)entry + NameOffset);
            if (!name.SequenceEqual("."u8) && !name.SequenceEqual(".."u8))
            {
                names.Push([.. name, 0]);
            }
        }

        _ = CloseStream(stream);
        return names;
    }

    private static SafeFileHandle Own(int descriptor) => new(descriptor, ownsHandle: true);

    private static IOException Error(string verb) => new($"cannot {verb} a directory: {Marshal.GetLastPInvokeErrorMessage()}");

    [LibraryImport("libc", EntryPoint = "openat", SetLastError = true)]
    private static partial int OpenAt(int folder, ReadOnlySpan<byte> name, int flags);

    [LibraryImport("libc", EntryPoint = "openat", SetLastError = true)]
    private static partial int OpenAt(SafeFileHandle folder, ReadOnlySpan<byte> name, int flags);

    [LibraryImport("libc", EntryPoint = "unlinkat", SetLastError = true)]
    private static partial int UnlinkAt(SafeFileHandle folder, byte[] name, int flags);

    [LibraryImport("libc", EntryPoint = "fdopendir", SetLastError = true)]
    private static partial nint OpenStream(int folder);

    [LibraryImport("libc", EntryPoint = "readdir")]
    private static partial nint ReadStream(nint stream);

    [LibraryImport("libc", EntryPoint = "closedir")]
    private static partial int CloseStream(nint stream);
}

/// <summary>Identifies an open directory. Kernels before 5.8 report no mount ID; the device number stands in for it there.</summary>
internal readonly record struct FolderIdentity(ulong Mount, DeviceNumber Device, ulong Inode);
