using Kapell.Cluster.DataFolder;
using Kapell.Kubelet.LocalPath;
using Kapell.Storage;

namespace Kapell.Cluster.Backups;

/// <summary>
/// The folder in which one command at a time decrypts a backup. It lies in the data folder, which holds a store and keys anyway. The
/// kernel releases a killed command's lock, and <see cref="Sweep"/> then deletes what the command left.
/// </summary>
internal sealed class ScratchFolder : IDisposable
{
    private readonly FileStream _lock;

    private ScratchFolder(string path, FileStream held) => (Path, _lock) = (path, held);

    /// <summary>The folder's path. The folder does not exist at first.</summary>
    public string Path { get; }

    /// <exception cref="UpException">Another command uses the folder.</exception>
    public static ScratchFolder Take(ClusterLayout layout)
    {
        string path = PathIn(layout);
        Directory.CreateDirectory(layout.DataDir);
        ScratchFolder folder;
        try
        {
            folder = new ScratchFolder(path, new FileStream(path + ".lock", FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None));
        }
        catch (IOException e)
        {
            throw new UpException($"{path} cannot be locked: {e.Message}", "wait until the other restore or verification has ended");
        }

        FolderTree.Delete(path);
        return folder;
    }

    /// <summary>Deletes the folder unless a command uses it, and the volume that its killed command was unpacking.</summary>
    public static void Sweep(ClusterLayout layout)
    {
        try
        {
            using ScratchFolder? left = Directory.Exists(PathIn(layout)) ? Take(layout) : null;
            if (left is not null)
            {
                FolderTree.Delete(System.IO.Path.Combine(layout.Volumes, VolumeRestore.Staging));
            }
        }
        catch (UpException)
        {
            // The command that holds the lock deletes the folder.
        }
    }

    public void Dispose()
    {
        using (_lock)
        {
            FolderTree.Delete(Path);
        }
    }

    private static string PathIn(ClusterLayout layout) => System.IO.Path.Combine(layout.DataDir, DeletedVolumes.Scratch);
}
