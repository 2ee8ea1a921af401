using Kapell.Kubelet.Cri.V1;
using Kapell.Kubelet.Model;

namespace Kapell.Kubelet.Eviction;

/// <summary>Tracks when each image was first seen and last used, and chooses images for garbage collection.</summary>
/// <remarks>Kubernetes: pkg/kubelet/images/image_gc_manager.go</remarks>
internal sealed class ImageUsageTracker(GarbageSettings settings, string sandboxImage)
{
    private Dictionary<string, (DateTimeOffset Seen, DateTimeOffset? Used)> _records = [];

    /// <param name="inUse">Ids and names of the images of all containers, and of pods that are yet to start.</param>
    /// <param name="bytesToFree">0 chooses only the images that are too old.</param>
    /// <returns>The images to remove, least recently used first.</returns>
    public IReadOnlyList<Image> Choose(IReadOnlyList<Image> images, IReadOnlySet<string> inUse, decimal bytesToFree, DateTimeOffset now)
    {
        bool IsUsed(Image image) => image.RepoTags.Concat(image.RepoDigests).Append(image.Id).Any(inUse.Contains);
        _records = images.DistinctBy(static i => i.Id).ToDictionary(static i => i.Id, i =>
            _records.TryGetValue(i.Id, out var before) ? (before.Seen, IsUsed(i) ? now : before.Used)
                : (now, IsUsed(i) ? now : (DateTimeOffset?)null));

        List<Image> chosen = [];
        foreach (Image image in images.Where(i => !IsUsed(i) && !IsKept(i)).OrderBy(i => _records[i.Id].Used)
            .ThenBy(i => _records[i.Id].Seen))
        {
            (DateTimeOffset seen, DateTimeOffset? used) = _records[image.Id];
            if ((bytesToFree > 0 && now - seen >= settings.ImageAgeMin)
                || (settings.ImageAgeMax > TimeSpan.Zero && now - (used ?? seen) > settings.ImageAgeMax))
            {
                chosen.Add(image);
                bytesToFree -= image.Size;
            }
        }

        return chosen;
    }

    // A tagged image without a repo digest was imported locally and cannot be pulled again, so it is kept.
    private bool IsKept(Image image) => image.Pinned || (image.RepoDigests.Count == 0 && image.RepoTags.Count > 0)
        || image.RepoTags.Any(t => t == sandboxImage || t.Contains("/pause:", StringComparison.Ordinal));
}
