using System.Runtime.Versioning;
using Kapell.Storage;

namespace Kapell.Kubelet.Files;

/// <summary>
/// Puts the kubelet's folder on a shared mount, through which the mounts of a CSI driver's container reach the host. Under systemd every
/// mount is shared already.
/// </summary>
/// <remarks>Kubernetes: pkg/volume/util/hostutil DoMakeRShared</remarks>
[SupportedOSPlatform("linux")]
internal static class SharedFolder
{
    private const int Bind = 1 << 12, Recursive = 1 << 14, Shared = 1 << 20;

    /// <summary>A file that proves that the mount on its folder is the kubelet's, and not the administrator's.</summary>
    private const string Mark = "bound-by-kubelet";

    /// <returns>Why the folder stays private; null if it is shared.</returns>
    public static string? Ensure(string folder)
    {
        folder = MountTable.RealPath(folder);
        try
        {
            if (MountTable.IsShared(folder))
            {
                return null;
            }

            if (!MountTable.IsMountPoint(folder))
            {
                if (MountTable.AtOrBelow(folder).Count > 0)
                {
                    return "a new mount would hide those of running pods; stop the pods once, as a reboot or kapell down does";
                }

                UnsyncedFile.Write(Path.Combine(folder, Mark), []);
                HostFiles.MountWith(Bind, folder, folder);
            }

            HostFiles.MountWith(Shared | Recursive, "none", folder);
            return null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return e.Message;
        }
    }

    /// <summary>Removes the mount that <see cref="Ensure"/> made, if it made one.</summary>
    /// <exception cref="IOException">The mount cannot be removed.</exception>
    public static void Release(string folder)
    {
        folder = MountTable.RealPath(folder);
        if (File.Exists(Path.Combine(folder, Mark)))
        {
            // A copy of the folder carries the mark to a disk that the administrator may have mounted here.
            if (MountTable.IsBoundToItself(folder))
            {
                new HostFiles().UnmountAll(folder);
            }

            File.Delete(Path.Combine(folder, Mark));
        }
    }
}
