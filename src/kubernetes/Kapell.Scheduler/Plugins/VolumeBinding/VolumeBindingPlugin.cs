using System.Collections.Concurrent;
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
    private const string NoVolume = "node(s) didn't find available persistent volumes to bind";
    private readonly ConcurrentDictionary<string, List<ClaimPlan>> _reserved = new(); // by pod UID, until its claims are bound
    private readonly Dictionary<string, List<ClaimPlan>> _plans = []; // of the pod that was last asked about, by node
    private PodInfo? _asked;
    private ObjectKey[] _claimsOfAsked = [];

    public string Name => "VolumeBinding";

    public bool Concerns(PodInfo pod) => Array.Exists(ClaimsOfAsked(pod), c => !IsAnywhere(pod.Object, c));

    public bool MayHelp(PodInfo pod, ClusterChange change) => change.Node is not null || change.IsAboutVolumes;

    public FilterResult Filter(PodInfo pod, NodeInfo node)
    {
        List<KubeObject> waiting = [];
        foreach (ObjectKey key in ClaimsOfAsked(pod))
        {
            KubeObject? claim = claims.Get(key);
            FilterResult result = Filter(pod.Object, key, claim, node.Node!);
            if (!result.IsFit)
            {
                return result;
            }

            if (claim is not null && !VolumeMatch.IsBound(claim))
            {
                waiting.Add(claim);
            }
        }

        List<ClaimPlan> plans = [];
        foreach (KubeObject claim in waiting.OrderBy(static c => VolumeMatch.SizeOf(c.Spec.Get("resources", "requests"))))
        {
            if (Plan(claim, node.Node!, plans) is { } obstacle)
            {
                return FilterResult.Never(obstacle);
            }
        }

        _plans[node.Name] = plans;
        return FilterResult.Fits;
    }

    public void Reserve(PodInfo pod, string node)
    {
        if (ReferenceEquals(_asked, pod) && _plans.GetValueOrDefault(node) is { Count: > 0 } plans)
        {
            _reserved[pod.Uid] = plans;
        }

        _plans.Clear();
    }

    public bool HasWork(PodInfo pod) => _reserved.ContainsKey(pod.Uid);

    public async Task PrepareAsync(PodInfo pod, string node, CancellationToken stopping)
    {
        if (_reserved.TryGetValue(pod.Uid, out List<ClaimPlan>? plans))
        {
            await wait.BindAsync(plans, stopping);
            Release(pod);
        }
    }

    public void Release(PodInfo pod) => _reserved.TryRemove(pod.Uid, out _);

    /// <summary>Adds to <paramref name="plans"/> how the claim gets a volume on the node, or returns why it cannot.</summary>
    private string? Plan(KubeObject claim, KubeObject node, List<ClaimPlan> plans)
    {
        ClaimPlan[] made = [.. _reserved.SelectMany(static r => r.Value), .. plans];
        ClaimPlan? shared = Array.Find(made, p => p.Claim.Uid == claim.Uid);
        string? selected = claim.Annotations.GetValueOrDefault(VolumeAnnotations.SelectedNode);
        string? chosen = shared is { Volume: null } ? shared.Node.Name : selected;
        if (ClassOf(claim) is not { } storageClass)
        {
            return NoVolume;
        }

        bool canProvision = storageClass.Root.Text("provisioner") != NoProvisioner && shared?.Volume is null;
        if (chosen is null || !canProvision)
        {
            HashSet<string?> taken = [.. made.Select(static p => p.Volume?.Name)];
            IEnumerable<KubeObject> free = shared?.Volume is { } same ? [same] : volumes.List().Where(v => !taken.Contains(v.Name));
            if (VolumeMatch.Best(claim, free, node) is { } volume)
            {
                plans.Add(new ClaimPlan(claim, node, volume));
                return null;
            }
        }

        if (!canProvision || (chosen ?? node.Name) != node.Name || !IsAllowed(storageClass, node))
        {
            return NoVolume;
        }

        if (!capacities.HasRoom(claim, storageClass, node))
        {
            return "node(s) did not have enough free storage";
        }

        plans.Add(new ClaimPlan(claim, node, null));
        return null;
    }

    private KubeObject? ClassOf(KubeObject claim) => classes.Get(new ObjectKey("", VolumeMatch.ClassOf(claim) ?? ""));

    /// <summary>True if the pod may use the claim, and it is bound to a volume without node affinity.</summary>
    private bool IsAnywhere(KubeObject pod, ObjectKey key) => claims.Get(key) is { } claim && Unusable(pod, claim) is null
        && VolumeMatch.IsBound(claim)
        && volumes.Get(new ObjectKey("", claim.Spec.Text("volumeName"))) is { } volume && !volume.Spec.Has("nodeAffinity");

    /// <summary>Returns why the pod can use the claim on no node, or null.</summary>
    private static string? Unusable(KubeObject pod, KubeObject claim)
    {
        if (claim.Status.Text("phase") == "Lost")
        {
            return LostVolume(claim);
        }

        if (claim.IsDeleting)
        {
            return $"persistentvolumeclaim \"{claim.Name}\" is being deleted";
        }

        bool isOwner = claim.Metadata.Items("ownerReferences").Any(o => o.Bool("controller") && o.Text("uid") == pod.Uid);
        return !isOwner && IsEphemeral(pod, claim.Name) ? $"PVC {claim.Key} was not created for pod {pod.Key} (pod is not owner)" : null;
    }

    private static string LostVolume(KubeObject claim) =>
        $"persistentvolumeclaim \"{claim.Name}\" bound to non-existent persistentvolume \"{claim.Spec.Text("volumeName")}\"";

    private static bool IsEphemeral(KubeObject pod, string claim) =>
        pod.Spec.Items("volumes").Any(v => v.Has("ephemeral") && $"{pod.Name}-{v.Text("name")}" == claim);

    /// <summary>Returns the pod's claims, cached across the nodes of one scheduling cycle.</summary>
    private ObjectKey[] ClaimsOfAsked(PodInfo pod)
    {
        if (!ReferenceEquals(_asked, pod))
        {
            (_asked, _claimsOfAsked) = (pod, [.. ClaimsOf(pod.Object).Distinct()]);
            _plans.Clear();
        }

        return _claimsOfAsked;
    }

    private static IEnumerable<ObjectKey> ClaimsOf(KubeObject pod) =>
        PodReferences.Of(pod).Where(static r => r.Resource == "persistentvolumeclaims").Select(r => new ObjectKey(pod.Namespace, r.Name));

    private FilterResult Filter(KubeObject pod, ObjectKey key, KubeObject? claim, KubeObject node)
    {
        if (claim is null)
        {
            bool isOwn = IsEphemeral(pod, key.Name);
            return FilterResult.Never(
                isOwn ? $"waiting for ephemeral volume controller to create the persistentvolumeclaim \"{key.Name}\""
                    : $"persistentvolumeclaim \"{key.Name}\" not found");
        }

        if (Unusable(pod, claim) is { } reason)
        {
            return FilterResult.Never(reason);
        }

        string name = claim.Spec.Text("volumeName");
        if (!VolumeMatch.IsBound(claim))
        {
            bool isDelayed = name.Length == 0 && VolumeMatch.WaitsForPod(ClassOf(claim));
            return isDelayed ? FilterResult.Fits : FilterResult.Never("pod has unbound immediate PersistentVolumeClaims");
        }

        if (volumes.Get(new ObjectKey("", name)) is not { } volume)
        {
            return FilterResult.Never(LostVolume(claim));
        }

        bool isReached = VolumeMatch.ReachedFrom(volume, node);
        return isReached ? FilterResult.Fits : FilterResult.Never("node(s) didn't match PersistentVolume's node affinity");
    }

    private static bool IsAllowed(KubeObject storageClass, KubeObject node)
    {
        var terms = storageClass.Root.Items("allowedTopologies").ToArray();
        return terms.Length == 0 || terms.Any(t => t.Items("matchLabelExpressions").All(e =>
            node.Labels.TryGetValue(e.Text("key"), out string? value) && e.Items("values").Any(v => v.GetString() == value)));
    }
}
