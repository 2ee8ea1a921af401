using System.Text.Json;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Volumes;

/// <summary>Mounts NFS volumes. The host needs <c>mount.nfs</c>.</summary>
/// <remarks>Kubernetes: pkg/volume/nfs</remarks>
internal sealed class NfsVolumes(KubeletOptions options, IHostFiles files)
{
    /// <param name="name">The volume's name, used for its folder on the host.</param>
    /// <param name="nfs">The NFS volume source: server, path and readOnly.</param>
    /// <param name="mountOptions">The PersistentVolume's mount options.</param>
    /// <exception cref="IOException">The mount fails.</exception>
    public async Task<string> SetUpAsync(Pod pod, string name, JsonElement nfs, IEnumerable<string> mountOptions,
        CancellationToken cancellation)
    {
        string folder = Path.Combine(options.PodDir(pod.Uid), "volumes", "kubernetes.io~nfs", name), server = nfs.Text("server");
        Directory.CreateDirectory(folder);
        string host = server.Contains(':', StringComparison.Ordinal) && !server.StartsWith('[') ? $"[{server}]" : server;
        string[] all = [.. nfs.Bool("readOnly") ? (string[])["ro"] : [], .. mountOptions];
        await files.MountAsync("nfs", $"{host}:{nfs.Text("path")}", folder, all, cancellation);
        return folder;
    }
}
