using Kapell.Storage;

namespace Kapell.Kubelet.Volumes;

/// <summary>Gives a ReadWriteOncePod volume to one pod at a time. The scheduler does too, but never sees a pod with a nodeName.</summary>
internal sealed class ExclusiveVolumes(KubeletOptions options)
{
    private readonly Lock _lock = new(); // guards the marks, which go with a pod's volumes

    /// <exception cref="VolumeException">Another pod has the volume.</exception>
    public void Take(string podUid, string volume)
    {
        string mark = Path.Combine(VolumeMarks.Folder, VolumeMarks.Exclusive, volume), own = Path.Combine(options.PodDir(podUid), mark);
        lock (_lock)
        {
            if (File.Exists(own))
            {
                return;
            }

            if (Directory.EnumerateDirectories(options.PodsDir).Any(pod => File.Exists(Path.Combine(pod, mark))))
            {
                throw new VolumeException("volume uses the ReadWriteOncePod access mode and is already in use by another pod");
            }

            Directory.CreateDirectory(Path.GetDirectoryName(own)!);
            UnsyncedFile.Write(own, []);
        }
    }
}
