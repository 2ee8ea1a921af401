using System.Runtime.Versioning;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Trees;
using Kapell.Storage;
using Microsoft.Win32.SafeHandles;

namespace Kapell.Kubelet.Node;

/// <summary>What containerd leaves undone about its disk: it neither notices that the disk has failed, nor flushes an image.</summary>
/// <param name="folder">The kubelet's folder.</param>
[SupportedOSPlatform("linux")]
internal sealed class NodeDisk(string folder)
{
    private Task _flush = Task.CompletedTask;

    /// <summary>Opens a file for writing, which a file system refuses once it has given up after an error. Nothing is written.</summary>
    /// <returns>Null if the disk takes writes, or is only full.</returns>
    public string? FindFault()
    {
        string path = Path.Combine(folder, "disk-check");
        try
        {
            // Only a creation waits for a file system that is frozen for a snapshot.
            FileMode mode = File.Exists(path) ? FileMode.Open : FileMode.OpenOrCreate;
            File.OpenHandle(path, mode, FileAccess.Write, FileShare.ReadWrite).Dispose();
            return null;
        }
        catch (IOException e)
        {
            return DiskError.IsBroken(e) ? $"the disk takes no writes; check its file system, and reboot the machine: {e.Message}" : null;
        }
    }

    /// <summary>Begins to flush a folder's file system. Until the kernel does so, a power cut empties the files of a new image.</summary>
    public void Flush(string images) =>
        _flush = _flush.ContinueWith(_ => Sync(images), default, TaskContinuationOptions.LongRunning, TaskScheduler.Default);

    /// <summary>A runtime in another mount namespace has no folder here. A failed disk is for <see cref="FindFault"/> to report.</summary>
    private static void Sync(string images)
    {
        using SafeFileHandle open = FileCalls.OpenFolder(images);
        if (!open.IsInvalid)
        {
            _ = TreeCalls.SyncFileSystem(open);
        }
    }
}
