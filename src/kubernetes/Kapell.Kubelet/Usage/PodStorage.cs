using System.Runtime.Versioning;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Model;
using Kapell.Machinery;

namespace Kapell.Kubelet.Usage;

/// <summary>Disk usage in bytes and inodes.</summary>
internal readonly record struct StorageUse(long Bytes, long Inodes)
{
    public static StorageUse operator +(StorageUse a, StorageUse b) => new(a.Bytes + b.Bytes, a.Inodes + b.Inodes);

    public static StorageUse Sum(IEnumerable<StorageUse> all) => all.Aggregate(default(StorageUse), static (sum, one) => sum + one);
}

/// <summary>A pod's ephemeral storage: writable layers and logs by container, and emptyDir volumes on disk by name.</summary>
internal sealed record PodStorage(
    IReadOnlyDictionary<string, StorageUse> Layers, IReadOnlyDictionary<string, StorageUse> Logs,
    IReadOnlyDictionary<string, StorageUse> Volumes)
{
    private static readonly Dictionary<string, StorageUse> Nothing = [];

    public static PodStorage None { get; } = new(Nothing, Nothing, Nothing);

    public StorageUse Total => StorageUse.Sum([.. Layers.Values, .. Logs.Values, .. Volumes.Values]);

    /// <summary>Measures the pod's log and emptyDir folders. The sizes of writable layers come from the runtime.</summary>
    [SupportedOSPlatform("linux")]
    public static PodStorage Measure(KubeletOptions options, Pod pod, IEnumerable<ContainerUsage> containers) => new(
        containers.GroupBy(static c => c.Name).ToDictionary(static g => g.Key, static g => StorageUse.Sum(g.Select(static c => c.Layer))),
        pod.AllContainers.Select(static c => c.Name).Distinct()
            .ToDictionary(static n => n, n => Of(Path.Combine(options.PodLogDir(pod.Namespace, pod.Name, pod.Uid), n))),
        pod.Spec.Items("volumes").Where(static v => v.Has("emptyDir") && v.Get("emptyDir").Text("medium").Length == 0)
            .Select(static v => v.Text("name")).Distinct()
            .ToDictionary(static n => n, n => Of(Path.Combine(options.PodDir(pod.Uid), "volumes", "kubernetes.io~empty-dir", n))));

    public StorageUse OfContainer(string name) => Layers.GetValueOrDefault(name) + Logs.GetValueOrDefault(name);

    [SupportedOSPlatform("linux")]
    private static StorageUse Of(string folder)
    {
        try
        {
            using OpenFolder open = OpenFolder.Open(folder);
            (long bytes, long inodes) = open.Used();
            return new StorageUse(bytes, inodes);
        }
        catch (IOException) when (!Directory.Exists(folder))
        {
            return default;
        }
    }
}
