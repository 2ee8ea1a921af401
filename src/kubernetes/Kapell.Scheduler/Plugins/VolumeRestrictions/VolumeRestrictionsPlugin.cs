using Kapell.Client.Informers;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.VolumeRestrictions;

/// <summary>
/// Rejects conflicting uses of the same in-tree disk on one node, and allows only one pod in the cluster to use a ReadWriteOncePod claim.
/// </summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/volumerestrictions</remarks>
internal sealed class VolumeRestrictionsPlugin(Informer claims) : IFilterPlugin, ICyclePlugin
{
    private readonly HashSet<string> _exclusive = new(StringComparer.Ordinal);
    private readonly InTreeDisks _disks = new();
    private bool _isTaken;

    public string Name => "VolumeRestrictions";

    public void Begin(PodInfo pod, IReadOnlyCollection<NodeInfo> nodes)
    {
        _disks.Reset(pod.Object);
        _exclusive.Clear();
        foreach (string name in ClaimsOf(pod.Object))
        {
            if (claims.Get(new ObjectKey(pod.Object.Namespace, name))?.Spec.Items("accessModes")
                .Any(static m => m.GetString() == "ReadWriteOncePod") == true)
            {
                _exclusive.Add(name);
            }
        }

        _isTaken = _exclusive.Count > 0
            && nodes.Any(n => n.Pods.Any(p => p.Object.Namespace == pod.Object.Namespace && ClaimsOf(p.Object).Any(_exclusive.Contains)));
    }

    public bool Minds(PodInfo pod, NodeInfo node) => _exclusive.Count > 0;

    public bool Concerns(PodInfo pod) => _isTaken || !_disks.IsEmpty;

    public bool MayHelp(PodInfo pod, ClusterChange change) =>
        change.Node is not null || change.Gone?.Object.Spec.Has("volumes") == true || change.IsAboutVolumes;

    public FilterResult Filter(PodInfo pod, NodeInfo node)
    {
        if (_isTaken)
        {
            return FilterResult.Unschedulable(
                "node has pod using PersistentVolumeClaim with the same name and ReadWriteOncePod access mode");
        }

        return !_disks.IsEmpty && node.Pods.Any(p => _disks.ConflictWith(p.Object))
            ? FilterResult.Unschedulable("node(s) had no available disk") : FilterResult.Fits;
    }

    private static IEnumerable<string> ClaimsOf(KubeObject pod) => pod.Spec.Items("volumes")
        .Select(v => v.Has("ephemeral") ? $"{pod.Name}-{v.Text("name")}" : v.Get("persistentVolumeClaim").Text("claimName"))
        .Where(static n => n.Length > 0);
}
