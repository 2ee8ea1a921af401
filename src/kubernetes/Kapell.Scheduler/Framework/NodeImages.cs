using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Scheduler.Framework;

/// <summary>An index from container images to the nodes that report them in status.images. Not thread-safe.</summary>
public sealed class NodeImages
{
    private readonly Dictionary<string, Places> _images = new(StringComparer.Ordinal);

    /// <summary>Updates the index for a node that was added, changed or deleted.</summary>
    /// <param name="name">The node's name.</param>
    /// <param name="before">The previous state of the node; null for a new node.</param>
    /// <param name="now">The current state of the node; null for a deleted node.</param>
    public void Set(string name, KubeObject? before, KubeObject? now)
    {
        JsonElement old = before?.Status.Get("images") ?? default, images = now?.Status.Get("images") ?? default;
        if (RawJson.Same(old, images))
        {
            return;
        }

        foreach (string image in (before?.Status.Items("images") ?? []).SelectMany(NamesOf))
        {
            if (_images.TryGetValue(image, out Places? places) && places.Nodes.Remove(name) && places.Nodes.Count == 0)
            {
                _images.Remove(image);
            }
        }

        foreach (JsonElement item in now?.Status.Items("images") ?? [])
        {
            foreach (string image in NamesOf(item))
            {
                if (!_images.TryGetValue(image, out Places? places))
                {
                    _images.Add(image, places = new Places(item.Long("sizeBytes"), new(StringComparer.Ordinal)));
                }

                places.Nodes.Add(name);
            }
        }
    }

    /// <summary>Returns the size and nodes of an image.</summary>
    /// <param name="image">The image name with its tag or digest.</param>
    /// <returns>Null if no node has the image.</returns>
    public Places? Of(string image) => _images.GetValueOrDefault(image);

    private static IEnumerable<string> NamesOf(JsonElement image) => image.Items("names").Select(static n => n.GetString() ?? "");

    /// <summary>The size of an image and the nodes that have it.</summary>
    /// <param name="Bytes">The image's size in bytes.</param>
    /// <param name="Nodes">The names of the nodes.</param>
    public sealed record Places(long Bytes, HashSet<string> Nodes);
}
