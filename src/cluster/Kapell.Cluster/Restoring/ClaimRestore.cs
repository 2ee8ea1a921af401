using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Core.Volumes;
using Kapell.Machinery;
using static Kapell.Hosting.Decisions.NodeClaims;

namespace Kapell.Cluster.Restoring;

/// <summary>Finds the data of a restored claim: in its retained volume, on this machine's disk, or in the backup.</summary>
/// <param name="node">The name of this server's node.</param>
internal sealed class ClaimRestore(
    BackupObjects backup, KubeClient live, BackupVolumes files, NodeVolumes nodes, string node, TimeProvider time, bool isDryRun)
{
    /// <summary>The annotations of a finished binding. With them, the binder would take a new claim for lost.</summary>
    private static readonly string[] Binding = [VolumeAnnotations.BindCompleted, VolumeAnnotations.BoundByController,
        VolumeAnnotations.SelectedNode, VolumeAnnotations.Provisioner, VolumeAnnotations.OldProvisioner];

    private RequestOptions Options => new() { DryRun = isDryRun };

    public static void Unbind(JsonObject claim) => Array.ForEach(Binding, name => claim.Object("metadata", "annotations")?.Remove(name));

    /// <summary>Reserves a volume for a claim that is about to be created, and makes the claim bind to it.</summary>
    /// <returns>Where the data comes from; empty for a claim that never had a volume.</returns>
    /// <exception cref="UpException">The volume exists, but cannot be taken.</exception>
    public async Task<string> PrepareAsync(JsonObject claim, CancellationToken stopping)
    {
        Unbind(claim);
        ObjectKey key = new("", claim["spec"].Text("volumeName"));
        if (key.Name.Length == 0)
        {
            return "";
        }

        JsonObject reference = new()
        {
            ["apiVersion"] = "v1",
            ["kind"] = "PersistentVolumeClaim",
            ["namespace"] = backup.Namespace.Name,
            ["name"] = claim["metadata"].Text("name"),
        };
        if (await BackupObjects.FindAsync(live, Resources.PersistentVolumes, key, stopping) is { } retained)
        {
            await ReserveAsync(retained, reference, stopping);
            string? refilled = files.IsSaved(key.Name) ? await RefillAsync(retained, stopping) : null;
            return refilled ?? $"with its volume {key.Name}, which still exists";
        }

        KubeObject? saved = await BackupObjects.FindAsync(backup.Client, Resources.PersistentVolumes, key, stopping);
        bool isHere = saved is not null && VolumeRelocation.IsLocalPath(saved) && (files.IsOnDisk(key.Name) || files.IsSaved(key.Name));
        if (saved is null || (!isHere && IsDeletedWithClaim(saved)))
        {
            claim.ObjectOrNew("spec").Remove("volumeName");
            if (claim.Object("metadata", "annotations") is { } marks && marks.ContainsKey(SinceAnnotation))
            {
                // Without the annotation, a fork's claim would be filled again with its original's files.
                marks[SinceAnnotation] = KubeTime.Format(time.GetUtcNow());
            }

            return $"EMPTY: its volume {key.Name} was deleted, and the backup has none of its files (see --backup-volumes)";
        }

        JsonObject volume = ObjectRestore.Fresh(saved.ToNode());
        volume.ObjectOrNew("spec")["claimRef"] = reference;
        string note = isHere ? await TryReturnAsync(saved, stopping) ?? await MoveHereAsync(key.Name, volume.ObjectOrNew("spec"), stopping)
            : $"with its volume {key.Name}, whose storage is not in the backup and must still exist";
        await live.CreateAsync(Resources.PersistentVolumes, new ObjectKey("", ""), volume, Options, stopping);
        return note;
    }

    public bool IsSaved(string volume) => files.IsSaved(volume);

    /// <summary>False if a saved claim would come back empty.</summary>
    public async Task<bool> HasDataAsync(KubeObject claim, CancellationToken stopping)
    {
        ObjectKey key = new("", claim.Spec.Text("volumeName"));
        if (key.Name.Length == 0
            || await BackupObjects.FindAsync(backup.Client, Resources.PersistentVolumes, key, stopping) is not { } saved)
        {
            return false;
        }

        return VolumeRelocation.IsLocalPath(saved) ? files.IsOnDisk(key.Name) || files.IsSaved(key.Name) : !IsDeletedWithClaim(saved);
    }

    /// <summary>Brings back the lost files of a claim that exists.</summary>
    /// <returns>What was done; null if nothing is lost.</returns>
    /// <exception cref="UpException">The files are lost and not in the backup, or the claim's node cannot be asked.</exception>
    public async Task<string?> MendAsync(KubeObject claim, CancellationToken stopping)
    {
        string name = claim.Spec.Text("volumeName");
        if (name.Length == 0)
        {
            return null;
        }

        KubeObject? volume = await BackupObjects.FindAsync(live, Resources.PersistentVolumes, new ObjectKey("", name), stopping);
        return volume is null ? null : await RefillAsync(volume, stopping);
    }

    private async Task<string?> RefillAsync(KubeObject volume, CancellationToken stopping)
    {
        if (LocalClaims.Of(volume) is not { IsProvisioned: true } claim)
        {
            return null;
        }

        try
        {
            VolumeContent content = claim.Node == node ? files.Look(claim.Volume) : await nodes.LookAsync(claim, stopping);
            bool isSaved = files.IsSaved(claim.Volume);
            if (content == VolumeContent.Files || (content == VolumeContent.Empty && !isSaved))
            {
                return null;
            }

            if (!isSaved)
            {
                throw new UpException($"its files on {claim.Node} are lost, and the backup has none", "choose a backup with volumes");
            }

            if (!isDryRun)
            {
                await (claim.Node == node ? files.RestoreAsync(claim.Volume, stopping) : files.SendAsync(claim, nodes, stopping));
            }

            return $"its lost files on {claim.Node} come from the backup; restart the pods that use it";
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            if (!files.IsSaved(claim.Volume))
            {
                return null; // The backup has nothing to give to that node.
            }

            throw new UpException($"its files on {claim.Node} cannot be checked or written: {Polling.Reason(e)}. If that node is lost, "
                + $"delete the claim and the volume {claim.Volume}: the backup's files then come to this server",
                "run the same command again");
        }
    }

    private static bool IsDeletedWithClaim(KubeObject volume) => volume.Spec.Text("persistentVolumeReclaimPolicy") == "Delete"
        && volume.Annotations.ContainsKey(VolumeAnnotations.ProvisionedBy);

    private async Task ReserveAsync(KubeObject volume, JsonObject reference, CancellationToken stopping)
    {
        JsonElement holder = volume.Spec.Get("claimRef");
        ObjectKey held = new(holder.Text("namespace"), holder.Text("name"));
        if (held.Name.Length > 0 && held != new ObjectKey(reference.Text("namespace"), reference.Text("name")))
        {
            throw new UpException($"its volume {volume.Name} now belongs to the claim {held}", "create this claim by hand");
        }

        // The provisioner may be halfway through deleting the files.
        if (volume.IsDeleting || (holder.Text("uid").Length > 0 && IsDeletedWithClaim(volume)))
        {
            throw new UpException($"its volume {volume.Name} is being deleted",
                $"wait until it is gone, or set its reclaim policy to Retain; if its node is lost: kubectl delete pv {volume.Name}");
        }

        (reference["uid"], reference["resourceVersion"]) = (null, null);
        await live.PatchAsync(Resources.PersistentVolumes, volume.Key, PatchKind.Merge, new JsonObject
        {
            ["metadata"] = new JsonObject { ["resourceVersion"] = volume.ResourceVersion },
            ["spec"] = new JsonObject { ["claimRef"] = reference },
        }, Options, stopping);
    }

    /// <summary>Puts a volume's files back on the other node that had them, because its pods may be tied to that node.</summary>
    /// <returns>Null if this server had the volume or has files of it, which may be newer, or its node does not answer.</returns>
    private async Task<string?> TryReturnAsync(KubeObject saved, CancellationToken stopping)
    {
        if (LocalClaims.Of(saved) is not { } claim || claim.Node == node || files.IsOnDisk(claim.Volume))
        {
            return null;
        }

        try
        {
            if (await nodes.LookAsync(claim, stopping) == VolumeContent.Files)
            {
                return $"with the files that are still on {claim.Node}";
            }

            if (!isDryRun)
            {
                await files.SendAsync(claim, nodes, stopping);
            }

            return $"with its files from the backup, on {claim.Node}";
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            return null; // The report then names this server as the volume's place.
        }
    }

    /// <summary>Puts a local-path volume's files on this machine, and points the volume at them.</summary>
    private async Task<string> MoveHereAsync(string name, JsonObject spec, CancellationToken stopping)
    {
        spec.ObjectOrNew("local")["path"] = files.PathOf(name);
        VolumeRelocation.TieTo(node, spec);

        if (files.IsOnDisk(name))
        {
            return $"with the files that are still in {files.PathOf(name)}";
        }

        if (!isDryRun)
        {
            await files.RestoreAsync(name, stopping);
        }

        return $"with its files from the backup, on {node}";
    }
}
