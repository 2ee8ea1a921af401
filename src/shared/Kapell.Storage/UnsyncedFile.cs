using System.Text;
using Kapell.Base;

namespace Kapell.Storage;

#pragma warning disable RS0030 // This class wraps the banned calls.

/// <summary>
/// Writes files without fsync: those of /proc, /sys and cgroups, logs, and files that are made anew at each start. After a power loss such
/// a file may be old, empty or missing; <see cref="DurableFile"/> writes the others. A mode applies only to a new file and is reduced by
/// the umask.
/// </summary>
public static class UnsyncedFile
{
    private const UnixFileMode Anybody = DurableFile.Public | UnixFileMode.GroupWrite | UnixFileMode.OtherWrite;

    /// <summary>Writes a file in place with one write call, as the kernel's files and bind-mounted files need it.</summary>
    public static void Write(string path, ReadOnlySpan<byte> content, UnixFileMode mode = Anybody)
    {
        using FileStream file = Open(path, FileMode.Create, FileAccess.Write, mode);
        file.Write(content);
    }

    /// <summary>Writes text in UTF-8 as <see cref="Write"/> does.</summary>
    public static void WriteText(string path, string text, UnixFileMode mode = Anybody) => Write(path, Encoding.UTF8.GetBytes(text), mode);

    /// <summary>Replaces a file atomically, so that a concurrent reader never sees a part. The mode is exact.</summary>
    public static void Replace(string path, ReadOnlySpan<byte> content, UnixFileMode mode = DurableFile.Private)
    {
        using FileDraft draft = new(path, mode);
        draft.Stream.Write(content);
        draft.CommitUnsynced();
    }

    /// <summary>Creates or truncates a file, and opens it for unbuffered writing.</summary>
    public static FileStream Create(string path, UnixFileMode mode = Anybody) => Open(path, FileMode.Create, FileAccess.Write, mode);

    /// <summary>Opens or creates a file for unbuffered appending. Others may read, rename and delete it meanwhile.</summary>
    public static FileStream Append(string path, UnixFileMode mode = Anybody) => Open(path, FileMode.Append, FileAccess.Write, mode);

    /// <summary>Copies a file with its mode, over any file of the new name.</summary>
    public static void Copy(string from, string to) => File.Copy(from, to, overwrite: true);

    /// <summary>Renames a file over any file of the new name, or a directory to a name that is free.</summary>
    public static void Rename(string from, string to)
    {
        if (Directory.Exists(from))
        {
            Directory.Move(from, to);
        }
        else
        {
            File.Move(from, to, overwrite: true);
        }
    }

    internal static FileStream CreateNew(string path) => Open(path, FileMode.CreateNew, FileAccess.ReadWrite, DurableFile.Private);

    private static FileStream Open(string path, FileMode how, FileAccess access, UnixFileMode mode) => new(path, OwnerOnly.Create(
        new FileStreamOptions { Mode = how, Access = access, Share = FileShare.ReadWrite | FileShare.Delete, BufferSize = 0 }, mode));
}
