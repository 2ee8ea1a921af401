using System.Text.Json;
using Kapell.Client.Informers;
using Kapell.Core.Pods;
using Kapell.Core.Volumes;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.NodeVolumeLimits;

/// <summary>The informers from which a node's attached volumes and its limits are read.</summary>
internal sealed record VolumeSources(Informer CsiNodes, Informer Attachments, Informer Claims, Informer Volumes, Informer Classes,
    OptionalInformer Drivers);

/// <summary>Enforces each CSI driver's limit of volumes per node, as published in the CSINode.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/nodevolumelimits</remarks>
internal sealed class NodeVolumeLimitsPlugin : IFilterPlugin, ICyclePlugin
{
    private const string ByNode = "node";
    private readonly VolumeSources _from;
    private HashSet<DriverVolume> _wanted = [];
    private string[] _required = []; // the pod's drivers that set preventPodSchedulingIfMissing

    public NodeVolumeLimitsPlugin(VolumeSources from)
    {
        _from = from;
        from.Attachments.AddIndex(ByNode, static a => [a.Spec.Text("nodeName")]);
    }

    public string Name => "NodeVolumeLimits";

    public void Begin(PodInfo pod, IReadOnlyCollection<NodeInfo> nodes)
    {
        _wanted = [.. VolumesOf(pod.Object)];
        _required = _wanted.Count == 0 ? [] : [.. _wanted.Select(static w => w.Driver).Distinct()
            .Where(d => _from.Drivers.Get(new ObjectKey("", d))?.Spec.Bool("preventPodSchedulingIfMissing") == true)];
    }

    public bool Minds(PodInfo pod, NodeInfo node) => false;

    public bool Concerns(PodInfo pod) => _wanted.Count > 0;

    public bool MayHelp(PodInfo pod, ClusterChange change) =>
        change.Node is not null || change.Gone is { Claims: > 0 } || change.IsAboutVolumes;

    public FilterResult Filter(PodInfo pod, NodeInfo node)
    {
        KubeObject? limits = _from.CsiNodes.Get(new ObjectKey("", node.Name));
        foreach (string required in _required)
        {
            if (limits?.Spec.Items("drivers").Any(d => d.Text("name") == required) != true)
            {
                return FilterResult.Never($"{required} CSI driver is not installed on the node");
            }
        }

        if (limits is null)
        {
            return FilterResult.Fits;
        }

        // A cheap upper bound. Most nodes are far below the limit, so their volumes need not be resolved.
        int most = _wanted.Count + node.Pods.Sum(static p => p.Claims) + _from.Attachments.Store.ByIndex(ByNode, node.Name).Count;
        HashSet<DriverVolume>? there = null;
        foreach (JsonElement driver in limits.Spec.Items("drivers").Where(static d => d.Get("allocatable").Has("count")))
        {
            string name = driver.Text("name");
            if (most > driver.Get("allocatable").Long("count") && _wanted.Any(w => w.Driver == name))
            {
                there ??= [.. node.Pods.SelectMany(p => VolumesOf(p.Object)),
                    .. _from.Attachments.Store.ByIndex(ByNode, node.Name).SelectMany(Attached)];
                int sum = there.Union(_wanted).Count(v => v.Driver == name);
                if (sum > driver.Get("allocatable").Long("count") && _wanted.Any(w => w.Driver == name && !there.Contains(w)))
                {
                    return FilterResult.Unschedulable("node(s) exceed max volume count");
                }
            }
        }

        return FilterResult.Fits;
    }

    private IEnumerable<DriverVolume> VolumesOf(KubeObject pod) => pod.Spec.Items("volumes").Any()
        ? PodReferences.Of(pod).Where(static r => r.Resource == "persistentvolumeclaims")
            .Select(r => _from.Claims.Get(new ObjectKey(pod.Namespace, r.Name))).OfType<KubeObject>().SelectMany(OfClaim)
        : [];

    /// <summary>Resolves a claim to its CSI volume. An unbound claim is counted for the provisioner of its storage class.</summary>
    private IEnumerable<DriverVolume> OfClaim(KubeObject claim)
    {
        if (_from.Volumes.Get(new ObjectKey("", claim.Spec.Text("volumeName"))) is { } volume)
        {
            return OfVolume(volume);
        }

        string driver = VolumeMatch.ClassOf(claim) is { Length: > 0 } name
            ? _from.Classes.Get(new ObjectKey("", name))?.Root.Text("provisioner") ?? "" : "";
        return driver.Length > 0 ? [new DriverVolume(driver, "claim " + claim.Key)] : [];
    }

    private static IEnumerable<DriverVolume> OfVolume(KubeObject volume) =>
        volume.Spec.Get("csi") is { ValueKind: JsonValueKind.Object } csi ? [new DriverVolume(csi.Text("driver"), csi.Text("volumeHandle"))]
            : [];

    private IEnumerable<DriverVolume> Attached(KubeObject attachment) =>
        _from.Volumes.Get(new ObjectKey("", attachment.Spec.Get("source").Text("persistentVolumeName"))) is { } volume ? OfVolume(volume)
            : [];

    private readonly record struct DriverVolume(string Driver, string Handle);
}
