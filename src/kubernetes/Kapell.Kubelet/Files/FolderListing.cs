using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Files;

/// <summary>Reads the names of a directory one at a time.</summary>
[SupportedOSPlatform("linux")]
internal static partial class FolderListing
{
    private const int NameOffset = 19; // of d_name in struct dirent64 (64-bit glibc and musl)

    /// <summary>The NUL-terminated names, without <c>.</c> and <c>..</c>. The enumerator holds a descriptor until its end.</summary>
    /// <param name="folder">Must stay open until the first name is read.</param>
    public static IEnumerable<byte[]> Of(SafeFileHandle folder)
    {
        using SafeFileHandle copy = FileCalls.OpenFolder(folder, FileCalls.Name(".")); // A new descriptor has its own read position.
        nint stream = copy.IsInvalid ? 0 : OpenStream(copy);
        if (stream == 0)
        {
            throw FileCalls.Error("reading a folder");
        }

        copy.SetHandleAsInvalid(); // The stream owns the descriptor.
        try
        {
            while (ReadStream(stream) is var entry and not 0)
            {
                int length = 0;
                while (Marshal.ReadByte(entry, NameOffset + length) != 0)
                {
                    length++;
                }

                byte[] name = new byte[length + 1];
                Marshal.Copy(entry + NameOffset, name, 0, length);
                if (name is not ([(byte)'.', 0] or [(byte)'.', (byte)'.', 0]))
                {
                    yield return name;
                }
            }

            if (Marshal.GetLastPInvokeError() is not (0 or FileCalls.NotThere))
            {
                throw FileCalls.Error("reading a folder");
            }
        }
        finally
        {
            _ = CloseStream(stream);
        }
    }

    [LibraryImport("libc", EntryPoint = "fdopendir", SetLastError = true)]
    private static partial nint OpenStream(SafeFileHandle folder);

    [LibraryImport("libc", EntryPoint = "readdir", SetLastError = true)]
    private static partial nint ReadStream(nint stream);

    [LibraryImport("libc", EntryPoint = "closedir")]
    private static partial int CloseStream(nint stream);
}
