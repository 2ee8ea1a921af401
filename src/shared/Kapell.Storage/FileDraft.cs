using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using Kapell.Base;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Storage;

/// <summary>
/// The streaming form of <see cref="DurableFile"/>: new content that replaces a file at <see cref="Commit"/>, and is discarded without
/// it. On Linux the draft has no name until then (O_TMPFILE). The next draft in a directory deletes those of killed processes.
/// </summary>
public sealed class FileDraft : IDisposable
{
    private readonly string _partial;
    private readonly SafeFileHandle _handle;
    private readonly FileStream? _named;
    private string _path;

    /// <param name="path">The file to create or replace. Its directory must exist.</param>
    /// <param name="mode">The file's exact mode, whatever the umask. On Windows the file inherits its directory's ACL.</param>
    /// <exception cref="IOException">The path names a directory, a device or a pipe, or the draft cannot be created.</exception>
    public FileDraft(string path, UnixFileMode mode = DurableFile.Private)
    {
        _path = Path.GetFullPath(path);
        string directory = DurableFile.ParentOf(_path);
        if (directory == "/dev" || (Platform.IsLinux ? Native.IsOtherThanFile(_path) : Directory.Exists(_path)))
        {
            throw new IOException($"{path} is not a regular file and is not replaced; name a file");
        }

        if (!Directory.Exists(directory))
        {
            throw new DirectoryNotFoundException($"cannot write {path}: there is no directory {directory}");
        }

        SafeFileHandle? unnamed = Platform.IsLinux ? Native.OpenUnnamed(directory) : null;
        _partial = DraftNames.New(directory, isLocked: Platform.IsLinux && unnamed is not null && Native.TryLockDescription(unnamed));
        _handle = unnamed ?? (_named = UnsyncedFile.CreateNew(_partial)).SafeFileHandle;
        DraftNames.DeleteAbandoned(directory, now: File.GetLastWriteTimeUtc(_handle));
        if (!OperatingSystem.IsWindows() && File.GetUnixFileMode(_handle) != mode)
        {
            SetMode(mode);
        }

        Stream = new FileStream(new SafeFileHandle(_handle.DangerousGetHandle(), ownsHandle: false), FileAccess.ReadWrite, bufferSize: 0);
    }

    /// <summary>The content, unbuffered, readable and seekable. A wrapping stream may dispose it before <see cref="Commit"/>.</summary>
    public Stream Stream { get; }

    /// <summary>Syncs the content, gives it the file's name, and syncs the directory.</summary>
    public void Commit()
    {
        Publish(sync: true);
        DurableFile.SyncName(_path);
    }

    /// <summary>Gives the content the file's name without any fsync. After a power loss the file may be old, empty or missing.</summary>
    public void CommitUnsynced() => Publish(sync: false);

    /// <summary>Commits beside the file, which stays as it is, under its name with a suffix.</summary>
    internal void CommitBeside(string suffix)
    {
        _path += suffix;
        Commit();
    }

    /// <summary>Discards the draft unless it was committed.</summary>
    public void Dispose()
    {
        Close();
        if (File.Exists(_partial))
        {
            File.Delete(_partial);
        }
    }

    [UnsupportedOSPlatform("windows")]
    private void SetMode(UnixFileMode mode)
    {
        try
        {
            File.SetUnixFileMode(_handle, mode);
        }
        catch (UnauthorizedAccessException)
        {
            // FAT and some network file systems have one mode for all files, and refuse chmod even to a file's creator.
        }
    }

    private void Publish(bool sync)
    {
        // Link before the fsync, which must also persist the inode's link count.
        if (Platform.IsLinux && _named is null && Native.Link(_handle, _partial) != 0)
        {
            throw DurableFile.Failure(_path, "link", Marshal.GetLastPInvokeError());
        }

        if (sync)
        {
            DurableFile.Sync(_handle, _path);
        }

        _named?.Dispose(); // An unnamed draft keeps its lock until it is renamed.
        UnsyncedFile.Rename(_partial, _path);
        Close();
    }

    private void Close()
    {
        Stream.Dispose();
        _named?.Dispose();
        _handle.Dispose();
    }
}
