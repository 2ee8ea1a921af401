using System.Runtime.Versioning;
using System.Text.Json;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Volumes;

/// <summary>Creates the mount points for other volumes inside a read-only volume, where the runtime cannot create them.</summary>
/// <remarks>Kubernetes: pkg/volume/util/nested_volumes.go</remarks>
[SupportedOSPlatform("linux")]
internal sealed class NestedMounts(Pod pod)
{
    private const UnixFileMode FolderMode = (UnixFileMode)0x1ED; // 0755

    private readonly ILookup<string, string> _points =
        pod.AllContainers.SelectMany(PointsOf).Distinct().ToLookup(static p => p.Volume, static p => p.Path);

    /// <exception cref="VolumeException">A mount point is nested too deeply.</exception>
    public void MakePoints(string volumeName, OpenFolder volume, FileOwner owner)
    {
        foreach (string path in _points[volumeName])
        {
            Make(volume, VolumePath.Split(path), owner);
        }
    }

    /// <summary>Returns each mount that lies inside another: the volume of the innermost one around it, and the path in there.</summary>
    private static IEnumerable<(string Volume, string Path)> PointsOf(ContainerSpec container)
    {
        Stack<(string Volume, string Path)> around = [];
        foreach ((string volume, string path) in container.Json.Items("volumeMounts")
            .Select(static m => (Volume: m.Text("name"), Path: PathOf(m) + "/")).OrderBy(static m => m.Path, StringComparer.Ordinal))
        {
            while (around.Count > 0 && !path.StartsWith(around.Peek().Path, StringComparison.Ordinal))
            {
                around.Pop();
            }

            if (around.TryPeek(out (string Volume, string Path) outer))
            {
                yield return (outer.Volume, path[outer.Path.Length..]);
            }

            around.Push((volume, path));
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
        if (existing is null && parent.Has(path[0]))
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
