using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Machinery;

namespace Kapell.Controllers.Volumes;

/// <summary>Knows which nodes have a VolumeAttachment for a volume, including those that the cache does not show yet.</summary>
/// <remarks>Two nodes that mount one disk destroy its file system, and not every driver refuses the second. Not thread-safe.</remarks>
internal sealed class AttachmentHolders
{
    public static readonly GroupVersionResource Attachments = new("storage.k8s.io", "v1", "volumeattachments");
    private const string ByVolume = "volume", ByDisk = "disk";
    private readonly Dictionary<string, string> _lastByDisk = new(StringComparer.Ordinal);
    private readonly Informer _attachments, _volumes;
    private readonly KubeClient _client;

    public AttachmentHolders(Informer attachments, Informer volumes, KubeClient client)
    {
        (_attachments, _volumes, _client) = (attachments, volumes, client);
        attachments.AddIndex(ByVolume, static a => [VolumeOf(a)]);
        volumes.AddIndex(ByDisk, static v => [DiskOf(v)]);
    }

    public static string VolumeOf(KubeObject attachment) => attachment.Spec.Get("source").Text("persistentVolumeName");

    /// <summary>Reserves a volume for the attachment that the caller creates next.</summary>
    /// <returns>Null on success; otherwise the attachment that holds the volume exclusively.</returns>
    public async Task<KubeObject?> ReserveAsync(KubeObject volume, string attachment, string node, CancellationToken cancellation)
    {
        if (volume.Spec.Items("accessModes").Any(static mode => mode.GetString() is "ReadWriteMany" or "ReadOnlyMany"))
        {
            return null;
        }

        string disk = DiskOf(volume);
        KubeObject? holder = _volumes.Store.ByIndex(ByDisk, disk).SelectMany(v => _attachments.Store.ByIndex(ByVolume, v.Name))
            .FirstOrDefault(a => a.Spec.Text("nodeName") != node)
            ?? (_lastByDisk.TryGetValue(disk, out string? last) && last != attachment ? await ReadAsync(last, cancellation) : null);
        if (holder is null)
        {
            foreach (string deleted in _lastByDisk.Keys.Where(other => _volumes.Store.ByIndex(ByDisk, other).Count == 0))
            {
                _lastByDisk.Remove(deleted);
            }

            _lastByDisk[disk] = attachment;
        }

        return holder;
    }

    // Several PersistentVolumes can name one disk.
    private static string DiskOf(KubeObject volume) =>
        $"{volume.Spec.Get("csi").Text("driver")}^{volume.Spec.Get("csi").Text("volumeHandle")}";

    private async Task<KubeObject?> ReadAsync(string attachment, CancellationToken cancellation)
    {
        try
        {
            return await _client.GetAsync(Attachments, new ObjectKey("", attachment), cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return null;
        }
    }
}
