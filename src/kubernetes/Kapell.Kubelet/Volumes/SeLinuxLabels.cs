using System.Text.Json;
using Kapell.Client;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Runtime;
using Kapell.Machinery;

namespace Kapell.Kubelet.Volumes;

/// <summary>
/// Decides which volumes the runtime gives a container's SELinux label: those that belong to the pod. A host's own folder would break the
/// host with it, and NFS has no labels.
/// </summary>
internal sealed class SeLinuxLabels(IObjectSource objects)
{
    public async Task<bool> AppliesAsync(Pod pod, JsonElement volume, CancellationToken cancellation)
    {
        if (!volume.Has("persistentVolumeClaim") && !volume.Has("ephemeral"))
        {
            return !volume.Has("hostPath") && !volume.Has("nfs") && !volume.Get("csi").Bool("readOnly");
        }

        JsonElement source = volume.Get("persistentVolumeClaim");
        string name = volume.Has("ephemeral") ? $"{pod.Name}-{volume.Text("name")}" : source.Text("claimName");
        return !source.Bool("readOnly")
            && await objects.GetAsync(Resources.PersistentVolumeClaims, pod.Namespace, name, cancellation) is { } claim
            && await objects.GetAsync(Resources.PersistentVolumes, "", claim.Spec.Text("volumeName"), cancellation) is { } bound
            && (bound.Spec.Has("local") || (bound.Spec.Has("csi") && !bound.Spec.Get("csi").Bool("readOnly")));
    }
}
