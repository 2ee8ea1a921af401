using System.Runtime.Versioning;
using Kapell.Machines;
using Kapell.Storage;

namespace Kapell.Lab.Machines;

/// <summary>A machine's disk: ext4 on a loop device over a sparse file. An ordinary user may mount none, and gets a folder.</summary>
/// <param name="image">The path of the image file.</param>
/// <param name="mountPoint">The mount point, visible only to this process and its children.</param>
[SupportedOSPlatform("linux")]
internal sealed class MachineDisk(string image, string mountPoint, long bytes)
{
    private const string BallastName = ".lab-ballast";

    public string Path => mountPoint;

    public bool IsFull => File.Exists(Ballast);

    private string Ballast => System.IO.Path.Combine(mountPoint, BallastName);

    /// <summary>Creates and mounts an empty disk, replacing any old image.</summary>
    public void Make()
    {
        if (UserNamespace.IsEntered)
        {
            FolderTree.Delete(mountPoint);
            Directory.CreateDirectory(mountPoint);
            Tool.Run(["mount", "--bind", mountPoint, mountPoint]);
            return;
        }

        File.Delete(image);
        using (FileStream file = UnsyncedFile.Create(image))
        {
            file.SetLength(bytes);
        }

        Tool.Run(["mkfs.ext4", "-q", "-F", "-m", "0", "-J", "size=8", "-E", "lazy_itable_init=1,nodiscard", image]);
        Directory.CreateDirectory(mountPoint);
        Tool.Run(["mount", "-o", "loop", image, mountPoint]);
    }

    public void Unmount() => Tool.Run(["umount", mountPoint]);

    /// <summary>Allocates all free space with fallocate. No data is written, so the image on the host stays small.</summary>
    public void Fill()
    {
        if (UserNamespace.IsEntered)
        {
            throw new LabException("without root a machine has no disk of its own, and this would fill yours", "make the lab with sudo");
        }

        long free = new DriveInfo(mountPoint).AvailableFreeSpace;

        // The file's extent tree needs blocks too, so allocate in halving sizes until nothing more fits.
        for (long next = free; next >= 4096; next /= 2)
        {
            Tool.Try(["fallocate", "--offset", $"{(IsFull ? new FileInfo(Ballast).Length : 0)}", "--length", $"{next}", Ballast]);
        }
    }

    public void Free() => File.Delete(Ballast);
}
