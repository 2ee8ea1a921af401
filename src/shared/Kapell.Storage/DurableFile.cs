using System.Runtime.InteropServices;
using System.Text;
using Kapell.Base;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Storage;

/// <summary>
/// Writes files that must survive a power loss: a temporary file, fsync, rename, and fsync of the directory. A reader sees the old content
/// or the new, never a part. Each failure throws an <see cref="IOException"/>, also one of fsync, which <c>FileStream.Flush(true)</c>
/// ignores. <see cref="UnsyncedFile"/> writes all other files.
/// </summary>
public static class DurableFile
{
    /// <summary>Mode 0600, the default.</summary>
    public const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    /// <summary>Mode 0644.</summary>
    public const UnixFileMode Public = Private | UnixFileMode.GroupRead | UnixFileMode.OtherRead;

    /// <summary>Mode 0755.</summary>
    public const UnixFileMode Program = Public | UnixFileMode.UserExecute | UnixFileMode.GroupExecute | UnixFileMode.OtherExecute;

    private const int Unsupported = 22; // EINVAL

    /// <summary>Creates or replaces a file. Its directory must exist.</summary>
    public static void Write(string path, ReadOnlySpan<byte> content, UnixFileMode mode = Private)
    {
        using FileDraft draft = new(path, mode);
        draft.Stream.Write(content);
        draft.Commit();
    }

    /// <summary>Creates or replaces a file with text in UTF-8.</summary>
    public static void WriteText(string path, string text, UnixFileMode mode = Private) => Write(path, Encoding.UTF8.GetBytes(text), mode);

    /// <summary>Creates or replaces a file with the content and the mode of another.</summary>
    public static void Copy(string from, string to)
    {
        using FileStream source = File.OpenRead(from);
        using FileDraft draft = new(to, OperatingSystem.IsWindows() ? Private : File.GetUnixFileMode(source.SafeFileHandle));
        source.CopyTo(draft.Stream);
        draft.Commit();
    }

    /// <summary>Renames a file or a directory as <see cref="UnsyncedFile.Rename"/> does, and syncs the directories of both names.</summary>
    public static void Rename(string from, string to)
    {
        UnsyncedFile.Rename(from, to);
        SyncName(to);
        if (ParentOf(from) != ParentOf(to))
        {
            SyncName(from);
        }
    }

    /// <summary>Makes the creation or the deletion of a file, link or directory durable, by syncing the directory that holds it.</summary>
    public static void SyncName(string path)
    {
        string directory = ParentOf(path);
        if (!Platform.IsLinux)
        {
            PortableFiles.SyncDirectory(directory);
        }
        else if (Native.SyncDirectory(directory) is var error and not (0 or Unsupported)) // SMB shares cannot sync a directory.
        {
            throw Failure(directory, "fsync", error);
        }
    }

    /// <summary>
    /// Syncs a file that grows by appending (<see cref="UnsyncedFile.Append"/>). A new file also needs <see cref="SyncName"/>, once.
    /// </summary>
    public static void Sync(FileStream file)
    {
        file.Flush();
        Sync(file.SafeFileHandle, file.Name);
    }

    internal static void Sync(SafeFileHandle file, string path)
    {
        if (!Platform.IsLinux)
        {
            PortableFiles.Sync(file);
        }
        else if (Native.Fsync(file) != 0)
        {
            throw Failure(path, "fsync", Marshal.GetLastPInvokeError());
        }
    }

    internal static IOException Failure(string path, string call, int error) =>
        new($"{call} of {path} failed: {Marshal.GetPInvokeErrorMessage(error)}; check the device (dmesg) and its free space", error);

    internal static string ParentOf(string path) =>
        Path.GetDirectoryName(Path.TrimEndingDirectorySeparator(Path.GetFullPath(path)))
        ?? throw new IOException($"{path} is the root of the file system");
}
