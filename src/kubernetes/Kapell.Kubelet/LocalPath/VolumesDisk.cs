using System.Runtime.Versioning;
using Kapell.Storage;

namespace Kapell.Kubelet.LocalPath;

/// <summary>The disk that holds the folder of volumes at the start. Files that are written below its mount point would vanish.</summary>
/// <param name="folder">Empty if the node has no such folder.</param>
[SupportedOSPlatform("linux")]
internal sealed class VolumesDisk(string folder)
{
    private readonly string _point = folder.Length > 0 ? MountTable.PointOf(folder) : "/";

    /// <returns>Null while the disk is mounted.</returns>
    public string? WhyGone() => _point == "/" || MountTable.IsMountPoint(_point) ? null : $"{_point} is no longer mounted";
}
