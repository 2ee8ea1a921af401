using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Devices;
using Kapell.Machinery;

namespace Kapell.Controllers.ResourceClaims;

/// <summary>Creates the ResourceClaims of pods from their templates, and deallocates claims that no pod uses any more.</summary>
/// <remarks>Kubernetes: pkg/controller/resourceclaim</remarks>
internal sealed class ResourceClaimController : IReconciler<ClaimWork>
{
    private const string Owner = "owner";
    private static readonly GroupVersionResource Claims = new("resource.k8s.io", "v1", "resourceclaims");
    private static readonly GroupVersionResource Templates = new("resource.k8s.io", "v1", "resourceclaimtemplates");
    private readonly KubeClient _client;
    private readonly Informer _pods;
    private readonly Informer _claims;
    private readonly Informer _templates;
    private readonly EventRecorder _events;

    private ResourceClaimController(ControllerContext context, WorkQueue<ClaimWork> queue)
    {
        _client = context.ClientFor("resource-claim-controller");
        _events = context.RecorderFor("resource_claim", _client);
        _templates = context.Informers.For(Templates);
        _claims = context.Informers.For(Claims);
        _claims.AddIndex(Owner, Owners.ControllerIndex);
        _pods = context.Informers.For(Resources.Pods);
        _claims.AddHandler(InformerHandler.ForAll(c => queue.Add(new ClaimWork(false, c.Key))));
        _pods.AddHandler(new InformerHandler { OnAdded = Seen, OnUpdated = (_, pod) => Seen(pod), OnDeleted = Release });

        void Seen(KubeObject pod)
        {
            if (ClaimConsumers.IsDone(pod))
            {
                Release(pod);
            }
            else if (PodClaim.Of(pod).Any(static c => c.Claim is null))
            {
                queue.Add(new ClaimWork(true, pod.Key));
            }
        }

        void Release(KubeObject pod)
        {
            foreach (PodClaim claim in PodClaim.Of(pod).Where(static c => c.Claim is { Length: > 0 }))
            {
                queue.Add(new ClaimWork(false, new ObjectKey(pod.Namespace, claim.Claim!)));
            }

            // The scheduler's claims for extended resources are not in the pod's spec.
            foreach (KubeObject claim in _claims.Store.ByIndex(Owner, pod.Uid))
            {
                queue.Add(new ClaimWork(false, claim.Key));
            }
        }
    }

    public string Name => "resourceclaim-controller";

    public static IController Create(ControllerContext context)
    {
        WorkQueue<ClaimWork> queue = new(context.Time);
        ResourceClaimController c = new(context, queue);
        return new QueueController<ClaimWork>(c, queue, context.Options.ConcurrentResourceClaimSyncs, [c._pods, c._claims, c._templates],
            context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ClaimWork key, CancellationToken cancellation)
    {
        if (key.IsPod)
        {
            if (_pods.Get(key.Key) is { IsDeleting: false } pod && !ClaimConsumers.IsDone(pod))
            {
                await MakeAsync(pod, cancellation);
            }
        }
        else if (_claims.Get(key.Key) is { } claim)
        {
            await TidyAsync(claim, cancellation);
        }

        return ReconcileResult.Done;
    }

    private async Task MakeAsync(KubeObject pod, CancellationToken cancellation)
    {
        JsonArray statuses = [];
        ILookup<string?, KubeObject> made =
            _claims.Store.ByIndex(Owner, pod.Uid).ToLookup(static c => c.Annotations.GetValueOrDefault(ClaimMarks.PodClaimName));
        foreach (PodClaim one in PodClaim.Of(pod).Where(static c => c.Claim is null))
        {
            // The claim may exist from an earlier sync that failed before it updated the pod's status.
            KubeObject claim = made[one.Name].FirstOrDefault() ?? await CreateAsync(pod, one, cancellation);
            statuses.Add((JsonNode)new JsonObject { ["name"] = one.Name, ["resourceClaimName"] = claim.Name });
        }

        if (statuses.Count > 0)
        {
            await _client.PatchAsync(
                Resources.Pods, pod.Key, PatchKind.Strategic,
                new JsonObject { ["status"] = new JsonObject { ["resourceClaimStatuses"] = statuses } }, RequestOptions.For("status"),
                cancellation);
        }
    }

    private async Task<KubeObject> CreateAsync(KubeObject pod, PodClaim one, CancellationToken cancellation)
    {
        if (_templates.Get(new ObjectKey(pod.Namespace, one.Template)) is not { } template)
        {
            string why = $"PodResourceClaim {one.Name}: resource claim template \"{one.Template}\" not found";
            _events.Warning(pod, "FailedResourceClaimCreation", why);
            throw new InvalidOperationException(why); // the work queue retries the pod
        }

        JsonElement body = template.Spec;
        JsonObject metadata = body.Get("metadata").Object();
        metadata["generateName"] = $"{pod.Name}-{one.Name}-";
        JsonObject annotations = metadata.ObjectOrNew("annotations");
        annotations[ClaimMarks.PodClaimName] = one.Name;
        metadata["ownerReferences"] = new JsonArray(Owners.ControllerReference(pod));
        return await _client.CreateAsync(Claims, pod.Namespace, new JsonObject
        {
            ["apiVersion"] = "resource.k8s.io/v1", ["kind"] = "ResourceClaim", ["metadata"] = metadata, ["spec"] = body.Get("spec").Node(),
        }, cancellation);
    }

    private async Task TidyAsync(KubeObject claim, CancellationToken cancellation)
    {
        Dictionary<ObjectKey, KubeObject?> pods = [];
        foreach (ObjectKey key in claim.Status.Items("reservedFor").Select(u => new ObjectKey(claim.Namespace, u.Text("name"))))
        {
            pods[key] = _pods.Get(key) ?? await AskAsync(key, cancellation);
        }

        IReadOnlyList<JsonElement> users = ClaimConsumers.Left(claim, pods.GetValueOrDefault);
        bool isFree = users.Count == 0, isReturned = false;
        try
        {
            if (users.Count < claim.Status.Items("reservedFor").Count() || (isFree && claim.IsDeleting && claim.Status.Has("allocation")))
            {
                claim = await _client.UpdateStatusAsync(Claims, claim.Key, ClaimConsumers.With(claim, users), cancellation);
                isReturned = isFree;
            }

            // Remove the finalizer only after deallocation or on deletion: the scheduler adds it just before it writes the allocation.
            if ((isReturned || (isFree && claim.IsDeleting)) && ClaimConsumers.WithoutFinalizer(claim) is { } free)
            {
                claim = await _client.UpdateAsync(Claims, claim.Key, free, cancellation);
            }

            // Delete a generated claim once its pod will never run again.
            if (isFree && !claim.IsDeleting && Owners.ControllerOf(claim) is { Kind: "Pod" } owner
                && _pods.Get(new ObjectKey(claim.Namespace, owner.Name)) is { } pod && pod.Uid == owner.Uid && ClaimConsumers.IsDone(pod))
            {
                await _client.DeleteAsync(Claims, claim.Key, new DeleteOptions { PreconditionUid = claim.Uid }, cancellation);
            }
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            // The claim was deleted concurrently.
        }
    }

    /// <summary>
    /// Reads a pod from the API server: the scheduler may have reserved the claim for a pod that is not in this cache yet.
    /// </summary>
    private async Task<KubeObject?> AskAsync(ObjectKey key, CancellationToken cancellation)
    {
        try
        {
            return await _client.GetAsync(Resources.Pods, key, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return null;
        }
    }
}
