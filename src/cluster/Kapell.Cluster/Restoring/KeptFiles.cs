using System.Text.Json.Nodes;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Core.Pods;
using Kapell.Kubelet.LocalPath;
using Kapell.Lifecycle;
using Kapell.Machinery;

namespace Kapell.Cluster.Restoring;

/// <summary>Finds the files of a backup's claims that nodes still have, in place or among their <see cref="DeletedVolumes"/>.</summary>
/// <param name="node">The name of this server's node.</param>
/// <param name="isUndo">See <see cref="ClaimRestore.IsUndo"/>.</param>
internal sealed class KeptFiles(
    BackupObjects backup, KubeClient live, BackupVolumes files, NodeVolumes nodes, string node, bool isUndo, bool isDryRun)
{
    private readonly HashSet<string> _silentNodes = [];
    private readonly SavedGroups _groups = new(backup.Client, files);

    /// <summary>True if an undo finds the folder of a saved claim on a node, so that the claim needs no room.</summary>
    public async Task<bool> HasFolderAsync(KubeObject claim, CancellationToken stopping)
    {
        ObjectKey key = new("", claim.Spec.Text("volumeName"));
        if (!isUndo || files.IsShared || key.Name.Length == 0
            || await BackupObjects.FindAsync(backup.Client, Resources.PersistentVolumes, key, stopping) is not { } saved
            || LocalClaims.Of(saved) is not { IsProvisioned: true } local || local.Name != $"{claim.Key}")
        {
            return false;
        }

        WantedDeletion wanted = new(saved.Spec.Get("claimRef").Text("uid"), IsExact: files.IsSaved(key.Name));
        return await FindKeeperAsync((await live.ListAsync(Resources.Nodes, "", stopping)).Items, local, wanted, stopping) is not null;
    }

    /// <summary>Refuses all deleted claims of a pod if their node has kept the files of only some.</summary>
    public async Task RefuseMixedAsync(KubeObject saved, CancellationToken stopping)
    {
        if (!isUndo || !files.IsSaved(saved.Name) || LocalClaims.Of(saved) is not { IsProvisioned: true } claim)
        {
            return;
        }

        Task<bool> IsKeptAsync(KubeObject volume) =>
            IsAtHomeAsync(LocalClaims.Of(volume)!, new WantedDeletion(volume.Spec.Get("claimRef").Text("uid"), IsExact: true), stopping);
        foreach (KubeObject other in await _groups.SavedCompanionsAsync(claim, stopping))
        {
            if (await BackupObjects.FindAsync(live, Resources.PersistentVolumes, other.Key, stopping) is not null)
            {
                continue;
            }

            bool isKept = await IsKeptAsync(saved);
            if (isKept != await IsKeptAsync(await FollowMoveAsync(other, stopping)))
            {
                string companion = LocalClaims.Of(other)!.Name;
                throw new UpException($"its pod also uses {companion}, and the node has kept only the files of "
                    + $"{(isKept ? claim.Name : companion)}. They may not fit the backup's older ones of the other claim",
                    $"add --{ClaimRestore.FilesFlag}={ClaimRestore.OfBackup} for files of one moment, as a database needs; "
                        + $"or --{ClaimRestore.FilesFlag}={ClaimRestore.Newest} for the newest of each claim");
            }
        }
    }

    /// <summary>Ties a saved volume to the node that has kept its files at its deletion, in case it had moved after the backup.</summary>
    public async Task<KubeObject> FollowMoveAsync(KubeObject saved, CancellationToken stopping)
    {
        if (LocalClaims.Of(saved) is not { IsProvisioned: true } claim)
        {
            return saved;
        }

        WantedDeletion wanted = new(saved.Spec.Get("claimRef").Text("uid"), IsExact: true);
        bool wantsKept = !files.IsShared && (isUndo || !files.IsSaved(claim.Volume));
        IEnumerable<KubeObject> all = wantsKept ? (await live.ListAsync(Resources.Nodes, "", stopping)).Items : [];
        string? keeper = await FindKeeperAsync(all, claim, wanted, stopping);
        string? silent = all.FirstOrDefault(n => n.Name != claim.Node && (!n.IsReady() || _silentNodes.Contains(n.Name)))?.Name;
        if (keeper is null && isUndo && silent is not null
            && !await IsAtHomeAsync(claim, wanted with { IsExact = files.IsSaved(claim.Volume) }, stopping))
        {
            throw new UpException($"{claim.Node} has not kept its files; if it had moved, they may be on {silent}, which does not answer",
                $"start {silent}; if it is lost, kapell remove {silent}. "
                    + $"--{ClaimRestore.FilesFlag}={ClaimRestore.OfBackup} takes the backup's copy");
        }

        // An empty volume has moved together with its pod's other claims, and must come back beside them.
        if (keeper is null && wantsKept && isUndo && !await IsAtHomeAsync(claim, WantedDeletion.Last, stopping))
        {
            keeper = await FindKeeperAsync(all, claim, WantedDeletion.Last, stopping);
        }

        string home = keeper ?? await FindCompanionsNodeAsync(claim, wanted, stopping) ?? claim.Node;
        if (home == claim.Node && VolumeHold.Of(saved) is null)
        {
            return saved;
        }

        JsonObject moved = saved.ToNode();
        string? unfinishedRestore = VolumeHold.RestoreOf(saved) is null ? null : VolumeHold.Of(saved);
        moved.ObjectOrNew("spec")["nodeAffinity"] = VolumeHold.Affinity(home, hold: unfinishedRestore);
        return KubeObject.From(moved);
    }

    /// <returns>False also for a node that has no local volumes, such as a simulated one, or that does not answer.</returns>
    public async Task<bool> HasKeptAsync(LocalClaim claim, WantedDeletion wanted, CancellationToken stopping)
    {
        try
        {
            return !_silentNodes.Contains(claim.Node) && await nodes.IsKeptAsync(claim, wanted, stopping);
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            _silentNodes.Add(claim.Node);
            return false;
        }
    }

    /// <summary>Takes back the folder that the volume's node has kept, unless the user wants the backup's files.</summary>
    /// <param name="elsewhere">The claim, if another node has the volume.</param>
    public async Task<bool> TryUndeleteAsync(KubeObject volume, LocalClaim? elsewhere, CancellationToken stopping)
    {
        if (!isUndo && files.IsSaved(volume.Name))
        {
            return false;
        }

        try
        {
            WantedDeletion wanted = new(volume.Spec.Get("claimRef").Text("uid"), IsExact: files.IsSaved(volume.Name));
            if (elsewhere is null)
            {
                return isDryRun ? files.IsKept(volume.Name, wanted) : files.TryTakeBack(volume.Name, wanted);
            }

            return await nodes.IsKeptAsync(elsewhere, wanted, stopping)
                && (isDryRun || await nodes.TryTakeBackAsync(elsewhere, wanted, stopping));
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            // The backup's older files must not stand in for these.
            throw new UpException($"its node may have its files, but has not taken them back: {Polling.Reason(e)}",
                "run the same command again");
        }
    }

    /// <returns>Null if the claim is of no other node, or that node does not answer.</returns>
    /// <exception cref="UpException">An undo would pass over the newer files of a node that may come back.</exception>
    public async Task<VolumeContent?> LookElsewhereAsync(LocalClaim claim, CancellationToken stopping)
    {
        if (claim.Node == node)
        {
            return null;
        }

        try
        {
            return await nodes.LookAsync(claim, stopping);
        }
        catch (Exception e) when (Polling.IsTransient(e, stopping))
        {
            if (isUndo && await BackupObjects.FindAsync(live, Resources.Nodes, new ObjectKey("", claim.Node), stopping) is not null)
            {
                throw new UpException($"{claim.Node} may have its newest files, and does not answer: {Polling.Reason(e)}",
                    $"start {claim.Node}; if it is lost, kapell remove {claim.Node}");
            }

            return null;
        }
    }

    /// <summary>Finds the node with the files of a claim that has outlived its volume. The claim may have moved since the backup.</summary>
    /// <returns>Null if no node has any.</returns>
    /// <exception cref="UpException">The node that should have them does not answer.</exception>
    public async Task<string?> FindPresentAsync(LocalClaim claim, CancellationToken stopping)
    {
        async Task<bool> HasFilesAsync(string place) => VolumeContent.Files
            == (place == node ? files.Look(claim.Volume) : await nodes.LookAsync(claim with { Node = place }, stopping));

        ObjectKey key = ClaimGroup.KeyOf(claim.Name);
        string? user = (await live.ListAsync(Resources.Pods, key.Namespace, stopping)).Items
            .Where(pod => pod.Status.Text("phase") == "Running" && PodReferences.ClaimsOf(pod).Contains(key.Name))
            .Select(static pod => pod.Spec.Text("nodeName")).FirstOrDefault();
        IEnumerable<string> all = (await live.ListAsync(Resources.Nodes, "", stopping)).Items.Select(static one => one.Name);
        string expected = user ?? claim.Node;
        foreach (string place in all.Union([node]).OrderBy(place => place != expected))
        {
            try
            {
                if (await HasFilesAsync(place) || place == user)
                {
                    return place;
                }
            }
            catch (Exception e) when (Polling.IsTransient(e, stopping))
            {
                if (place == expected)
                {
                    throw new UpException($"{place} may have its newest files, and does not answer: {Polling.Reason(e)}",
                        $"start {place}; if it is lost, kapell remove {place}");
                }
            }
        }

        return null;
    }

    /// <summary>Finds the first kept folder that a volume's files would cost.</summary>
    public async Task<WriteLimit?> FindLimitAsync(LocalClaim claim, CancellationToken stopping)
    {
        IEnumerable<KeptFolder> all = claim.Node == node ? files.ListKept() : await nodes.ListKeptAsync(claim.Node, stopping);
        foreach (KeptFolder kept in all.Where(kept => kept.Deleted.Claim != DeletedVolumes.Replaced && kept.Deleted.Volume != claim.Volume)
            .OrderBy(static kept => kept.Room))
        {
            string volume = kept.Deleted.Volume;
            KubeObject? saved = await BackupObjects.FindAsync(backup.Client, Resources.PersistentVolumes, new("", volume), stopping);
            bool getsBackupsFiles = !isUndo && files.IsSaved(volume) && backup.Selected
                .Any(o => o.Resource.BuiltIn == "persistentvolumeclaims" && o.Value.Spec.Text("volumeName") == volume);
            if (!getsBackupsFiles)
            {
                string? name = saved is null ? null : LocalClaims.Of(saved)?.Name;
                return WriteLimit.OfKept(claim.Node, kept, name is null ? $"the deleted volume {volume}" : $"the deleted claim {name}");
            }
        }

        return null;
    }

    /// <summary>Returns another node that has a claim of the same pod, unless this claim's own node has its files.</summary>
    private async Task<string?> FindCompanionsNodeAsync(LocalClaim claim, WantedDeletion wanted, CancellationToken stopping)
    {
        foreach (KubeObject saved in files.IsShared ? [] : await _groups.CompanionsAsync(claim, stopping))
        {
            string? place = null;
            if (await BackupObjects.FindAsync(live, Resources.PersistentVolumes, saved.Key, stopping) is { IsDeleting: false } volume)
            {
                place = LocalClaims.Of(volume)?.Node;
            }
            else if (!files.IsSaved(saved.Name))
            {
                // Such a claim can only come back where its files are kept.
                WantedDeletion kept = new(saved.Spec.Get("claimRef").Text("uid"), IsExact: true);
                KubeList all = await live.ListAsync(Resources.Nodes, "", stopping);
                place = await FindKeeperAsync(all.Items, LocalClaims.Of(saved)!, kept, stopping);
            }

            if (place is not null && place != claim.Node)
            {
                return await IsAtHomeAsync(claim, wanted, stopping) ? null : place;
            }
        }

        return null;
    }

    /// <summary>Returns a ready node that has kept a volume at its deletion, and prefers the claim's own.</summary>
    private async Task<string?> FindKeeperAsync(
        IEnumerable<KubeObject> all, LocalClaim claim, WantedDeletion wanted, CancellationToken stopping)
    {
        foreach (string other in all.Where(static n => n.IsReady()).Select(static n => n.Name).OrderBy(name => name != claim.Node))
        {
            if (other == node ? files.IsKept(claim.Volume, wanted) : await HasKeptAsync(claim with { Node = other }, wanted, stopping))
            {
                return other;
            }
        }

        return null;
    }

    /// <summary>True if the claim's own node has its files, in place or among its deleted volumes.</summary>
    private async Task<bool> IsAtHomeAsync(LocalClaim claim, WantedDeletion wanted, CancellationToken stopping)
    {
        if (claim.Node == node)
        {
            return files.IsOnDisk(claim.Volume) || files.IsKept(claim.Volume, wanted);
        }

        return await LookElsewhereAsync(claim, stopping) == VolumeContent.Files || await HasKeptAsync(claim, wanted, stopping);
    }
}
