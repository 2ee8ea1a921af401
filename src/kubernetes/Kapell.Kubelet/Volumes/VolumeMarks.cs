using Kapell.Storage;

namespace Kapell.Kubelet.Volumes;

/// <summary>
/// Empty files in a pod's folder that record the state of its volumes. They lie outside <c>volumes</c>, because backup tools such as
/// Velero take whatever matches <c>volumes/*/NAME</c> for the volume.
/// </summary>
internal static class VolumeMarks
{
    public const string Folder = "volume-marks";
    public const string Owned = "owned", Exclusive = "exclusive";

    /// <summary>Moves the marks that an earlier release has written into <c>volumes</c>.</summary>
    public static void Adopt(string podFolder)
    {
        foreach (string kind in (string[])[Owned, Exclusive])
        {
            string former = Path.Combine(podFolder, "volumes", kind), present = Path.Combine(podFolder, Folder, kind);
            foreach (string mark in Directory.Exists(former) ? Directory.GetFiles(former) : [])
            {
                Directory.CreateDirectory(present);
                UnsyncedFile.Rename(mark, Path.Combine(present, Path.GetFileName(mark)));
            }
        }
    }
}
