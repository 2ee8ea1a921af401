using System.Runtime.InteropServices;
using System.Runtime.Versioning;
using System.Text;
using Kapell.Base;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Storage;

/// <summary>The program's only recursive delete. It never enters a mount, not even a bind mount, and never follows a symlink.</summary>
/// <remarks>
/// Each directory first gets an rmdir, which fails with EBUSY on a mount point and with ENOTEMPTY on a directory that may be entered. That
/// works on every kernel and on macOS, and does not touch a hung network file system. On Windows a mount point is a reparse point, like a
/// link. On Linux all calls are also relative to open directories whose mount IDs are compared, so a concurrent rename or mount cannot
/// redirect the delete.
/// </remarks>
public static class FolderTree
{
    private const int NotThere = 2, Busy = 16, Exists = 17, IsDirectory = 21, NotEmpty = 39; // errno on Linux
    private const int NamesMax = 32_768; // of one directory in memory; a larger one is entered several times

    /// <summary>
    /// Deletes a directory with its content, or a file or link. A missing path is ignored. Links among the path's ancestors are followed.
    /// </summary>
    /// <exception cref="IOException">The path is or contains a mount point, or an entry cannot be deleted. Some may be gone.</exception>
    public static void Delete(string path)
    {
        string full = Path.TrimEndingDirectorySeparator(Path.GetFullPath(path));
        string parent = DurableFile.ParentOf(full);
        if (Platform.IsLinux)
        {
            DeleteByHandles(parent, Encoding.UTF8.GetBytes(Path.GetFileName(full) + "\0"));
        }
        else
        {
            DeleteByPaths(full);
        }
    }

    internal static void DeleteByPaths(string root)
    {
        Stack<(string Path, bool IsEmptied)> rest = new([(root, false)]);
        while (rest.TryPop(out (string Path, bool IsEmptied) next))
        {
            FileAttributes kind = new FileInfo(next.Path).Attributes;
            if ((int)kind == -1)
            {
                continue; // The entry does not exist.
            }

            if (!kind.HasFlag(FileAttributes.Directory) || (kind.HasFlag(FileAttributes.ReparsePoint) && !OperatingSystem.IsWindows()))
            {
                File.Delete(next.Path);
                continue;
            }

            try
            {
                Directory.Delete(next.Path);
            }
            catch (IOException e) when (!OperatingSystem.IsWindows() && e.HResult == Busy)
            {
                throw Mounted(next.Path);
            }
            catch (IOException e) when (!next.IsEmptied && DiskError.IsNotEmpty(e))
            {
                rest.Push((next.Path, true));
                foreach (string entry in Directory.GetFileSystemEntries(next.Path))
                {
                    rest.Push((entry, false));
                }
            }
        }
    }

    // Only one directory is open at a time, so the depth is limited neither by the stack, nor by descriptors, nor by PATH_MAX.
    [SupportedOSPlatform("linux")]
    private static void DeleteByHandles(string parent, byte[] root)
    {
        SafeFileHandle folder = FolderCalls.Open(parent);
        if (folder.IsInvalid && Marshal.GetLastPInvokeError() == NotThere)
        {
            return;
        }

        Stack<Level> above = [];
        string PathOf(byte[] name) => Path.Join([parent, .. above.Reverse().Select(static l => Text(l.Entered)), Text(name)]);
        IOException Failure(byte[] name, int error) => error == Busy ? Mounted(PathOf(name))
            : new IOException($"cannot delete {PathOf(name)}: {Marshal.GetPInvokeErrorMessage(error)}", error);
        void Enter(SafeFileHandle next, byte[] name)
        {
            int error = Marshal.GetLastPInvokeError();
            folder.Dispose();
            folder = next;
            if (next.IsInvalid)
            {
                throw Failure(name, error);
            }
        }

        try
        {
            FolderIdentity here = folder.IsInvalid ? throw Failure(root, Marshal.GetLastPInvokeError()) : FolderCalls.Identify(folder);
            Stack<byte[]> names = new([root]);
            while (names.Count > 0 || above.Count > 0)
            {
                if (!names.TryPop(out byte[]? name))
                {
                    (here, names, name) = above.Pop();
                    Enter(FolderCalls.Open(folder, "..\0"u8), name);
                    if (FolderCalls.Identify(folder) != here)
                    {
                        throw new IOException($"cannot delete {PathOf(name)}: it was moved meanwhile");
                    }

                    bool isEnteredAgain = names.TryPeek(out byte[]? next) && ReferenceEquals(next, name);
                    if (!isEnteredAgain && FolderCalls.Unlink(folder, name, isFolder: true) is var last and not (0 or NotThere))
                    {
                        throw Failure(name, last);
                    }

                    continue;
                }

                int error = FolderCalls.Unlink(folder, name, isFolder: false);
                error = error == IsDirectory ? FolderCalls.Unlink(folder, name, isFolder: true) : error;
                if (error is NotEmpty or Exists)
                {
                    Enter(FolderCalls.Open(folder, name), name);
                    FolderIdentity inner = FolderCalls.Identify(folder);
                    if (inner.Mount != here.Mount)
                    {
                        throw Mounted(PathOf(name));
                    }

                    Stack<byte[]> listed = FolderCalls.List(folder, NamesMax);
                    if (listed.Count == NamesMax)
                    {
                        names.Push(name);
                    }

                    above.Push(new Level(here, names, name));
                    (here, names) = (inner, listed);
                }
                else if (error is not (0 or NotThere))
                {
                    throw Failure(name, error);
                }
            }
        }
        finally
        {
            folder.Dispose();
        }
    }

    private static string Text(byte[] name) => Encoding.UTF8.GetString(name.AsSpan(..^1));

    private static IOException Mounted(string path) => new($"cannot delete {path}: it is a mount point; unmount it first", Busy);

    /// <summary>An ancestor of the open directory: the names that it still holds, and the name by which it was left.</summary>
    private sealed record Level(FolderIdentity Identity, Stack<byte[]> Names, byte[] Entered);
}
