using System.Runtime.Versioning;
using Kapell.Cluster.DataFolder;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Node;
using Kapell.Kubelet.Usage;
using Kapell.Storage;

namespace Kapell.Node.Runtime;

/// <summary>Finds the faults of a machine that neither containerd nor the kubelet reports, so that its node stays Ready.</summary>
[SupportedOSPlatform("linux")]
internal static class MachineFaults
{
    /// <param name="programs">The programs that the start has found.</param>
    /// <exception cref="UpException">The first fault.</exception>
    public static void Check(ClusterLayout layout, NodePrograms programs)
    {
        // Without runc, containerd does not even notice that a container has ended.
        if (!File.Exists(programs.Runtime))
        {
            throw new UpException($"{programs.Runtime} is missing, so no container can start or end",
                $"install the package {Path.GetFileName(programs.Runtime)} again. If the program has moved, stop and start kapell");
        }

        if (HostProcess.Find("nft") is null)
        {
            throw new UpException("nft is missing, so Services cannot follow their pods", "install the package nftables again");
        }

        // The kubelet checks the disk of its own folder, and the room for images.
        bool IsElsewhere(string folder) => MountTable.DeviceOf(folder) != MountTable.DeviceOf(layout.Kubelet);
        foreach (string folder in ((string[])[Path.Combine(layout.Containerd, "root"), layout.Volumes]).Where(IsElsewhere))
        {
            if (NodeDisk.FindFault(Path.Combine(folder, VolumeFolder.DiskCheck)) is not null)
            {
                throw new UpException($"the disk of {folder} takes no writes", "check its file system, and reboot the machine");
            }

            WaitForDisk(folder);
        }

        if (IsElsewhere(layout.Volumes) && FileSystemUsage.Of(layout.Volumes) is { } disk && IsNearlyFull(disk))
        {
            throw new UpException($"the disk of {layout.Volumes} is nearly full, in bytes or in files",
                "make room there. kapell volumes, on a server, shows each claim's use, and moves claims to other nodes");
        }
    }

    /// <summary>Deletes a file that never exists. That blocks on a frozen disk or a silent share, and wakes no sleeping disk.</summary>
    private static void WaitForDisk(string folder)
    {
        if (Directory.Exists(folder))
        {
            File.Delete(Path.Combine(folder, VolumeFolder.DiskCheck + "-absent"));
        }
    }

    private static bool IsNearlyFull(FileSystemUsage disk) =>
        disk.AvailableBytes < Math.Min(disk.CapacityBytes / 20, 1L << 30) || disk.InodesFree < disk.Inodes / 100;
}
