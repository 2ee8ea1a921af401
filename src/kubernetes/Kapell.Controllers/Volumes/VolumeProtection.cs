using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Pods;
using Kapell.Machinery;

namespace Kapell.Controllers.Volumes;

/// <summary>
/// Keeps the protection finalizer on a claim until no pod uses it, and on a volume until it is no longer bound. It also maintains the
/// Unused condition of bound claims.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/volume/pvcprotection, pkg/controller/volume/pvprotection</remarks>
internal sealed class VolumeProtection : IReconciler<ObjectKey>
{
    private const string PodIndex = "claim";
    private static readonly TimeSpan ForbiddenPause = TimeSpan.FromMinutes(10);
    private readonly KubeClient _client;
    private readonly TimeProvider _time;
    private readonly GroupVersionResource _resource;
    private readonly ProtectionFinalizer _finalizer;
    private readonly Informer _objects;
    private readonly Informer? _pods;

    private VolumeProtection(ControllerContext context, string name, GroupVersionResource resource, string finalizer,
        WorkQueue<ObjectKey> queue)
    {
        Name = name;
        _client = context.ClientFor(name);
        _time = context.Time;
        _resource = resource;
        _finalizer = new ProtectionFinalizer(_client, resource, finalizer);
        _objects = context.Informers.For(resource);
        _objects.AddHandler(InformerHandler.ForAll(o => queue.Add(o.Key)));
        if (resource == Resources.PersistentVolumeClaims)
        {
            _pods = context.Informers.For(Resources.Pods);
            _pods.AddIndex(PodIndex, static p => ClaimsOf(p).Select(c => c.ToString()));
            _pods.AddHandler(InformerHandler.ForAll(p =>
            {
                foreach (ObjectKey claim in ClaimsOf(p))
                {
                    queue.Add(claim);
                }
            }));
        }
    }

    public string Name { get; }

    public static IController CreateForClaims(ControllerContext context) =>
        Create(context, "pvc-protection-controller", Resources.PersistentVolumeClaims, "kubernetes.io/pvc-protection");

    public static IController CreateForVolumes(ControllerContext context) =>
        Create(context, "pv-protection-controller", Resources.PersistentVolumes, "kubernetes.io/pv-protection");

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_objects.Get(key) is not { } o || await _finalizer.SyncAsync(o, () => IsUsedAsync(o, cancellation), cancellation))
        {
            return ReconcileResult.Done;
        }

        return _pods is not null && o.Status.Text("phase") == "Bound" ? await MarkUseAsync(o, _pods, cancellation) : ReconcileResult.Done;
    }

    /// <summary>Updates a claim's Unused condition. Every non-terminal pod that names the claim uses it, even an unscheduled one.</summary>
    private async Task<ReconcileResult> MarkUseAsync(KubeObject claim, Informer pods, CancellationToken cancellation)
    {
        bool unused = pods.Store.ByIndex(PodIndex, claim.Key.ToString()).All(static p => p.IsFinished());
        if (unused == (claim.Condition("Unused").Text("status") == "True"))
        {
            return ReconcileResult.Done;
        }

        JsonObject json = claim.ToNode();
        (string value, string reason, string message) = unused ? ("True", "NoPodsUsingPVC", "No pods are currently referencing this PVC")
            : ("False", "PodUsingPVC", "A pod is currently referencing this PVC");
        Conditions.Set(json.Child("status"), "Unused", value, reason, message, _time.GetUtcNow(), withUpdateTime: false);
        try
        {
            await _client.UpdateStatusAsync(_resource, claim.Key, json, cancellation);
            return ReconcileResult.Done;
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return ReconcileResult.Done;
        }
        catch (StatusException e) when (e.Code == 403)
        {
            // An older API server's default role does not allow persistentvolumeclaims/status: retry until the server is upgraded.
            return ReconcileResult.After(ForbiddenPause);
        }
    }

    private static QueueController<ObjectKey> Create(ControllerContext context, string name, GroupVersionResource resource,
        string finalizer)
    {
        WorkQueue<ObjectKey> queue = context.Queue();
        VolumeProtection c = new(context, name, resource, finalizer, queue);
        return new QueueController<ObjectKey>(c, queue, 1, c._pods is { } pods ? [c._objects, pods] : [c._objects], context.LogFor(name));
    }

    private static IEnumerable<ObjectKey> ClaimsOf(KubeObject pod) =>
        PodReferences.ClaimsOf(pod) is { Count: > 0 } claims ? claims.Select(claim => new ObjectKey(pod.Namespace, claim)) : [];

    private async Task<bool> IsUsedAsync(KubeObject o, CancellationToken cancellation)
    {
        if (_pods is null)
        {
            return o.Status.Text("phase") == "Bound";
        }

        return _pods.Store.ByIndex(PodIndex, o.Key.ToString()).Any(pod => Holds(pod, o)) || await IsUsedByUncachedPodAsync(o, cancellation);
    }

    /// <summary>Lists the pods from the API server, because the informer may not have a pod that was just scheduled.</summary>
    private async Task<bool> IsUsedByUncachedPodAsync(KubeObject claim, CancellationToken cancellation) =>
        (await _client.ListAsync(Resources.Pods, claim.Namespace, ListOptions.None, cancellation)).Items.Any(pod => Holds(pod, claim));

    /// <summary>
    /// True if a scheduled pod keeps the claim. Its phase does not matter: the kubelet unmounts volumes after the pod has failed. The claim
    /// of an ephemeral volume is released once the kubelet is done with the pod, whose foreground deletion would otherwise wait for it.
    /// </summary>
    private static bool Holds(KubeObject pod, KubeObject claim)
    {
        bool isShutDown = pod.IsDeleting && pod.Metadata.Long("deletionGracePeriodSeconds", -1) == 0;
        bool isOwner = claim.Metadata.Items("ownerReferences").Any(o => o.Bool("controller") && o.Text("uid") == pod.Uid);
        return pod.NodeName().Length > 0 && pod.Spec.Items("volumes").Any(volume => volume.Has("ephemeral")
            ? !isShutDown && isOwner && $"{pod.Name}-{volume.Text("name")}" == claim.Name
            : volume.Get("persistentVolumeClaim").Text("claimName") == claim.Name);
    }
}
