using Kapell.Client.Informers;
using Kapell.Core.Pods;
using Kapell.Core.Volumes;
using Kapell.Machinery;
using Kapell.Scheduler.Framework;

namespace Kapell.Scheduler.Plugins.VolumeBinding;

/// <summary>Restricts a pod to nodes where its volumes are accessible or can be provisioned.</summary>
/// <remarks>Kubernetes: pkg/scheduler/framework/plugins/volumebinding</remarks>
internal sealed class VolumeBindingPlugin(
    Informer claims, Informer volumes, Informer classes, StorageCapacities capacities, VolumeBindingWait wait)
    : IFilterPlugin, IReservePlugin
{
    private const string NoProvisioner = "kubernetes.io/no-provisioner";
    private PodInfo? _asked;
    private ObjectKey[] _claimsOfAsked = [];

    public string Name => "VolumeBinding";

    public bool Concerns(PodInfo pod) => Array.Exists(ClaimsOfAsked(pod), c => !IsAnywhere(c));

    public bool MayHelp(PodInfo pod, ClusterChange change) => change.Node is not null || change.IsAboutVolumes;

    public FilterResult Filter(PodInfo pod, NodeInfo node)
    {
        foreach (ObjectKey key in ClaimsOfAsked(pod))
        {
            FilterResult result = Filter(pod.Object, key, node.Node!);
            if (!result.IsFit)
            {
                return result;
            }
        }

        return FilterResult.Fits;
    }

    public void Reserve(PodInfo pod, string node)
    {
        // Nothing to reserve: the volume binder controller chooses the volume for each claim.
    }

    public bool HasWork(PodInfo pod) => Waiting(pod.Object).Any();

    public Task PrepareAsync(PodInfo pod, string node, CancellationToken stopping) =>
        wait.BindAsync([.. Waiting(pod.Object)], node, stopping);

    public void Release(PodInfo pod)
    {
        // Nothing to undo: the claims keep their selected-node annotation until the next attempt replaces it.
    }

    /// <summary>Returns the pod's unbound claims, which wait for a node to be selected.</summary>
    private IEnumerable<KubeObject> Waiting(KubeObject pod) =>
        ClaimsOf(pod).Select(claims.Get).OfType<KubeObject>()
            .Where(static c => !VolumeMatch.IsBound(c) && c.Spec.Text("volumeName").Length == 0);

    /// <summary>True if the claim is bound to a volume without node affinity.</summary>
    private bool IsAnywhere(ObjectKey key) => claims.Get(key) is { IsDeleting: false } claim && VolumeMatch.IsBound(claim)
        && volumes.Get(new ObjectKey("", claim.Spec.Text("volumeName"))) is { } volume && !volume.Spec.Has("nodeAffinity");

    /// <summary>Returns the pod's claims, cached across the nodes of one scheduling cycle.</summary>
    private ObjectKey[] ClaimsOfAsked(PodInfo pod)
    {
        if (!ReferenceEquals(_asked, pod))
        {
            (_asked, _claimsOfAsked) = (pod, [.. ClaimsOf(pod.Object)]);
        }

        return _claimsOfAsked;
    }

    private static IEnumerable<ObjectKey> ClaimsOf(KubeObject pod) =>
        PodReferences.Of(pod).Where(static r => r.Resource == "persistentvolumeclaims").Select(r => new ObjectKey(pod.Namespace, r.Name));

    private FilterResult Filter(KubeObject pod, ObjectKey key, KubeObject node)
    {
        if (claims.Get(key) is not { } claim)
        {
            bool isOwn = pod.Spec.Items("volumes").Any(v => v.Has("ephemeral") && $"{pod.Name}-{v.Text("name")}" == key.Name);
            return FilterResult.Never(
                isOwn ? $"waiting for ephemeral volume controller to create the persistentvolumeclaim \"{key.Name}\""
                    : $"persistentvolumeclaim \"{key.Name}\" not found");
        }

        if (claim.IsDeleting)
        {
            return FilterResult.Never($"persistentvolumeclaim \"{key.Name}\" is being deleted");
        }

        if (claim.Spec.Text("volumeName") is { Length: > 0 } name)
        {
            return volumes.Get(new ObjectKey("", name)) is not { } volume
                ? FilterResult.Never($"persistentvolumeclaim \"{key.Name}\" bound to non-existent persistentvolume \"{name}\"")
                : !VolumeMatch.IsBound(claim) ? FilterResult.Never("pod has unbound immediate PersistentVolumeClaims")
                : VolumeMatch.ReachedFrom(volume, node) ? FilterResult.Fits
                : FilterResult.Never("node(s) didn't match PersistentVolume's node affinity");
        }

        KubeObject? storageClass = VolumeMatch.ClassOf(claim) is { Length: > 0 } wanted ? classes.Get(new ObjectKey("", wanted)) : null;
        if (!VolumeMatch.WaitsForPod(storageClass))
        {
            return FilterResult.Never("pod has unbound immediate PersistentVolumeClaims");
        }

        string chosen = claim.Annotations.GetValueOrDefault(VolumeAnnotations.SelectedNode, "");
        bool isMade = storageClass!.Root.Text("provisioner") != NoProvisioner && (chosen.Length == 0 || chosen == node.Name)
            && IsAllowed(storageClass, node);
        return (isMade && capacities.HasRoom(claim, storageClass, node)) || VolumeMatch.Best(claim, volumes.List(), node) is not null
            ? FilterResult.Fits
            : FilterResult.Never(
                isMade ? "node(s) did not have enough free storage" : "node(s) didn't find available persistent volumes to bind");
    }

    private static bool IsAllowed(KubeObject storageClass, KubeObject node)
    {
        var terms = storageClass.Root.Items("allowedTopologies").ToArray();
        return terms.Length == 0 || terms.Any(t => t.Items("matchLabelExpressions").All(e =>
            node.Labels.TryGetValue(e.Text("key"), out string? value) && e.Items("values").Any(v => v.GetString() == value)));
    }
}
