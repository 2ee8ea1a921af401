using System.Runtime.Versioning;
using Kapell.Cluster.DataFolder;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Node;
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

        // The kubelet checks the disk of its own folder.
        string[] elsewhere = [.. ((string[])[Path.Combine(layout.Containerd, "root"), layout.Volumes])
            .Where(folder => Directory.Exists(folder) && MountTable.DeviceOf(folder) != MountTable.DeviceOf(layout.Kubelet))];
        foreach (string folder in elsewhere)
        {
            if (NodeDisk.FindFault(Path.Combine(folder, VolumeFolder.DiskCheck)) is not null)
            {
                throw new UpException($"the disk of {folder} takes no writes", "check its file system, and reboot the machine");
            }
        }
    }
}
