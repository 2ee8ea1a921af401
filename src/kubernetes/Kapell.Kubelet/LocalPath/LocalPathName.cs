using Kapell.Core.Volumes;
using Kapell.Machinery;

namespace Kapell.Kubelet.LocalPath;

/// <summary>The names of the local-path provisioner, for code that also runs where the provisioner does not.</summary>
internal static class LocalPathName
{
    public const string Provisioner = "kapell.io/local-path";

    /// <summary>The waiting reason of a container whose volume has grown beyond its claim, on a disk that is nearly full.</summary>
    public const string OverrunReason = "ClaimExceeded";

    /// <summary>The waiting reason of a container whose volume has lost its folder.</summary>
    public const string MissingReason = "VolumeMissing";

    /// <summary>
    /// The folder of a volume that the provisioner has created in <paramref name="volumes"/>; null for any other volume. The path in a
    /// volume cannot be changed, so after a move of the data folder the volume is recognized by its name.
    /// </summary>
    public static string? FolderOf(KubeObject volume, string volumes)
    {
        (string stored, string own) = (volume.Spec.Get("local").Text("path"), Path.Combine(volumes, volume.Name));
        return volumes.Length > 0 && volume.Annotations.GetValueOrDefault(VolumeAnnotations.ProvisionedBy) == Provisioner
            && volume.Name.StartsWith("pvc-", StringComparison.Ordinal) && !volume.Name.Contains('/', StringComparison.Ordinal)
            && (stored == own || (stored.EndsWith("/volumes/" + volume.Name, StringComparison.Ordinal) && Directory.Exists(own)))
            ? own : null;
    }
}
