using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.ImageLocality;

/// <summary>
/// Prefers nodes that already have the pod's large images. An image that few nodes have scores less, so that pods do not pile up on those
/// nodes.
/// </summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/imagelocality</remarks>
public sealed class ImageLocalityPlugin(NodeImages images) : IScorePlugin
{
    private const long Megabyte = 1 << 20;
    private const long BytesMin = 23 * Megabyte;
    private const long BytesMaxPerContainer = 1000 * Megabyte;
    private readonly List<(NodeImages.Places Places, long Bytes)> _known = [];
    private long _bytesMax;

    /// <inheritdoc/>
    public string Name => "ImageLocality";

    /// <inheritdoc/>
    public int Weight { get; init; } = 1;

    /// <summary>Returns the number of nodes in the cluster.</summary>
    public required Func<int> NodeCount { get; init; }

    /// <inheritdoc/>
    public bool BeginScore(PodInfo pod, IReadOnlyList<NodeInfo> fitting)
    {
        _known.Clear();
        int containers = 0;
        foreach (string image in pod.Object.Spec.Items("initContainers").Concat(pod.Object.Spec.Items("containers"))
            .Select(static c => c.Text("image")))
        {
            containers++;
            if (images.Of(WithTag(image)) is { } places)
            {
                _known.Add((places, (long)(places.Bytes * ((double)places.Nodes.Count / NodeCount()))));
            }
        }

        _bytesMax = BytesMaxPerContainer * Math.Max(1, containers);
        return _known.Count > 0;
    }

    /// <inheritdoc/>
    public long Score(PodInfo pod, NodeInfo node)
    {
        long bytes = 0;
        foreach ((NodeImages.Places places, long size) in _known)
        {
            bytes += places.Nodes.Contains(node.Name) ? size : 0;
        }

        return IScorePlugin.ScoreMax * (Math.Clamp(bytes, BytesMin, _bytesMax) - BytesMin) / (_bytesMax - BytesMin);
    }

    private static string WithTag(string image) => image.LastIndexOf(':') <= image.LastIndexOf('/') ? image + ":latest" : image;
}
