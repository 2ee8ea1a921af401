using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Text;
using Kapell.Storage;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Files;

/// <summary>
/// An open handle to a directory that a container may modify concurrently. Entries are resolved relative to the handle, one path component
/// at a time, so a planted symlink cannot redirect a read, write or delete outside the directory.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class OpenFolder : IDisposable
{
    private const int TypeMask = 0xF000;
    private const int RegularFile = 0x8000;
    private const int SymbolicLink = 0xA000;

    /// <summary>The maximum recursion depth; each level holds a file descriptor.</summary>
    private const int DepthMax = 64;

    /// <summary>The maximum depth for <see cref="Walk(Action{SafeFileHandle, string, bool})"/>, which may not skip any entry.</summary>
    private const int WalkDepthMax = 1024;

    private OpenFolder(SafeFileHandle handle) => Handle = handle;

    public SafeFileHandle Handle { get; }

    /// <param name="path">A path that only the kubelet can change.</param>
    public static OpenFolder Open(string path)
    {
        SafeFileHandle handle = FileCalls.OpenFolder(path);
        return handle.IsInvalid ? throw FileCalls.Error("opening " + path) : new OpenFolder(handle);
    }

    /// <summary>Opens a subdirectory; null if the name is missing or not a directory.</summary>
    public OpenFolder? Find(string name)
    {
        SafeFileHandle handle = FileCalls.OpenFolder(Handle, FileCalls.Name(name));
        return !handle.IsInvalid ? new OpenFolder(handle)
            : Marshal.GetLastPInvokeError() is FileCalls.NotThere or FileCalls.NoFolder or FileCalls.TooManyLinks ? null
            : throw FileCalls.Error("opening folder " + name);
    }

    public OpenFolder Make(string name, UnixFileMode mode)
    {
        if (!FileCalls.MakeFolder(Handle, FileCalls.Name(name)))
        {
            throw FileCalls.Error("making folder " + name);
        }

        OpenFolder made = Find(name) ?? throw new IOException($"folder {name} was replaced while it was being created");
        File.SetUnixFileMode(made.Handle, mode);
        return made;
    }

    public bool Has(string name)
    {
        using SafeFileHandle entry = FileCalls.OpenName(Handle, FileCalls.Name(name));
        return !entry.IsInvalid;
    }

    public IReadOnlyList<string> Names() => [.. FileCalls.List(Handle).Select(n => Encoding.UTF8.GetString(n, 0, n.Length - 1))];

    /// <summary>Reads a regular file; null if it is missing, has another type, or exceeds the size limit.</summary>
    public byte[]? Read(string name, int bytesMax)
    {
        // Check the type through O_PATH first: opening a FIFO can block forever, and opening a device can have side effects.
        using SafeFileHandle found = FileCalls.OpenName(Handle, FileCalls.Name(name));
        if (found.IsInvalid || (FileCalls.Look(found).Mode & TypeMask) != RegularFile)
        {
            return null;
        }

        using SafeFileHandle file = FileCalls.OpenAgain(found);
        if (file.IsInvalid || RandomAccess.GetLength(file) > bytesMax)
        {
            return null;
        }

        byte[] data = new byte[RandomAccess.GetLength(file)];
        int read = 0;
        while (read < data.Length && RandomAccess.Read(file, data.AsSpan(read), read) is var more and > 0)
        {
            read += more;
        }

        return read == data.Length ? data : data[..read];
    }

    /// <summary>Creates and writes a file; fails if the name exists.</summary>
    public void Write(string name, ReadOnlySpan<byte> data, UnixFileMode mode, Action<SafeFileHandle>? own = null)
    {
        using SafeFileHandle file = FileCalls.CreateFile(Handle, FileCalls.Name(name));
        if (file.IsInvalid)
        {
            throw FileCalls.Error("writing file " + name);
        }

        RandomAccess.Write(file, data, 0);
        own?.Invoke(file); // Set the owner first: chown clears the setuid and setgid bits.
        File.SetUnixFileMode(file, mode);
    }

    public string? LinkTarget(string name) => FileCalls.ReadLink(Handle, FileCalls.Name(name));

    public void Link(string name, string target)
    {
        if (!FileCalls.MakeLink(target, Handle, FileCalls.Name(name)))
        {
            throw FileCalls.Error("making link " + name);
        }
    }

    /// <summary>Renames an entry, atomically replacing any entry of the new name.</summary>
    public void Rename(string from, string to)
    {
        if (!FileCalls.Rename(Handle, FileCalls.Name(from), Handle, FileCalls.Name(to)))
        {
            throw FileCalls.Error($"renaming {from} to {to}");
        }
    }

    /// <summary>Deletes an entry recursively, as <see cref="FolderTree.Delete"/> does.</summary>
    public void Delete(string name) => FolderTree.Delete(Path.Join(FileCalls.PathOf(Handle), name));

    /// <summary>The folder's own mode and group.</summary>
    public (UnixFileMode Mode, int Group) Owner()
    {
        (int mode, int group) = FileCalls.Look(Handle);
        return ((UnixFileMode)(mode & 0xFFF), group);
    }

    /// <summary>Visits all entries recursively, directories before their contents, without following symlinks.</summary>
    /// <param name="visit">Receives the entry's O_PATH handle, a path to it (null for a symlink), and whether it is a directory.</param>
    /// <exception cref="IOException">Directories are nested so deeply that the walk could exhaust the stack or the descriptors.</exception>
    public void Walk(Action<SafeFileHandle, string?, bool> visit) => Walk(Handle, visit, 0);

    /// <summary>The disk usage of the tree in bytes. Entries nested deeper than <see cref="DepthMax"/> are not counted.</summary>
    public long BytesUsed() => Used().Bytes;

    /// <summary>The disk usage of the tree in bytes and inodes. A file with several names counts once.</summary>
    public (long Bytes, long Inodes) Used() => Used(Handle, 0, []);

    public void Dispose() => Handle.Dispose();

    private static void Walk(SafeFileHandle folder, Action<SafeFileHandle, string?, bool> visit, int depth)
    {
        if (depth > WalkDepthMax)
        {
            throw new IOException($"folders are nested more than {WalkDepthMax} levels deep");
        }

        foreach (byte[] name in FileCalls.List(folder))
        {
            using SafeFileHandle entry = FileCalls.OpenName(folder, name);
            if (entry.IsInvalid)
            {
                continue; // The entry was deleted after it was listed.
            }

            using SafeFileHandle inner = FileCalls.OpenFolder(folder, name);
            visit(entry, (FileCalls.Look(entry).Mode & TypeMask) == SymbolicLink ? null : FileCalls.PathOf(entry), !inner.IsInvalid);
            if (!inner.IsInvalid)
            {
                Walk(inner, visit, depth + 1);
            }
        }
    }

    private static (long Bytes, long Inodes) Used(SafeFileHandle folder, int depth, HashSet<(long, long)> counted)
    {
        long sum = 0, inodes = 0;
        foreach (byte[] name in FileCalls.List(folder))
        {
            using SafeFileHandle entry = FileCalls.OpenName(folder, name);
            if (entry.IsInvalid)
            {
                continue; // The entry was deleted after it was listed.
            }

            (long own, (long, long)? shared) = FileCalls.SpaceOf(entry);
            if (shared is { } inode && !counted.Add(inode))
            {
                continue;
            }

            sum += own;
            inodes++;
            if (depth < DepthMax)
            {
                using SafeFileHandle inner = FileCalls.OpenFolder(folder, name);
                (long bytes, long files) = inner.IsInvalid ? default : Used(inner, depth + 1, counted);
                (sum, inodes) = (sum + bytes, inodes + files);
            }
        }

        return (sum, inodes);
    }
}
