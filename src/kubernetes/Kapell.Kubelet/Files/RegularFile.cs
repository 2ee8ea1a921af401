using System.Runtime.Versioning;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Files;

/// <summary>
/// Safely opens files in directories that containers may be able to modify, such as log directories mounted by log collectors.
/// </summary>
[SupportedOSPlatform("linux")]
internal static class RegularFile
{
    private const int TypeMask = 0xF000;
    private const int Regular = 0x8000;

    /// <summary>
    /// Opens a regular file for reading; null if it is missing, not a regular file, or reached through a symlink below the root.
    /// </summary>
    /// <param name="root">A trusted directory that only the kubelet can replace.</param>
    /// <param name="path">The file's path. Outside the root, only its last component is checked for a symlink.</param>
    public static FileStream? Open(string root, string path)
    {
        string from = path.StartsWith(root + "/", StringComparison.Ordinal) ? root : Path.GetDirectoryName(path)!; // not null for a file
        string[] parts = path[(from.Length + 1)..].Split('/', StringSplitOptions.RemoveEmptyEntries);
        SafeFileHandle folder = FileCalls.OpenFolder(from);
        foreach (string part in parts[..^1])
        {
            using SafeFileHandle outer = folder;
            folder = FileCalls.OpenFolder(outer, FileCalls.Name(part));
        }

        using (folder)
        {
            using SafeFileHandle found = FileCalls.OpenName(folder, FileCalls.Name(parts[^1]));
            return !found.IsInvalid && (FileCalls.Look(found).Mode & TypeMask) == Regular
                ? new FileStream(FileCalls.PathOf(found), FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete,
                    bufferSize: 0, FileOptions.Asynchronous)
                : null;
        }
    }
}
