using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Volumes;
using Kapell.Core.Volumes;
using Kapell.Kubelet.LocalPath;
using Kapell.Lifecycle;
using Kapell.Machinery;
using static Kapell.Hosting.Decisions.NodeClaims;
using HostedCluster = Kapell.Hosting.Decisions.HostedCluster;

namespace Kapell.Cluster.Restoring;

/// <summary>Finds the data of a restored claim: in its retained volume, on a node's disk, or in the backup.</summary>
/// <param name="node">The name of this server's node.</param>
internal sealed class ClaimRestore(
    BackupObjects backup, KubeClient live, BackupVolumes files, NodeVolumes nodes, string node, TimeProvider time, bool isDryRun)
{
    /// <summary>The flag of <c>kapell restore</c> that sets <see cref="AllowsEmpty"/>.</summary>
    public const string EmptyFlag = "allow-empty-volumes";

    /// <summary>The flag that says which files a deleted claim gets, and its values for <see cref="AllowsMixed"/> and no undo.</summary>
    public const string FilesFlag = "files", Newest = "newest", OfBackup = "backup";

    /// <summary>The annotations of a finished binding. With them, the binder would take a new claim for lost.</summary>
    private static readonly string[] Binding = [VolumeAnnotations.BindCompleted, VolumeAnnotations.BoundByController,
        VolumeAnnotations.SelectedNode, VolumeAnnotations.Provisioner, VolumeAnnotations.OldProvisioner];

    private readonly SavedGroups _groups = new(backup.Client, files);

    /// <summary>True if a claim whose files are lost comes back empty. Otherwise it is refused.</summary>
    public bool AllowsEmpty { get; init; }

    /// <summary>The same for the claims of hosted clusters. One that comes from its bucket has no files for its nodes.</summary>
    public bool AllowsEmptyHosted { get; init; }

    /// <summary>True prefers the folder of a deleted volume to the backup's copy, which lacks all later writes.</summary>
    public bool IsUndo { get; init; }

    /// <summary>True lets an undo give the claims of one pod files of different moments.</summary>
    public bool AllowsMixed { get; init; }

    public KeptFiles Kept => field ??= new(backup, live, files, nodes, node, IsUndo, isDryRun);

    public ChangedClaims Changed => field ??= new(_groups, live, files, isDryRun);

    private RequestOptions Options => new() { DryRun = isDryRun };

    public static void Unbind(JsonObject claim) => Array.ForEach(Binding, name => claim.Object("metadata", "annotations")?.Remove(name));

    /// <summary>Reserves a volume for a claim that is about to be created, and makes the claim bind to it.</summary>
    /// <param name="isNamed">True if the user has named this claim, and so wants its files even beside newer ones of its pod.</param>
    /// <returns>Where the data comes from; empty for a claim that never had a volume.</returns>
    /// <exception cref="UpException">The volume exists but cannot be taken, or its files are lost.</exception>
    public async Task<string> PrepareAsync(JsonObject claim, bool isNamed, CancellationToken stopping)
    {
        Unbind(claim);
        ObjectKey key = new("", claim["spec"].Text("volumeName"));
        if (key.Name.Length == 0)
        {
            return "";
        }

        JsonObject reference = ReferenceTo(claim["metadata"].Text("name"));
        KubeObject? saved = await BackupObjects.FindAsync(backup.Client, Resources.PersistentVolumes, key, stopping);
        if (saved is not null && OtherClaimOf(saved, reference) is { } owner)
        {
            // A claim that was copied from another one names the same volume, and never binds.
            throw new UpException($"it never had its volume {key.Name}, which belongs to the claim {owner}", "create this claim by hand");
        }

        if (await BackupObjects.FindAsync(live, Resources.PersistentVolumes, key, stopping) is { } retained)
        {
            await ReserveAsync(retained, reference, stopping);
            string? refilled = files.IsSaved(key.Name) ? await RefillAsync(retained, isNamed, stopping) : null;
            return refilled ?? $"with its volume {key.Name}, which still exists";
        }

        return (saved is null ? null : await TryCreateAsync(saved, reference, stopping)) ?? MakeEmpty(claim, key.Name);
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

        if (!VolumeRelocation.IsLocalPath(saved))
        {
            return !IsDeletedWithClaim(saved);
        }

        if (files.IsSaved(key.Name) || files.IsOnDisk(key.Name) || files.IsKept(key.Name, WantedDeletion.Last))
        {
            return true;
        }

        return LocalClaims.Of(await Kept.FollowMoveAsync(saved, stopping)) is { } local
            && await Kept.LookElsewhereAsync(local, stopping) is { } content
            && (content == VolumeContent.Files || await nodes.IsKeptAsync(local, WantedDeletion.Last, stopping));
    }

    /// <summary>Brings back the lost files or the deleted volume of a claim that exists.</summary>
    /// <param name="isNamed">True if the user has named this claim, and so wants its files even beside newer ones of its pod.</param>
    /// <returns>What was done; null if nothing is lost.</returns>
    /// <exception cref="UpException">The files are lost and not in the backup, or the claim's node cannot be asked.</exception>
    public async Task<string?> MendAsync(KubeObject claim, bool isNamed, CancellationToken stopping)
    {
        string name = claim.Spec.Text("volumeName");
        if (name.Length == 0)
        {
            return null;
        }

        ObjectKey key = new("", name);
        KubeObject? volume = await BackupObjects.FindAsync(live, Resources.PersistentVolumes, key, stopping);
        string? bound = claim.Status.Text("phase") == "Lost" ? await BindAgainAsync(claim, volume, stopping) : null;
        return (volume is null ? null : await RefillAsync(volume, isNamed, stopping)) ?? bound;
    }

    /// <param name="volume">The volume that the lost claim names, if somebody has created it anew.</param>
    private async Task<string?> BindAgainAsync(KubeObject claim, KubeObject? volume, CancellationToken stopping)
    {
        ObjectKey key = new("", claim.Spec.Text("volumeName"));
        JsonObject reference = ReferenceTo(claim.Name);
        reference["uid"] = claim.Uid;
        if ((volume ?? await BackupObjects.FindAsync(backup.Client, Resources.PersistentVolumes, key, stopping)) is not { } known
            || !known.Spec.Get("claimRef").Has("name") || OtherClaimOf(known, reference) is not null)
        {
            return null;
        }

        if (volume is not null)
        {
            if (volume.Spec.Get("claimRef").Text("uid").Length > 0)
            {
                return null;
            }

            JsonObject patch = new()
            {
                ["metadata"] = new JsonObject { ["resourceVersion"] = volume.ResourceVersion },
                ["spec"] = new JsonObject { ["claimRef"] = reference },
            };
            await live.PatchAsync(Resources.PersistentVolumes, key, PatchKind.Merge, patch, Options, stopping);
            return $"it is bound again to its volume {key.Name}";
        }

        if (!VolumeRelocation.IsLocalPath(known) || LocalClaims.Of(known) is not { } local
            || await Kept.FindPresentAsync(local, stopping) is not { } home)
        {
            return await TryCreateAsync(known, reference, stopping) is { } note ? $"it is bound again, {note}" : null;
        }

        JsonObject fresh = ObjectRestore.Fresh(known.ToNode()), spec = fresh.ObjectOrNew("spec");
        (spec["claimRef"], spec["nodeAffinity"]) = (reference, VolumeHold.Affinity(home, hold: null));
        fresh.Object("metadata", "annotations")?.Remove(VolumeHold.OldCopy);
        await live.CreateAsync(Resources.PersistentVolumes, new ObjectKey("", ""), fresh, Options, stopping);
        return $"it is bound again, with the files that are still on {home}";
    }

    private JsonObject ReferenceTo(string claim) => new()
    {
        ["apiVersion"] = "v1",
        ["kind"] = "PersistentVolumeClaim",
        ["namespace"] = backup.Namespace.Name,
        ["name"] = claim,
    };

    /// <summary>Creates a saved volume again, with its files.</summary>
    /// <returns>Where the files come from; null if they are lost.</returns>
    private async Task<string?> TryCreateAsync(KubeObject saved, JsonObject reference, CancellationToken stopping)
    {
        saved = await Kept.FollowMoveAsync(saved, stopping);
        if (!AllowsMixed)
        {
            await Kept.RefuseMixedAsync(saved, stopping);
        }

        JsonObject volume = ObjectRestore.Fresh(saved.ToNode());
        volume.ObjectOrNew("spec")["claimRef"] = reference;
        string? note = !VolumeRelocation.IsLocalPath(saved) ? null
            : await TryReturnAsync(saved, stopping) ?? await TryMoveHereAsync(saved, volume.ObjectOrNew("spec"), stopping);
        if (note is null && IsDeletedWithClaim(saved))
        {
            return null;
        }

        await live.CreateAsync(Resources.PersistentVolumes, new ObjectKey("", ""), volume, Options, stopping);
        return note ?? $"with its volume {saved.Name}, whose storage is not in the backup and must still exist";
    }

    private async Task<string?> RefillAsync(KubeObject volume, bool isNamed, CancellationToken stopping)
    {
        if (LocalClaims.Of(volume) is not { IsProvisioned: true } claim)
        {
            return null;
        }

        if (claim.Node != node && !files.IsShared && await IsRemovedAsync(claim.Node, stopping))
        {
            if (!files.IsSaved(claim.Volume) && !AllowsEmpty)
            {
                throw new UpException($"{claim.Node} is removed, and the backup has none of its files",
                    $"choose one from before its loss; --{EmptyFlag} does without");
            }

            await (isDryRun ? Task.CompletedTask : TakeOverAsync(claim, stopping));
            Changed.Rewound.Add(claim);
            return files.IsSaved(claim.Volume) ? $"{claim.Node} is removed, so its files come from the backup to {node}"
                : $"EMPTY on {node}: {claim.Node} is removed, and the backup has none of its files";
        }

        try
        {
            VolumeContent content = await LookAsync(claim, stopping);
            bool isSaved = files.IsSaved(claim.Volume);
            if (content == VolumeContent.Files || (content == VolumeContent.Empty && !isSaved))
            {
                return null;
            }

            // Beside a saved copy, only a deletion of this same claim counts. The cluster was then restored to before it.
            if ((IsUndo || !isSaved) && await Kept.TryUndeleteAsync(volume, claim.Node == node ? null : claim, stopping))
            {
                Changed.Refilled.Add(claim);
                return $"its files on {claim.Node} are back as they were when it was deleted";
            }

            if (!isSaved)
            {
                string note = await StartEmptyAsync(claim, stopping);
                Changed.Refilled.Add(claim);
                return note;
            }

            if (!isNamed && await FindNewerCompanionAsync(claim, stopping) is { } newer)
            {
                if (content == VolumeContent.Empty)
                {
                    return null; // The application may have emptied the folder itself, as it does with a queue.
                }

                string together = $"kapell volumes restore {claim.Name} {newer} gives both the files of one moment";
                string alone = $"--only {claim.Name.Replace("/", "/pvc/", StringComparison.Ordinal)}";
                throw new UpException(
                    $"its folder on {claim.Node} is lost, and the backup's files may not fit the newer ones of its pod's claim {newer}",
                    volume.Status.Text("phase") == "Bound" ? $"{together}; for this claim alone, name it with {alone}"
                        : $"name it with {alone}; then {together}");
            }

            await WriteAsync(claim, stopping);
            Changed.Rewound.Add(claim);
            Changed.Refilled.Add(claim);
            return $"its lost files on {claim.Node} come from the backup";
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            if (!files.IsSaved(claim.Volume))
            {
                return null; // The backup has nothing to give to that node.
            }

            throw new UpException($"its files on {claim.Node} cannot be checked or written: {Polling.Reason(e)}",
                $"run the same command again. If that node is lost, first kapell remove {claim.Node} --abandon-volumes: "
                    + "the backup's files then come to this server");
        }
    }

    private async Task<VolumeContent> LookAsync(LocalClaim claim, CancellationToken stopping) =>
        claim.Node == node ? files.Look(claim.Volume) : await nodes.LookAsync(claim, stopping);

    /// <summary>Looks for another claim of the same pod that still has its files, so that the restore leaves it as it is.</summary>
    /// <returns>That claim's name; null if there is none.</returns>
    private async Task<string?> FindNewerCompanionAsync(LocalClaim claim, CancellationToken stopping)
    {
        foreach (KubeObject saved in await _groups.SavedCompanionsAsync(claim, stopping))
        {
            if (!Changed.Rewound.Exists(rewound => rewound.Volume == saved.Name)
                && await BackupObjects.FindAsync(live, Resources.PersistentVolumes, saved.Key, stopping) is { } volume
                && LocalClaims.Of(volume) is { } other && await LookAsync(other, stopping) == VolumeContent.Files)
            {
                return other.Name;
            }
        }

        return null;
    }

    /// <summary>Puts the backup's files of a claim on its node.</summary>
    private async Task WriteAsync(LocalClaim claim, CancellationToken stopping)
    {
        if (isDryRun)
        {
            return;
        }

        WriteLimit? ofKept = await Kept.FindLimitAsync(claim, stopping);
        if (claim.Node == node)
        {
            await files.RestoreAsync(claim.Volume, Known(ofKept, files.LimitOn(node, role: "")), stopping);
            return;
        }

        WriteLimit ofServer = files.LimitOn(node, role: $", where they are unpacked for {claim.Node}");
        await files.SendAsync(claim, nodes, Known(ofKept, await nodes.FindLimitAsync(claim.Node, stopping), ofServer), stopping);

        static WriteLimit[] Known(params WriteLimit?[] limits) => [.. limits.OfType<WriteLimit>()];
    }

    /// <summary>Gives a claim whose folder is missing an empty one.</summary>
    /// <exception cref="UpException">The user has not allowed that.</exception>
    private async Task<string> StartEmptyAsync(LocalClaim claim, CancellationToken stopping)
    {
        string why = $"its files on {claim.Node} are lost, and the backup has none";
        if (!AllowsEmpty)
        {
            throw new UpException(why, $"if it had moved to another node: kapell volumes move {claim.Name} NODE. "
                + $"Or choose a backup with volumes; --{EmptyFlag} does without");
        }

        try
        {
            if (!isDryRun)
            {
                await files.MakeEmptyAsync(claim, claim.Node == node ? null : nodes, stopping);
            }
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            throw new UpException($"{why}; its empty folder cannot be made: {Polling.Reason(e)}", "run the same command again");
        }

        return $"EMPTY: {why}";
    }

    /// <summary>A Node that was only deleted comes back with its kubelet, and with newer files.</summary>
    private async Task<bool> IsRemovedAsync(string name, CancellationToken stopping) =>
        await BackupObjects.FindAsync(live, Resources.Nodes, new ObjectKey("", name), stopping) is null
        && await BackupObjects.FindAsync(live, Resources.ConfigMaps, JoinRights.RemovedNodes, stopping) is { } removals
        && removals.Root.Get("data").Has(name);

    /// <summary>Restores a removed node's volume on this server, and only then ties it here.</summary>
    private async Task TakeOverAsync(LocalClaim claim, CancellationToken stopping)
    {
        if (files.IsOnDisk(claim.Volume))
        {
            throw new UpException($"{files.PathOf(claim.Volume)} has files, which may be newer than the backup's",
                $"kapell volumes move {claim.Name} {node} takes them; or move that folder away, and run the same command again");
        }

        HeldClaims held = new(live, nodes, new ClaimGroup([claim], []), limit: TimeSpan.Zero, time)
        {
            Receiver = node,
            InPlace = new HashSet<LocalClaim> { claim },
            ReplacesFiles = true,
        };
        await held.TakeOverAsync(stopping);
        try
        {
            await (files.IsSaved(claim.Volume) ? WriteAsync(claim with { Node = node }, stopping)
                : files.MakeEmptyAsync(claim with { Node = node }, null, stopping));
        }
        catch
        {
            await held.GiveUpAsync();
            throw;
        }

        await held.ReleaseAsync(node, CancellationToken.None);
    }

    private static bool IsDeletedWithClaim(KubeObject volume) => volume.Spec.Text("persistentVolumeReclaimPolicy") == "Delete"
        && volume.Annotations.ContainsKey(VolumeAnnotations.ProvisionedBy);

    /// <returns>Null if the volume is free, or is for the claim of the reference.</returns>
    private static ObjectKey? OtherClaimOf(KubeObject volume, JsonObject reference)
    {
        JsonElement holder = volume.Spec.Get("claimRef");
        ObjectKey held = new(holder.Text("namespace"), holder.Text("name"));
        return held.Name.Length > 0 && held != new ObjectKey(reference.Text("namespace"), reference.Text("name")) ? held : null;
    }

    private async Task ReserveAsync(KubeObject volume, JsonObject reference, CancellationToken stopping)
    {
        if (OtherClaimOf(volume, reference) is { } held)
        {
            throw new UpException($"its volume {volume.Name} now belongs to the claim {held}", "create this claim by hand");
        }

        // The provisioner may be halfway through deleting the files.
        if (volume.IsDeleting || (volume.Spec.Get("claimRef").Text("uid").Length > 0 && IsDeletedWithClaim(volume)))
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

    /// <summary>Unbinds a claim whose files are lost.</summary>
    /// <exception cref="UpException">The user has not allowed that.</exception>
    private string MakeEmpty(JsonObject claim, string volume)
    {
        string why = $"its volume {volume} was deleted, and neither its node nor the backup gives its files";
        bool isOfHosted = claim.Object("metadata", "labels")?.ContainsKey(HostedCluster.Label) == true;
        if (!AllowsEmpty && !(AllowsEmptyHosted && isOfHosted))
        {
            throw new UpException(why, "start its node if that is down, or join it again if it was removed: its volumes/.deleted may have "
                + $"them. Or choose a backup with volumes; --{EmptyFlag} does without");
        }

        claim.ObjectOrNew("spec").Remove("volumeName");
        if (claim.Object("metadata", "annotations") is { } marks && marks.ContainsKey(SinceAnnotation))
        {
            // Without the annotation, a fork's claim would be filled again with its original's files.
            marks[SinceAnnotation] = KubeTime.Format(time.GetUtcNow());
        }

        return $"EMPTY: {why}";
    }

    /// <summary>Puts a volume's files back on the other node that had them, because its pods may be tied to that node.</summary>
    /// <returns>Null if this server had the volume or has files of it, which may be newer, or its node gets none.</returns>
    private async Task<string?> TryReturnAsync(KubeObject saved, CancellationToken stopping)
    {
        if (LocalClaims.Of(saved) is not { } claim || await Kept.LookElsewhereAsync(claim, stopping) is not { } content)
        {
            return null;
        }

        // In an undo, the volume's own node has the newest files, and a folder on this server is what an earlier restore has left.
        WantedDeletion exact = new(saved.Spec.Get("claimRef").Text("uid"), IsExact: true);
        if (files.IsOnDisk(claim.Volume) && !files.IsShared
            && !(IsUndo && (content == VolumeContent.Files || await Kept.HasKeptAsync(claim, exact, stopping))))
        {
            return null;
        }

        if (content == VolumeContent.Files)
        {
            return $"with the files that are still on {claim.Node}";
        }

        if (await Kept.TryUndeleteAsync(saved, claim, stopping))
        {
            return $"with its files as they were when it was deleted, on {claim.Node}";
        }

        if (files.IsOnDisk(claim.Volume))
        {
            return null;
        }

        if (!files.IsSaved(claim.Volume))
        {
            return await TryEmptyAsBackupAsync(claim, nodes, stopping);
        }

        bool isKept = await Kept.HasKeptAsync(claim, WantedDeletion.Last, stopping);
        try
        {
            await WriteAsync(claim, stopping);
            Changed.Rewound.Add(claim);
            return FromBackup(claim.Node, isKept);
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            if ((await _groups.CompanionsAsync(claim, stopping)).Length > 0)
            {
                throw new UpException($"{claim.Node} gets its pod's other claims, but has not taken its files: {Polling.Reason(e)}",
                    $"run the same command again; if {claim.Node} is lost, first kapell remove {claim.Node}");
            }

            return null; // The report then names this server as the volume's place.
        }
    }

    /// <summary>Gives a volume that was empty in the backup a folder beside those of its pod's other claims.</summary>
    /// <returns>Null also in an undo, because the volume may have had files at its deletion.</returns>
    private async Task<string?> TryEmptyAsBackupAsync(LocalClaim claim, NodeVolumes? elsewhere, CancellationToken stopping)
    {
        if (IsUndo || !files.Empty.Contains(claim.Volume))
        {
            return null;
        }

        if (!isDryRun)
        {
            await files.MakeEmptyAsync(claim, elsewhere, stopping);
        }

        return $"empty, as it was in the backup, on {claim.Node}";
    }

    /// <param name="isKept">True if the node has kept the volume at another deletion, as after an earlier undo.</param>
    private string FromBackup(string place, bool isKept) => $"with its files from the backup, on {place}" + (isKept && IsUndo
        ? ", which has also kept its folder at another deletion. For that, delete the claim, and choose an --at just before that deletion"
        : "");

    /// <summary>Puts a local-path volume's files on this machine, and points the volume at them.</summary>
    /// <returns>Null if neither this machine nor the backup has any.</returns>
    private async Task<string?> TryMoveHereAsync(KubeObject saved, JsonObject spec, CancellationToken stopping)
    {
        string name = saved.Name;
        string note;
        WantedDeletion exact = new(saved.Spec.Get("claimRef").Text("uid"), IsExact: true);
        if (IsUndo && files.IsOnDisk(name) && files.IsKeptSinceAt(name, exact))
        {
            // A whole restore has unpacked the backup's files after the deletion.
            string aside = isDryRun ? "a folder beside it" : files.ReplaceByKept(name, exact);
            note = $"with its files as they were when it was deleted, on {node}. Those that were in its place are in {aside}";
        }
        else if (files.IsOnDisk(name))
        {
            note = $"with the files that are still in {files.PathOf(name)}";
        }
        else if (await Kept.TryUndeleteAsync(saved, elsewhere: null, stopping))
        {
            note = $"with its files as they were when it was deleted, on {node}";
        }
        else if (files.IsSaved(name))
        {
            await WriteAsync(new LocalClaim("", name, node, IsProvisioned: true), stopping);
            if (LocalClaims.Of(saved) is { } claim)
            {
                Changed.Rewound.Add(claim);
            }

            note = FromBackup(node, files.IsKept(name, WantedDeletion.Last));
        }
        else if (await TryEmptyAsBackupAsync(new LocalClaim("", name, node, IsProvisioned: true), null, stopping) is { } empty)
        {
            note = empty;
        }
        else
        {
            return null;
        }

        spec.ObjectOrNew("local")["path"] = files.PathOf(name);
        VolumeRelocation.TieTo(node, spec);
        return note;
    }
}
