using Kapell.Client.Informers;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.VolumeZone;

/// <summary>Restricts a pod to the zones and regions in the labels of its volumes.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/volumezone</remarks>
internal sealed class VolumeZonePlugin(Informer claims, Informer volumes) : IFilterPlugin, ICyclePlugin
{
    private const string Zone = "topology.kubernetes.io/zone";
    private const string Region = "topology.kubernetes.io/region";
    private const string OldZone = "failure-domain.beta.kubernetes.io/zone";
    private const string OldRegion = "failure-domain.beta.kubernetes.io/region";
    private static readonly string[] Labels = [OldZone, OldRegion, Zone, Region];
    private readonly List<(string Label, string[] Values)> _places = [];

    public string Name => "VolumeZone";

    public void Begin(PodInfo pod, IReadOnlyCollection<NodeInfo> nodes)
    {
        _places.Clear();
        foreach (string claim in pod.Object.Spec.Items("volumes").Select(static v => v.Get("persistentVolumeClaim").Text("claimName"))
            .Where(static n => n.Length > 0))
        {
            // Unbound claims are handled by the VolumeBinding plugin.
            if (claims.Get(new ObjectKey(pod.Object.Namespace, claim))?.Spec.Text("volumeName") is { Length: > 0 } name
                && volumes.Get(new ObjectKey("", name)) is { } volume)
            {
                _places.AddRange(Labels.Where(volume.Labels.ContainsKey)
                    .Select(l => (l, volume.Labels[l].Split("__", StringSplitOptions.TrimEntries))));
            }
        }
    }

    public bool Minds(PodInfo pod, NodeInfo node) => false;

    public bool Concerns(PodInfo pod) => _places.Count > 0;

    public bool MayHelp(PodInfo pod, ClusterChange change) => change.Node is not null || change.IsAboutVolumes;

    public FilterResult Filter(PodInfo pod, NodeInfo node)
    {
        if (!Labels.Any(node.Node!.Labels.ContainsKey))
        {
            return FilterResult.Fits; // nodes of a single-zone cluster may have no zone labels
        }

        foreach ((string label, string[] values) in _places)
        {
            string now = label switch { OldZone => Zone, OldRegion => Region, _ => label };
            string? place = node.Node.Labels.GetValueOrDefault(label) ?? node.Node.Labels.GetValueOrDefault(now);
            if (place is null || !values.Contains(place))
            {
                return FilterResult.Never("node(s) had no available volume zone");
            }
        }

        return FilterResult.Fits;
    }
}
