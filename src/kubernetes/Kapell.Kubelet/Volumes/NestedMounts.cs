using System.Runtime.Versioning;
using System.Text.Json;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Volumes;

/// <summary>Creates the mount points for other volumes inside a read-only volume, where the runtime cannot create them.</summary>
/// <remarks>Kubernetes: pkg/volume/util/nested_volumes.go</remarks>
[SupportedOSPlatform("linux")]
internal static class NestedMounts
{
    private const UnixFileMode FolderMode = (UnixFileMode)0x1ED; // 0755

    public static void MakePoints(Pod pod, string volumeName, OpenFolder volume, FileOwner owner)
    {
        foreach (ContainerSpec container in pod.AllContainers)
        {
            JsonElement[] mounts = [.. container.Json.Items("volumeMounts")];
            foreach (string outer in mounts.Where(m => m.Text("name") == volumeName).Select(PathOf))
            {
                foreach (string inner in mounts.Select(PathOf).Where(p => p.StartsWith(outer + "/", StringComparison.Ordinal)))
                {
                    Make(volume, inner[(outer.Length + 1)..].Split('/'), owner);
                }
            }
        }
    }

    private static string PathOf(JsonElement mount) => Path.GetFullPath(mount.Text("mountPath"), "/").TrimEnd('/');

    private static void Make(OpenFolder parent, ReadOnlySpan<string> path, FileOwner owner)
    {
        // A link is one of the volume's own keys, which the mount covers.
        if (path.IsEmpty || parent.LinkTarget(path[0]) is not null)
        {
            return;
        }

        using OpenFolder? existing = parent.Find(path[0]);
        if (existing is null && parent.Names().Contains(path[0]))
        {
            return; // The runtime has made a file as the mount point.
        }

        using OpenFolder folder = existing ?? parent.Make(path[0], FolderMode);
        if (existing is null)
        {
            owner.Take(folder);
        }

        Make(folder, path[1..], owner);
    }
}
