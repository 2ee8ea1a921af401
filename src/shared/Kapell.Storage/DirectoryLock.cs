using System.ComponentModel;
using System.Globalization;
using System.Runtime.Versioning;
using System.Text;
using Kapell.Base;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Storage;

/// <summary>
/// Keeps a second process out of a data directory with a lock on a file, which records the holder's PID. The operating system releases the
/// lock when the holder dies, so a stale lock never needs removing by hand.
/// </summary>
public sealed class DirectoryLock : IDisposable
{
    private const string FileName = "lock";
    // Holds the PID on Windows and macOS, where other processes cannot read the locked file.
    private const string HolderName = "lock.holder";
    private readonly SafeFileHandle _handle;

    private DirectoryLock(SafeFileHandle handle) => _handle = handle;

    /// <summary>Locks the directory until the result is disposed.</summary>
    /// <exception cref="DirectoryLockedException">Another process holds the lock; the message names that process.</exception>
    public static DirectoryLock Acquire(string directory)
    {
        byte[] id = Encoding.ASCII.GetBytes(Environment.ProcessId.ToString(CultureInfo.InvariantCulture) + "\n");
        if (!Platform.IsLinux)
        {
            string named = Path.Combine(directory, HolderName);
            SafeFileHandle? file = OpenAlone(Path.Combine(directory, FileName), FileMode.OpenOrCreate, FileAccess.ReadWrite,
                FileShare.None);
            if (file is null)
            {
                throw new DirectoryLockedException(directory, File.Exists(named) ? Holder(File.ReadAllBytes(named)) : Holder([]));
            }

            UnsyncedFile.Write(named, id);
            return new DirectoryLock(file);
        }

        SafeFileHandle handle = OpenUnlocked(Path.Combine(directory, FileName));
        if (Native.Flock(handle, Native.LockExclusive | Native.LockNonBlocking) != 0)
        {
            byte[] text = new byte[32];
            string holder = Holder(text.AsSpan(0, RandomAccess.Read(handle, text, 0)));
            handle.Dispose();
            throw new DirectoryLockedException(directory, holder);
        }

        RandomAccess.SetLength(handle, 0);
        RandomAccess.Write(handle, id, 0);
        return new DirectoryLock(handle);
    }

    /// <summary>
    /// Takes a shared lock on an existing file, which keeps out a program that locks it exclusively; null if such a program holds it. The
    /// lock is shared because the .NET runtime also takes a shared lock when it opens the file for reading.
    /// </summary>
    /// <exception cref="IOException">The file cannot be opened.</exception>
    public static DirectoryLock? TryHold(string file)
    {
        if (!Platform.IsLinux)
        {
            return OpenAlone(file, FileMode.Open, FileAccess.Read, FileShare.Read) is { } held ? new DirectoryLock(held) : null;
        }

        SafeFileHandle handle = OpenUnlocked(file);
        if (Native.Flock(handle, Native.LockShared | Native.LockNonBlocking) == 0)
        {
            return new DirectoryLock(handle);
        }

        handle.Dispose();
        return null;
    }

    /// <summary>Releases the lock.</summary>
    public void Dispose() => _handle.Dispose();

    /// <summary>
    /// Opens a file with the runtime's own lock (flock on Unix, a sharing mode on Windows); null if another process holds it.
    /// </summary>
    private static SafeFileHandle? OpenAlone(string path, FileMode mode, FileAccess access, FileShare share)
    {
        try
        {
            return File.OpenHandle(path, mode, access, share);
        }
        catch (IOException e) when (DiskError.IsInUse(e))
        {
            return null;
        }
        catch (IOException e) when (DiskError.IsFull(e))
        {
            throw new DiskFullException(path, "create");
        }
    }

    [SupportedOSPlatform("linux")]
    private static SafeFileHandle OpenUnlocked(string path)
    {
        SafeFileHandle handle = Native.OpenUnlocked(path, out int error);
        return error == 0 ? handle
            : DiskError.IsFull(error) ? throw new DiskFullException(path, "create")
            : throw new IOException($"cannot open {path}: {new Win32Exception(error).Message}");
    }

    private static string Holder(ReadOnlySpan<byte> text) =>
        int.TryParse(Encoding.ASCII.GetString(text).Trim(), NumberStyles.None, CultureInfo.InvariantCulture, out int pid)
            ? string.Create(CultureInfo.InvariantCulture, $"process {pid}")
            : "another process";
}
