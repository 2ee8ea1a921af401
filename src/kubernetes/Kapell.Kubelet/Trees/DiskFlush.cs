using System.Runtime.Versioning;
using Kapell.Kubelet.Files;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Trees;

/// <summary>Flushes a whole file system, for callers that can go on without it.</summary>
[SupportedOSPlatform("linux")]
internal static class DiskFlush
{
    /// <summary>Does nothing for a folder that cannot be opened. A failed write-back is for the files' writers to report.</summary>
    public static Task Begin(string folder) => Task.Run(() =>
    {
        using SafeFileHandle open = FileCalls.OpenFolder(folder);
        if (!open.IsInvalid)
        {
            _ = TreeCalls.SyncFileSystem(open);
        }
    });
}
