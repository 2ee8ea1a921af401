using System.Runtime.Versioning;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Client.Events;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Component;
using Kapell.Core.Volumes;
using Kapell.Machinery;
using Kapell.Storage;
using Microsoft.Extensions.Logging;

namespace Kapell.Kubelet.LocalPath;

/// <summary>
/// Creates a directory and a PersistentVolume for each claim whose pod is scheduled to this node, and deletes the volume once it is
/// released. The directory then joins the <see cref="DeletedVolumes"/>. A work queue key with a namespace is a claim; one without is a
/// volume.
/// </summary>
[SupportedOSPlatform("linux")]
internal sealed class LocalPathProvisioner : IReconciler<ObjectKey>
{
    public const string Provisioner = LocalPathName.Provisioner;
    private readonly KubeClient _client;
    private readonly EventRecorder _events;
    private readonly string _node;
    private readonly string _folder;
    private readonly VolumesDisk _disk;
    private readonly ILogger _log;
    private readonly Informer _claims;
    private readonly Informer _volumes;
    private readonly Informer _classes;
    private readonly WorkQueue<ObjectKey> _queue;
    private readonly HashSet<string> _held = []; // used by the only worker

    public LocalPathProvisioner(KubeClient client, InformerFactory informers, EventRecorder events, string node, string folder,
        TimeProvider time, ILogger log)
    {
        (_client, _events, _node, _folder, _log) = (client, events, node, folder, log);
        _disk = new VolumesDisk(folder);
        _queue = new WorkQueue<ObjectKey>(time);
        _claims = informers.For(Resources.PersistentVolumeClaims);
        _volumes = informers.For(Resources.PersistentVolumes);
        _classes = informers.For(Resources.StorageClasses);
        _claims.AddHandler(InformerHandler.ForAll(c => _queue.Add(c.Key)));
        _volumes.AddHandler(InformerHandler.ForAll(v => _queue.Add(v.Key)));
    }

    public string Name => "local-path";

    /// <summary>Is called after a directory has joined the <see cref="DeletedVolumes"/>.</summary>
    public Action? OnKept { get; init; }

    public async Task RunAsync(CancellationToken stopping)
    {
        await Task.WhenAll(_claims.WaitForSyncAsync(stopping), _volumes.WaitForSyncAsync(stopping), _classes.WaitForSyncAsync(stopping));
        await new ReconcilerHost<ObjectKey>(this, _queue, _log).RunAsync(1, stopping);
    }

    public async Task<ReconcileResult> ReconcileAsync(ObjectKey key, CancellationToken cancellation)
    {
        if (_disk.WhyGone() is { } gone)
        {
            throw new IOException(gone);
        }

        if (key.Namespace.Length == 0)
        {
            NoticeReplacedFiles(key);
            await RetireOldCopyAsync(_volumes.Get(key), cancellation);
            await UndeleteAsync(_volumes.Get(key), cancellation);
            await DeleteAsync(_volumes.Get(key), cancellation);
        }
        else if (_claims.Get(key) is { IsDeleting: false } claim)
        {
            // A restored claim names its volume from the start, and so never gets the annotation.
            if (claim.Spec.Text("volumeName").Length > 0)
            {
                await GrowAsync(claim, cancellation);
            }
            else if (claim.Annotations.GetValueOrDefault(VolumeAnnotations.Provisioner) == Provisioner)
            {
                await MakeAsync(claim, cancellation);
            }
        }

        return ReconcileResult.Done;
    }

    private async Task MakeAsync(KubeObject claim, CancellationToken cancellation)
    {
        // Any node may provision a claim without a selected node. The volume is named after the claim's UID, so only one succeeds.
        if (claim.Annotations.GetValueOrDefault(VolumeAnnotations.SelectedNode, _node) != _node
            || VolumeMatch.ClassOf(claim) is not { Length: > 0 } name || _classes.Get(new ObjectKey("", name)) is not { } storageClass)
        {
            return;
        }

        if (claim.Spec.Text("volumeMode") == "Block")
        {
            _events.Warning(claim, "ProvisioningFailed",
                $"failed to provision volume with StorageClass \"{name}\": a folder is not a block device; use volumeMode: Filesystem");
            return;
        }

        if (claim.Spec.Has("dataSource") || claim.Spec.Has("dataSourceRef") || claim.Spec.Has("volumeAttributesClassName"))
        {
            _events.Warning(claim, "ProvisioningFailed",
                $"failed to provision volume with StorageClass \"{name}\": a new folder is empty and has no attributes; "
                + "remove dataSource, dataSourceRef and volumeAttributesClassName, or use a CSI driver that supports them");
            return;
        }

        string volume = "pvc-" + claim.Uid;
        string path = Path.Combine(_folder, volume);
        Directory.CreateDirectory(path);
        File.SetUnixFileMode(path, VolumeFolder.Everybody);
        try
        {
            await _client.CreateAsync(Resources.PersistentVolumes, "", Volume(claim, storageClass, volume, path), cancellation);
            _events.Normal(claim, "ProvisioningSucceeded", $"Successfully provisioned volume {volume}");
        }
        catch (StatusException e) when (e.IsAlreadyExists)
        {
            // The volume was already provisioned, by this or another node.
        }
    }

    private JsonObject Volume(KubeObject claim, KubeObject storageClass, string name, string path) => new()
    {
        ["apiVersion"] = "v1", ["kind"] = "PersistentVolume",
        ["metadata"] = new JsonObject { ["name"] = name,
            ["annotations"] = new JsonObject { [VolumeAnnotations.ProvisionedBy] = Provisioner } },
        ["spec"] = new JsonObject
        {
            ["capacity"] = new JsonObject { ["storage"] = claim.Spec.Get("resources", "requests").Text("storage") },
            ["accessModes"] = new JsonArray([.. claim.Spec.Items("accessModes").Select(m => (JsonNode?)m.GetString())]),
            ["persistentVolumeReclaimPolicy"] = storageClass.Root.Text("reclaimPolicy"), ["storageClassName"] = storageClass.Name,
            ["volumeMode"] = "Filesystem",
            ["local"] = new JsonObject { ["path"] = path },
            ["claimRef"] = new JsonObject { ["apiVersion"] = "v1", ["kind"] = "PersistentVolumeClaim", ["namespace"] = claim.Namespace,
                ["name"] = claim.Name, ["uid"] = claim.Uid },
            ["nodeAffinity"] = VolumeHold.Affinity(_node, hold: null),
        },
    };

    /// <summary>Expands a claim. A directory has no size limit, so only the capacity in the volume and the claim is updated.</summary>
    private async Task GrowAsync(KubeObject claim, CancellationToken cancellation)
    {
        Quantity wanted = VolumeMatch.SizeOf(claim.Spec.Get("resources", "requests"));
        if (claim.Status.Text("phase") != "Bound" || wanted.CompareTo(VolumeMatch.SizeOf(claim.Status.Get("capacity"))) <= 0
            || _volumes.Get(new ObjectKey("", claim.Spec.Text("volumeName"))) is not { } volume || !HasData(volume))
        {
            return;
        }

        string size = claim.Spec.Get("resources", "requests").Text("storage");
        await _client.PatchAsync(Resources.PersistentVolumes, volume.Key, PatchKind.Merge, new JsonObject
        {
            ["spec"] = new JsonObject { ["capacity"] = new JsonObject { ["storage"] = size } },
        }, cancellation);
        await _client.PatchAsync(Resources.PersistentVolumeClaims, claim.Key, PatchKind.Merge, new JsonObject
        {
            ["status"] = new JsonObject { ["capacity"] = new JsonObject { ["storage"] = size } },
        }, RequestOptions.For("status"), cancellation);
        _events.Normal(claim, "FileSystemResizeSuccessful", $"the volume's capacity is now {size}");
    }

    /// <summary>The kubelet sets a volume's files aside while a command holds it.</summary>
    private void NoticeReplacedFiles(ObjectKey key)
    {
        if (_volumes.Get(key) is { } volume && VolumeHold.Of(volume) is not null)
        {
            _held.Add(key.Name);
        }
        else if (_held.Remove(key.Name))
        {
            OnKept?.Invoke();
        }
    }

    /// <summary>Puts the folder of a volume that has moved to another node out of the way.</summary>
    private async Task RetireOldCopyAsync(KubeObject? volume, CancellationToken cancellation)
    {
        bool IsOld(KubeObject v) => VolumeHold.HasOldCopyOn(v, _node) && VolumeHold.Of(v) is null && IsHere(v);
        if (volume is null || !IsOld(volume) || !Directory.Exists(Path.Combine(_folder, volume.Name)))
        {
            return;
        }

        // The cache may miss that the volume is moving back.
        if (await _client.FindAsync(Resources.PersistentVolumes, volume.Key, cancellation) is not { } current || !IsOld(current))
        {
            return;
        }

        DateTimeOffset until = _queue.Time.GetUtcNow() + DeletedVolumes.UsualKeep;
        if (VolumeFolder.MayBeOnlyPlace(_folder, current, _node))
        {
            _events.Warning(current, "FormerFilesKept", $"{_node} had files of this volume that may exist nowhere else. "
                + $"They are in {VolumeFolder.SetAside(_folder, volume.Name)} until you delete that folder");
        }
        else if (new DeletedVolumes(_folder).TryKeep(volume.Name, DeletedVolumes.Replaced, until))
        {
            OnKept?.Invoke();
        }
    }

    /// <summary>
    /// Puts a volume's folder back in its place once the cluster is restored to before its deletion, even if no pod mounts it. A volume
    /// that had moved here after the restored time is tied to another node again, but its newest files must not be erased either.
    /// </summary>
    private async Task UndeleteAsync(KubeObject? volume, CancellationToken cancellation)
    {
        if (volume is null || FindUndoneDeletion(volume) is null)
        {
            return;
        }

        // The cache may miss that the volume has just been released.
        if (await _client.FindAsync(Resources.PersistentVolumes, volume.Key, cancellation) is not { } current
            || FindUndoneDeletion(current) is not { } wanted || !new DeletedVolumes(_folder).TryTakeBack(volume.Name, wanted))
        {
            return;
        }

        string kept = $"{_node} had kept the files of this volume since its deletion";
        if (VolumeHold.NodesOf(current).DefaultIfEmpty(_node).Contains(_node))
        {
            _events.Normal(current, "FilesTakenBack", $"{kept}, and uses them again");
        }
        else
        {
            _events.Warning(current, "FilesOnAnotherNode", $"{kept}. They are in {Path.Combine(_folder, volume.Name)} until you delete "
                + $"that folder. If the volume's own folder is missing, kapell volumes move NAMESPACE/CLAIM {_node} takes them");
        }
    }

    /// <returns>Null unless this node lacks the folder of a bound volume, and has kept it among the deleted ones.</returns>
    private WantedDeletion? FindUndoneDeletion(KubeObject volume) =>
        VolumeHold.Of(volume) is null && !Path.Exists(Path.Combine(_folder, volume.Name))
            ? new DeletedVolumes(_folder).FindUndone(volume) : null;

    private async Task DeleteAsync(KubeObject? volume, CancellationToken cancellation)
    {
        if (volume is null || !IsToDelete(volume))
        {
            return;
        }

        // The cache may miss that an administrator has just rescued the volume, with the policy Retain or a new claim.
        try
        {
            volume = await _client.GetAsync(Resources.PersistentVolumes, volume.Key, cancellation);
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            return;
        }

        if (!IsToDelete(volume))
        {
            return;
        }

        string folder = Path.Combine(_folder, volume.Name);
        TimeSpan keep = KeepOf(volume);

        // An undo must not find a folder by its claim if it may be a stale copy, or may not fit the folders of its pod's other claims.
        bool isCurrent = VolumeHold.NodesOf(volume).DefaultIfEmpty(_node).Contains(_node) && VolumeHold.RestoreOf(volume) is null;
        string claim = isCurrent ? volume.Spec.Get("claimRef").Text("uid") : "";
        if (keep > TimeSpan.Zero && new DeletedVolumes(_folder).TryKeep(volume.Name, claim, _queue.Time.GetUtcNow() + keep))
        {
            OnKept?.Invoke();
        }
        else
        {
            FolderTree.Delete(folder);
        }

        try
        {
            await (volume.IsDeleting ? Task.CompletedTask : _client.DeleteAsync(Resources.PersistentVolumes, volume.Key,
                new DeleteOptions { PreconditionUid = volume.Uid }, cancellation));
        }
        catch (Exception e) when (e is not StatusException { Code: 403 or 404 } && volume.Spec.Get("local").Text("path") != folder)
        {
            Directory.CreateDirectory(folder); // by which the next attempt recognizes a volume that has moved
            throw;
        }
    }

    /// <summary>How long the files of a deleted volume stay, by the annotation of its StorageClass.</summary>
    private TimeSpan KeepOf(KubeObject volume)
    {
        KubeObject? storageClass = _classes.Get(new ObjectKey("", volume.Spec.Text("storageClassName")));
        if (storageClass?.Annotations.GetValueOrDefault(DeletedVolumes.Annotation) is not { } text)
        {
            return DeletedVolumes.UsualKeep;
        }

        try
        {
            return GoDuration.Parse(text);
        }
        catch (FormatException)
        {
            _events.Warning(storageClass, "InvalidAnnotation",
                $"{DeletedVolumes.Annotation} must be a duration such as 48h, or 0; the files of {volume.Name} are kept for a week");
            return DeletedVolumes.UsualKeep;
        }
    }

    private bool IsToDelete(KubeObject volume) => volume.Status.Text("phase") == "Released"
        && volume.Spec.Text("persistentVolumeReclaimPolicy") == "Delete" && HasData(volume);

    // All nodes use the same path. Only the node with the data may delete the volume, or its directory would stay for ever. A renamed node
    // has the data under another name.
    private bool HasData(KubeObject volume) => IsHere(volume) && !VolumeHold.HasOldCopyOn(volume, _node)
        && (VolumeHold.NodesOf(volume).DefaultIfEmpty(_node).Contains(_node) || HasFiles(Path.Combine(_folder, volume.Name)));

    private static bool HasFiles(string folder) => Directory.Exists(folder) && Directory.EnumerateFileSystemEntries(folder).Any();

    /// <summary>
    /// True if this provisioner created the volume directly inside the volumes folder. No other path is ever deleted,
    /// whatever a volume's spec says.
    /// </summary>
    private bool IsHere(KubeObject volume) => LocalPathName.FolderOf(volume, _folder) is not null;
}
