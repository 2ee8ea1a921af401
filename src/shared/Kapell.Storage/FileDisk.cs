using System.ComponentModel;
using System.Runtime.InteropServices;
using Kapell.Base;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Storage;

#pragma warning disable RS0030 // FileMode.Create: the callers of IDisk sync what they create.

/// <summary>The <see cref="IDisk"/> on the real file system.</summary>
public sealed class FileDisk : IDisk
{
    private const UnixFileMode OwnerOnly = UnixFileMode.UserRead | UnixFileMode.UserWrite;

    /// <summary>
    /// Creates the directory and its parents. The parent of each new directory is flushed, or a power loss could drop the directory with
    /// all its files.
    /// </summary>
    public void CreateDirectory(string path)
    {
        Stack<string> missing = [];
        for (string? at = Path.GetFullPath(path); at is not null && !Directory.Exists(at); at = Path.GetDirectoryName(at))
        {
            missing.Push(at);
        }

        // On Windows a new directory inherits the ACL of its parent.
        Do(path, "create", () => OperatingSystem.IsWindows() ? Directory.CreateDirectory(path)
            : Directory.CreateDirectory(path, OwnerOnly | UnixFileMode.UserExecute));
        foreach (string made in missing)
        {
            SyncDirectory(Path.GetDirectoryName(made)!);
        }
    }

    /// <inheritdoc/>
    public IReadOnlyList<string> List(string directory) => Do(directory, "list", () =>
        Directory.EnumerateFiles(directory).Select(f => Path.GetFileName(f)).Order(StringComparer.Ordinal).ToList());

    /// <inheritdoc/>
    public IDiskFile Open(string path, DiskOpen mode)
    {
        SafeFileHandle handle = Do(path, "open", () => mode switch
        {
            DiskOpen.Read => File.OpenHandle(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete),
            DiskOpen.ReadWrite => File.OpenHandle(path, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite | FileShare.Delete),
            _ => File.OpenHandle(path, FileMode.Create, FileAccess.ReadWrite, FileShare.ReadWrite | FileShare.Delete),
        });
        if (mode == DiskOpen.Create)
        {
            Do(path, "create", () =>
            {
                if (!OperatingSystem.IsWindows())
                {
                    File.SetUnixFileMode(handle, OwnerOnly);
                }
            });
        }

        return new RealFile(handle, path);
    }

    /// <inheritdoc/>
    public void Rename(string from, string to) => Do(from, "rename", () => UnsyncedFile.Rename(from, to));

    /// <inheritdoc/>
    public void Delete(string path) => Do(path, "delete", () => File.Delete(path));

    /// <inheritdoc/>
    public void SyncDirectory(string path)
    {
        if (!Platform.IsLinux)
        {
            Do(path, "flush", () => PortableFiles.SyncDirectory(path));
            return;
        }

        int error = Native.SyncDirectory(path);
        if (error != 0)
        {
            throw Failure(path, "flush", error);
        }
    }

    /// <inheritdoc/>
    public void Allocate(string path, long bytes) => Do(path, "allocate", () =>
    {
        using SafeFileHandle handle = File.OpenHandle(path, FileMode.Create, FileAccess.Write, FileShare.None, FileOptions.None, bytes);
        // Preallocation alone leaves the length at zero, and tools such as ls would not show the size.
        RandomAccess.SetLength(handle, bytes);
    });

    /// <inheritdoc/>
    public long FreeBytes(string directory) =>
        Do(directory, "free space check", () => new DriveInfo(Path.GetFullPath(directory)).AvailableFreeSpace);

    private static IOException Failure(string path, string operation, int error) =>
        DiskError.IsFull(error)
            ? new DiskFullException(path, operation)
            : new DiskFailedException(path, operation, new Win32Exception(error));

    private static bool IsOnNfs(string path) =>
        Platform.IsLinux && new DriveInfo(DurableFile.ParentOf(path)).DriveFormat.StartsWith("nfs", StringComparison.Ordinal);

    private static void Do(string path, string operation, Action action) =>
        Do(path, operation, () =>
        {
            action();
            return true;
        });

    /// <summary>
    /// Runs a file operation and translates its exceptions to ours; those for a missing file or directory pass unchanged.
    /// </summary>
    private static T Do<T>(string path, string operation, Func<T> action)
    {
        try
        {
            return action();
        }
        catch (Exception e) when (e is IOException and not (FileNotFoundException or DirectoryNotFoundException))
        {
            throw DiskError.IsFull((IOException)e) ? new DiskFullException(path, operation) : new DiskFailedException(path, operation, e);
        }
    }

    private sealed class RealFile(SafeFileHandle handle, string path) : IDiskFile
    {
        private DeviceFlush? _device;
        private bool _deviceSought;

        public long Length => RandomAccess.GetLength(handle);

        public int Read(long offset, Span<byte> buffer)
        {
            int total = 0;
            while (total < buffer.Length)
            {
                int read;
                try
                {
                    read = RandomAccess.Read(handle, buffer[total..], offset + total);
                }
                catch (IOException e)
                {
                    throw new DiskFailedException(path, "read", e);
                }

                if (read == 0)
                {
                    break;
                }

                total += read;
            }

            return total;
        }

        public bool TryReadCached(long offset, Span<byte> buffer) => Platform.IsLinux && Native.ReadCached(handle, offset, buffer);

        public void Write(long offset, ReadOnlySpan<byte> bytes)
        {
            try
            {
                RandomAccess.Write(handle, bytes, offset);
            }
            catch (IOException e)
            {
                // ReservingDisk repeats a write that found no space. On NFS, that error may be the only report of an earlier write's loss.
                throw DiskError.IsFull(e) && !IsOnNfs(path)
                    ? new DiskFullException(path, "write")
                    : new DiskFailedException(path, "write", e);
            }
        }

        public void SetLength(long length) => Do(path, "resize", () => RandomAccess.SetLength(handle, length));

        public void WriteBack(long offset, long length)
        {
            if (!Platform.IsLinux || !Native.HasSyncFileRange)
            {
                Flush();
            }
            else if (Native.SyncFileRange(handle, offset, length) != 0)
            {
                // Linux reports a write-back error once: a flush would now succeed, without the lost pages.
                throw Failure(path, "write-back", Marshal.GetLastPInvokeError());
            }
        }

        public void Flush()
        {
            if (!Platform.IsLinux)
            {
                Do(path, "flush", () => PortableFiles.Sync(handle));
            }
            else if (Native.FdataSync(handle) != 0)
            {
                throw Failure(path, "flush", Marshal.GetLastPInvokeError());
            }
        }

        public void FlushContent(long offset, long length)
        {
            if (!Platform.IsLinux)
            {
                Flush();
                return;
            }

            if (!_deviceSought)
            {
                (_device, _deviceSought) = (DeviceFlush.Of(handle), true);
            }

            if (_device is null)
            {
                Flush();
            }
            else if (Native.SyncFileRange(handle, offset, length) != 0 || !_device.Run())
            {
                throw Failure(path, "flush", Marshal.GetLastPInvokeError());
            }
        }

        public void Dispose()
        {
            if (Platform.IsLinux)
            {
                _device?.Dispose();
            }

            handle.Dispose();
        }
    }
}
