using System.Runtime.Versioning;
using System.Text.Json;
using Kapell.Kubelet.Model;
using Kapell.Kubelet.Pods;
using Kapell.Kubelet.Usage;
using Kapell.Machinery;

namespace Kapell.Kubelet.Server;

/// <summary>The file system usage of one mounted PersistentVolumeClaim.</summary>
internal sealed record ClaimUsage(Pod Pod, string Volume, string Claim, FileSystemUsage Usage);

/// <summary>Measures the file systems of the node and of mounted claims, for <c>/stats/summary</c> and the metrics.</summary>
[SupportedOSPlatform("linux")]
internal sealed class NodeReadings(PodServices services, Func<IEnumerable<PodWorker>> workers)
{
    private readonly FileSystemReader _disks = new(services.FileSystem, services.Time);

    public IEnumerable<PodWorker> Workers => workers();

    public Task<FileSystemUsage?> RootAsync(CancellationToken cancellation) => _disks.ReadAsync(services.Options.RootDir, cancellation);

    public Task<FileSystemUsage?> ImagesAsync(CancellationToken cancellation) =>
        _disks.ReadAsync(services.RuntimeAbilities.ImageFolder is { Length: > 0 } folder ? folder : services.Options.RootDir, cancellation);

    /// <summary>
    /// Measures all mounted claims. A claim backed by a host directory reports its whole file system, like upstream's local volumes.
    /// </summary>
    public async Task<IReadOnlyList<ClaimUsage>> ClaimsAsync(CancellationToken cancellation)
    {
        async Task<ClaimUsage?> ReadAsync(PodWorker worker, JsonElement volume)
        {
            string name = volume.Text("name");
            string claim = volume.Has("ephemeral") ? $"{worker.Pod.Name}-{name}" : volume.Get("persistentVolumeClaim").Text("claimName");
            return claim.Length > 0 && worker.Pod.Names(volume, "volumeMounts") && worker.VolumePaths.TryGetValue(name, out string? path)
                && await _disks.ReadAsync(path, cancellation) is { } usage
                ? new ClaimUsage(worker.Pod, name, claim, usage) : null;
        }

        return [.. (await Task.WhenAll(
            Workers.SelectMany(w => w.Pod.Spec.Items("volumes").Select(v => ReadAsync(w, v))))).OfType<ClaimUsage>()];
    }
}
