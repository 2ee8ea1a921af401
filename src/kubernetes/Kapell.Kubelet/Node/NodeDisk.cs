using System.Runtime.Versioning;
using Kapell.Kubelet.Trees;
using Kapell.Storage;

namespace Kapell.Kubelet.Node;

/// <summary>Detects a failed disk, and flushes newly pulled images to it. containerd does neither.</summary>
/// <param name="folder">The kubelet's folder.</param>
[SupportedOSPlatform("linux")]
internal sealed class NodeDisk(string folder)
{
    private Task _flush = Task.CompletedTask;

    /// <summary>Opens a file for writing, which a file system refuses once it has given up after an error. Nothing is written.</summary>
    /// <returns>Null if the disk takes writes, or is only full.</returns>
    public string? FindFault() => FindFault(Path.Combine(folder, "disk-check"));

    /// <inheritdoc cref="FindFault()"/>
    /// <param name="path">An empty file that is kept for this check.</param>
    public static string? FindFault(string path)
    {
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
    public void Flush(string images) => _flush = FlushAfterAsync(_flush, images);

    private static async Task FlushAfterAsync(Task former, string images)
    {
        await former;
        await DiskFlush.Begin(images);
    }
}
