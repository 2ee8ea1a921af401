using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Controllers.Running;
using Kapell.Controllers.Shared;
using Kapell.Core.Volumes;
using Kapell.Machinery;

namespace Kapell.Controllers.Volumes;

/// <summary>
/// Binds claims to volumes, and asks external provisioners for missing volumes. A queue key with a namespace is a claim; one without is a
/// volume.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/volume/persistentvolume</remarks>
internal sealed class VolumeBinder : IReconciler<ObjectKey>
{
    private const string NoProvisioner = "kubernetes.io/no-provisioner";
    private const string ClassIndex = "class";
    private readonly KubeClient _client;
    private readonly Informer _claims;
    private readonly Informer _volumes;
    private readonly Informer _classes;
    private readonly Informer _nodes;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly EventRecorder _events;
    private readonly bool _provisions;

    private VolumeBinder(ControllerContext context)
    {
        _client = context.ClientFor("persistent-volume-binder");
        _events = context.RecorderFor("persistentvolume-controller", _client);
        _queue = context.Queue();
        _provisions = context.Options.ProvisionsVolumes;
        _claims = context.Informers.For(Resources.PersistentVolumeClaims);
        _volumes = context.Informers.For(Resources.PersistentVolumes);
        _classes = context.Informers.For(Resources.StorageClasses);
        _nodes = context.Informers.For(Resources.Nodes);
        _claims.AddIndex(ClassIndex, static c => [VolumeMatch.ClassOf(c) ?? ""]);
        _claims.AddHandler(InformerHandler.ForAll(c =>
        {
            _queue.Add(c.Key);
            if (c.Spec.Text("volumeName") is { Length: > 0 } volume)
            {
                _queue.Add(new ObjectKey("", volume));
            }
        }));
        _volumes.AddHandler(InformerHandler.ForAll(VolumeSeen));
        _volumes.AddHandler(new InformerHandler { OnUpdated = (old, _) => AddClaimOf(old) }); // the previous claim may have lost the volume
        _classes.AddHandler(InformerHandler.ForAll(c =>
        {
            AddWaiting(c.Name);
            if (VolumeAnnotations.IsDefaultClass(c.Annotations))
            {
                AddWaiting("");
            }
        }));
    }

    public string Name => "persistentvolume-binder-controller";

    public static IController Create(ControllerContext context)
    {
        VolumeBinder c = new(context);
        return new QueueController<ObjectKey>(c, c._queue, 1, [c._claims, c._volumes, c._classes, c._nodes], context.LogFor(c.Name));
    }

    public Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation) =>
        key.Namespace.Length > 0 ? ClaimAsync(key, cancellation) : VolumeAsync(key, cancellation);

    private void VolumeSeen(KubeObject volume)
    {
        _queue.Add(volume.Key);
        if (!AddClaimOf(volume))
        {
            AddWaiting(VolumeMatch.ClassOf(volume) ?? "");
        }
    }

    /// <returns>Whether the volume names a claim.</returns>
    private bool AddClaimOf(KubeObject volume)
    {
        if (volume.Spec.Get("claimRef") is not { ValueKind: System.Text.Json.JsonValueKind.Object } claim)
        {
            return false;
        }

        _queue.Add(new ObjectKey(claim.Text("namespace"), claim.Text("name")));
        return true;
    }

    private void AddWaiting(string storageClass)
    {
        foreach (KubeObject claim in _claims.Store.ByIndex(ClassIndex, storageClass).Where(c => !VolumeMatch.IsBound(c)))
        {
            _queue.Add(claim.Key);
        }
    }

    private async Task<ReconcileResult> ClaimAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_claims.Get(key) is not { } claim || claim.IsDeleting)
        {
            return ReconcileResult.Done;
        }

        if (claim.Spec.Text("volumeName") is { Length: > 0 } name)
        {
            await NamedAsync(claim, _volumes.Get(new ObjectKey("", name)), cancellation);
            return ReconcileResult.Done;
        }

        KubeObject? storageClass = VolumeMatch.ClassOf(claim) is { Length: > 0 } wanted ? _classes.Get(new ObjectKey("", wanted)) : null;
        string chosen = claim.Annotations.GetValueOrDefault(VolumeAnnotations.SelectedNode, "");
        KubeObject? node = chosen.Length > 0 ? _nodes.Get(new ObjectKey("", chosen)) : null;
        bool waits = VolumeMatch.WaitsForPod(storageClass) && node is null;
        KubeObject? volume = VolumeMatch.Best(claim,
            waits ? _volumes.List().Where(v => VolumeMatch.IsReservedFor(v, claim)) : _volumes.List(), node);
        if (volume is not null)
        {
            await BindAsync(claim, volume, cancellation);
        }
        else if (!claim.Spec.Has("storageClassName") && !claim.Annotations.ContainsKey(VolumeAnnotations.OldClass)
            && VolumeAnnotations.DefaultClassOf(_classes.List()) is { } usual)
        {
            // Assign a default class that was created after the claim.
            // Kubernetes: pkg/controller/volume/persistentvolume/pv_controller.go assignDefaultStorageClass
            JsonObject changed = claim.ToNode();
            changed.Child("spec")["storageClassName"] = usual;
            await _client.UpdateAsync(Resources.PersistentVolumeClaims, key, changed, cancellation);
        }
        else if (waits)
        {
            _events.Normal(claim, "WaitForFirstConsumer", "waiting for first consumer to be created before binding");
        }
        else
        {
            await ProvisionAsync(claim, storageClass, cancellation);
        }

        return ReconcileResult.Done;
    }

    private async Task NamedAsync(KubeObject claim, KubeObject? volume, CancellationToken cancellation)
    {
        bool wasBound = claim.Annotations.ContainsKey(VolumeAnnotations.BindCompleted);
        if (volume is null && !wasBound)
        {
            return; // The claim is pre-bound to a volume that may be created later.
        }

        if (volume is null || (volume.Spec.Has("claimRef") && !VolumeMatch.IsReservedFor(volume, claim)))
        {
            if (wasBound && claim.Status.Text("phase") != "Lost")
            {
                _events.Warning(claim, "ClaimLost", "Bound claim has lost its PersistentVolume. Data on the volume is lost!");
                await SetPhaseAsync(Resources.PersistentVolumeClaims, claim, "Lost", cancellation);
            }

            return;
        }

        await BindAsync(claim, volume, cancellation);
    }

    /// <summary>Binds the volume first, then the claim. The steps are idempotent, so the next sync completes a partial binding.</summary>
    private async Task BindAsync(KubeObject claim, KubeObject volume, CancellationToken cancellation)
    {
        if (volume.Spec.Get("claimRef").Text("uid") != claim.Uid)
        {
            JsonObject json = volume.ToNode();
            if (!volume.Spec.Has("claimRef"))
            {
                json.Child("metadata").Child("annotations")[VolumeAnnotations.BoundByController] = "yes";
            }

            json.Child("spec")["claimRef"] = new JsonObject
            {
                ["apiVersion"] = "v1", ["kind"] = "PersistentVolumeClaim", ["namespace"] = claim.Namespace, ["name"] = claim.Name,
                ["uid"] = claim.Uid,
                ["resourceVersion"] = claim.ResourceVersion,
            };
            volume = await _client.UpdateAsync(Resources.PersistentVolumes, volume.Key, json, cancellation);
        }

        await SetPhaseAsync(Resources.PersistentVolumes, volume, "Bound", cancellation);
        if (!VolumeMatch.IsBound(claim))
        {
            JsonObject json = claim.ToNode();
            JsonObject annotations = json.Child("metadata").Child("annotations");
            annotations[VolumeAnnotations.BindCompleted] = "yes";
            if (claim.Spec.Text("volumeName").Length == 0)
            {
                annotations[VolumeAnnotations.BoundByController] = "yes";
                json.Child("spec")["volumeName"] = volume.Name;
            }

            claim = await _client.UpdateAsync(Resources.PersistentVolumeClaims, claim.Key, json, cancellation);
        }

        JsonObject bound = claim.ToNode();
        JsonObject status = bound.Child("status");
        status["phase"] = "Bound";
        status["accessModes"] = volume.Spec.Get("accessModes").Node();
        if (!claim.Status.Has("capacity"))
        {
            status["capacity"] = volume.Spec.Get("capacity").Node();
        }

        if (!JsonNode.DeepEquals(status, claim.Status.Object()))
        {
            await _client.UpdateStatusAsync(Resources.PersistentVolumeClaims, claim.Key, bound, cancellation);
        }
    }

    private async Task ProvisionAsync(KubeObject claim, KubeObject? storageClass, CancellationToken cancellation)
    {
        if (storageClass is null)
        {
            string wanted = VolumeMatch.ClassOf(claim) ?? "";
            if (wanted.Length > 0)
            {
                _events.Warning(claim, "ProvisioningFailed", $"storageclass.storage.k8s.io \"{wanted}\" not found");
            }
            else
            {
                _events.Normal(claim, "FailedBinding", "no persistent volumes available for this claim and no storage class is set");
            }

            return;
        }

        string provisioner = storageClass.Root.Text("provisioner");
        if (provisioner == NoProvisioner || !_provisions)
        {
            _events.Normal(claim, "FailedBinding", "no persistent volumes available for this claim and no storage class can make one");
            return;
        }

        if (claim.Annotations.GetValueOrDefault(VolumeAnnotations.Provisioner) != provisioner)
        {
            JsonObject json = claim.ToNode();
            JsonObject annotations = json.Child("metadata").Child("annotations");
            annotations[VolumeAnnotations.Provisioner] = provisioner;
            annotations[VolumeAnnotations.OldProvisioner] = provisioner;
            await _client.UpdateAsync(Resources.PersistentVolumeClaims, claim.Key, json, cancellation);
        }

        _events.Normal(claim, "ExternalProvisioning",
            $"Waiting for a volume to be created either by the external provisioner '{provisioner}' or manually by the system " +
            "administrator. If volume creation is delayed, please verify that the provisioner is running and correctly registered.");
    }

    private async Task<ReconcileResult> VolumeAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_volumes.Get(key) is not { } volume)
        {
            return ReconcileResult.Done;
        }

        if (!volume.Spec.Has("claimRef"))
        {
            await SetPhaseAsync(Resources.PersistentVolumes, volume, "Available", cancellation);
            return ReconcileResult.Done;
        }

        System.Text.Json.JsonElement reference = volume.Spec.Get("claimRef");
        if (reference.Text("uid").Length == 0)
        {
            // Pre-bound to a claim that is not bound yet.
            await SetPhaseAsync(Resources.PersistentVolumes, volume, "Available", cancellation);
            return ReconcileResult.Done;
        }

        ObjectKey owner = new(reference.Text("namespace"), reference.Text("name"));
        KubeObject? claim = _claims.Get(owner) ?? await FindAsync(owner, cancellation);
        if (claim?.Uid == reference.Text("uid"))
        {
            return ReconcileResult.Done; // the claim's sync completes the binding
        }

        if (volume.Status.Text("phase") is not ("Released" or "Failed"))
        {
            // A Released volume is deleted by its provisioner, or with reclaim policy Retain waits for an administrator.
            await SetPhaseAsync(Resources.PersistentVolumes, volume, "Released", cancellation);
        }

        return ReconcileResult.Done;
    }

    /// <summary>Reads the claim from the API server: releasing a volume because of a stale cache could delete its data.</summary>
    private async Task<KubeObject?> FindAsync(ObjectKey claim, CancellationToken cancellation)
    {
        try
        {
            return await _client.GetAsync(Resources.PersistentVolumeClaims, claim, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return null;
        }
    }

    private async Task SetPhaseAsync(GroupVersionResource resource, KubeObject o, string phase, CancellationToken cancellation)
    {
        if (o.Status.Text("phase") != phase)
        {
            JsonObject json = o.ToNode();
            json.Child("status")["phase"] = phase;
            await _client.UpdateStatusAsync(resource, o.Key, json, cancellation);
        }
    }
}
