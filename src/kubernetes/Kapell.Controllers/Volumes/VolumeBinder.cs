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
    private const string ClassIndex = "class", ClaimIndex = "claim", VolumeIndex = "volume";
    private const string CapacityBeforeResize = "volume.alpha.kubernetes.io/pre-resize-capacity";
    private readonly KubeClient _client;
    private readonly Informer _claims;
    private readonly Informer _volumes;
    private readonly Informer _classes;
    private readonly Informer _nodes;
    private readonly Informer _pods;
    private readonly StrandedClaims _stranded;
    private readonly VolumePhases _phases;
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
        _pods = context.Informers.For(Resources.Pods);
        _stranded = new StrandedClaims(_claims, _nodes, _pods, key => _queue.Add(key));
        _phases = new VolumePhases(_client, _claims, _events);
        _volumes.AddIndex(ClaimIndex, static v => v.Spec.Get("claimRef").Text("uid") is { Length: > 0 } uid ? [uid] : []);
        _claims.AddIndex(VolumeIndex, static c => [c.Spec.Text("volumeName")]);
        _claims.AddIndex(ClassIndex, static c => [VolumeMatch.ClassOf(c) ?? ""]);
        _claims.AddHandler(InformerHandler.ForAll(c =>
        {
            _queue.Add(c.Key);
            foreach (KubeObject volume in _volumes.Store.ByIndex(ClaimIndex, c.Uid))
            {
                _queue.Add(volume.Key);
            }
        }));
        _volumes.AddHandler(InformerHandler.ForAll(VolumeSeen));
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
        Informer[] caches = [c._claims, c._volumes, c._classes, c._nodes, c._pods];
        return new QueueController<ObjectKey>(c, c._queue, 1, caches, context.LogFor(c.Name));
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_claims.Get(key) is { } claim)
        {
            await ClaimAsync(claim, cancellation);
        }
        else if (_volumes.Get(key) is { } volume)
        {
            await _phases.SyncAsync(volume, cancellation);
        }

        return ReconcileResult.Done;
    }

    private void VolumeSeen(KubeObject volume)
    {
        _queue.Add(volume.Key);
        foreach (KubeObject claim in _claims.Store.ByIndex(VolumeIndex, volume.Name))
        {
            _queue.Add(claim.Key);
        }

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

    private Task ClaimAsync(KubeObject claim, CancellationToken cancellation)
    {
        string name = claim.Spec.Text("volumeName");
        KubeObject? named = _volumes.Get(new ObjectKey("", name));
        if (claim.Annotations.ContainsKey(VolumeAnnotations.BindCompleted))
        {
            return KeepBoundAsync(claim, named, cancellation);
        }

        if (claim.IsDeleting)
        {
            return Task.CompletedTask; // A volume that it took now would be reclaimed without ever having been used.
        }

        return name.Length > 0 ? NamedAsync(claim, named, cancellation) : FindVolumeAsync(claim, cancellation);
    }

    private async Task FindVolumeAsync(KubeObject claim, CancellationToken cancellation)
    {
        KubeObject? storageClass = VolumeMatch.ClassOf(claim) is { Length: > 0 } wanted ? _classes.Get(new ObjectKey("", wanted)) : null;
        string chosen = claim.Annotations.GetValueOrDefault(VolumeAnnotations.SelectedNode, "");
        bool isDelayed = VolumeMatch.WaitsForPod(storageClass);

        // The scheduler reserves the volume of a delayed claim. Earlier releases of Kapell's scheduler selected only the node.
        KubeObject? node = storageClass?.Root.Text("provisioner") == NoProvisioner ? _nodes.Get(new ObjectKey("", chosen)) : null;
        IEnumerable<KubeObject> volumes = _volumes.List();
        if (isDelayed && node is null)
        {
            volumes = volumes.Where(v => VolumeMatch.IsReservedFor(v, claim));
        }

        KubeObject? volume = VolumeMatch.Best(claim, volumes, node);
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
            await _client.UpdateAsync(Resources.PersistentVolumeClaims, claim.Key, changed, cancellation);
        }
        else if (isDelayed && chosen.Length == 0)
        {
            _events.Normal(claim, "WaitForFirstConsumer", "waiting for first consumer to be created before binding");
        }
        else if (isDelayed && _stranded.Contains(claim))
        {
            await _client.UpdateAsync(Resources.PersistentVolumeClaims, claim.Key, StrandedClaims.Released(claim), cancellation);
            _events.Warning(claim, "ProvisioningFailed", $"the node {chosen} is down or gone, so the scheduler chooses again");
        }
        else
        {
            await ProvisionAsync(claim, storageClass, cancellation);
        }
    }

    private async Task NamedAsync(KubeObject claim, KubeObject? volume, CancellationToken cancellation)
    {
        if (volume is not null && MayBind(claim, volume))
        {
            await BindAsync(claim, volume, cancellation);
        }
        else
        {
            await SetUnboundAsync(claim, "Pending", cancellation);
        }
    }

    /// <summary>Checks the volume that a claim names, and reports a refusal. If the two name each other, nothing else counts.</summary>
    private bool MayBind(KubeObject claim, KubeObject volume)
    {
        if (VolumeMatch.IsReservedFor(volume, claim))
        {
            return true;
        }

        if (volume.Spec.Has("claimRef"))
        {
            _events.Warning(claim, "FailedBinding", $"volume \"{volume.Name}\" already bound to a different claim.");
            return false;
        }

        if (VolumeMatch.Mismatch(volume, claim) is { } reason)
        {
            _events.Warning(claim, "VolumeMismatch", $"Cannot bind to requested volume \"{volume.Name}\": {reason}");
            return false;
        }

        return true;
    }

    private async Task KeepBoundAsync(KubeObject claim, KubeObject? volume, CancellationToken cancellation)
    {
        bool IsOwn(KubeObject v) => !v.Spec.Has("claimRef") || v.Spec.Get("claimRef").Text("uid") == claim.Uid;

        // The cache of volumes may lag behind the binding.
        bool isLost = claim.Status.Text("phase") == "Lost";
        if (!isLost && (volume is null || !IsOwn(volume)) && claim.Spec.Text("volumeName") is { Length: > 0 } name)
        {
            volume = await _client.FindAsync(Resources.PersistentVolumes, new ObjectKey("", name), cancellation);
        }

        if (volume is not null && IsOwn(volume))
        {
            await BindAsync(claim, volume, cancellation);
            return;
        }

        if (isLost)
        {
            return;
        }

        await SetUnboundAsync(claim, "Lost", cancellation);
        if (volume is null)
        {
            _events.Warning(claim, "ClaimLost", "Bound claim has lost its PersistentVolume. Data on the volume is lost!");
        }
        else
        {
            _events.Warning(claim, "ClaimMisbound", "Two claims are bound to the same volume, this one is bound incorrectly");
        }
    }

    /// <summary>Binds the volume first, then the claim. The steps are idempotent, so the next sync completes a partial binding.</summary>
    private async Task BindAsync(KubeObject claim, KubeObject volume, CancellationToken cancellation)
    {
        if (volume.Spec.Get("claimRef").Text("uid") != claim.Uid)
        {
            // A volume that is bound to a claim which only the cache still has would be released, and perhaps deleted.
            KubeObject? live = await _client.FindAsync(Resources.PersistentVolumeClaims, claim.Key, cancellation);
            if (live?.ResourceVersion != claim.ResourceVersion)
            {
                return;
            }

            volume = await _client.UpdateAsync(Resources.PersistentVolumes, volume.Key, VolumeMatch.BoundTo(volume, claim), cancellation);
        }

        await _phases.SetAsync(volume, "Bound", cancellation);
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

        await WriteStatusAsync(claim, BoundStatus(claim, volume), cancellation);
    }

    /// <summary>Capacity and attributes are copied only when the binding begins: afterwards the resizer writes them.</summary>
    private static JsonObject BoundStatus(KubeObject claim, KubeObject volume)
    {
        JsonObject status = claim.Status.Object();
        string before = status.Text("phase");
        status["phase"] = "Bound";
        status["accessModes"] = volume.Spec.Get("accessModes").Node();
        if (before != "Bound")
        {
            status["capacity"] = volume.Spec.Get("capacity").Node();
            if (Quantity.TryParse(volume.Annotations.GetValueOrDefault(CapacityBeforeResize, ""), out Quantity size))
            {
                status.Child("capacity")["storage"] = size.ToCanonicalString();
            }
        }

        if (before == "Pending")
        {
            status.SetOrRemove("currentVolumeAttributesClassName", volume.Spec.Text("volumeAttributesClassName"));
        }

        return status;
    }

    private Task SetUnboundAsync(KubeObject claim, string phase, CancellationToken cancellation)
    {
        JsonObject status = claim.Status.Object();
        status["phase"] = phase;
        status.Remove("accessModes");
        status.Remove("capacity");
        status.Remove("currentVolumeAttributesClassName");
        return WriteStatusAsync(claim, status, cancellation);
    }

    private async Task WriteStatusAsync(KubeObject claim, JsonObject status, CancellationToken cancellation)
    {
        if (!JsonNode.DeepEquals(status, claim.Status.Object()))
        {
            JsonObject json = claim.ToNode();
            json["status"] = status;
            await _client.UpdateStatusAsync(Resources.PersistentVolumeClaims, claim.Key, json, cancellation);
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
        if (provisioner == NoProvisioner)
        {
            _events.Warning(claim, "ProvisioningFailed", $"no volume plugin matched name: {provisioner}");
            return;
        }

        if (!_provisions)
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
}
