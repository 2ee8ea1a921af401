using System.Runtime.Versioning;
using System.Text.Json;
using Kapell.Core.Volumes;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Machinery;
using Kapell.Storage;

namespace Kapell.Kubelet.Volumes;

/// <summary>Applies the pod's fsGroup to a volume only once per pod, so that later permission changes by its containers are kept.</summary>
[SupportedOSPlatform("linux")]
internal sealed class VolumeOwnership(KubeletOptions options, IHostFiles files)
{
    /// <param name="volume">The PersistentVolume; null for an inline volume.</param>
    public void Take(Pod pod, string name, string path, KubeObject? volume)
    {
        JsonElement context = pod.Spec.Get("securityContext");
        string mark = Path.Combine(options.PodDir(pod.Uid), VolumeMarks.Folder, VolumeMarks.Owned, name);
        if (!context.Has("fsGroup") || File.Exists(mark))
        {
            return;
        }

        // local-path volumes default to OnRootMismatch: databases refuse group-writable files, and k3s users expect the permissions in such
        // volumes to stay untouched after the first mount.
        bool isOurs = volume?.Annotations.GetValueOrDefault(VolumeAnnotations.ProvisionedBy) == LocalPath.LocalPathProvisioner.Provisioner;
        string policy = context.Text("fsGroupChangePolicy") is { Length: > 0 } given ? given : isOurs ? "OnRootMismatch" : "Always";
        using (OpenFolder open = OpenFolder.Open(path))
        {
            new FileOwner(files, (int)context.Long("fsGroup"), writable: true).TakeAll(open, policy);
        }

        Directory.CreateDirectory(Path.GetDirectoryName(mark)!);
        UnsyncedFile.Write(mark, []);
    }
}
