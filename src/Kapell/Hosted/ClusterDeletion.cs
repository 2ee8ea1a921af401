using System.Text.Json.Nodes;
using Kapell.Cli.Settings;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using static Kapell.Cli.Hosted.ClusterNamespace;

namespace Kapell.Cli.Hosted;

/// <summary><c>kapell cluster delete</c>.</summary>
internal sealed class ClusterDeletion(ClusterNamespace space, TextWriter output, bool isDryRun = false)
{
    private string IsDeleted => isDryRun ? "would be deleted" : "is deleted";

    /// <param name="abandonsVolumes">True gives up the applications' files on node pods without a claim.</param>
    public async Task DeleteAsync(string name, bool purges, bool abandonsVolumes)
    {
        if ((purges ? await space.FindAsync(name) : await space.GetAsync(name)) is not { } cluster)
        {
            await PurgeAsync(name, null);
            return;
        }

        string[] unsaved = await NodesWithoutClaimsAsync(cluster);
        if (purges)
        {
            await DemandRightToPurgeAsync(cluster);
        }
        else
        {
            await DemandRestorableAsync(cluster, abandonsVolumes ? [] : unsaved);
        }

        // The volume of a copy that has never served goes while its source exists. It would hide that from the next restore.
        bool hidesSource = !purges && IsUnusedCopy(cluster) && (await space.ClaimsAsync()).Any(claim => claim.Name == cluster.SourceClaim);
        DeleteOptions same = new()
        {
            DryRun = isDryRun,
            PreconditionUid = cluster.Object.Uid,
            PreconditionResourceVersion = hidesSource ? cluster.Object.ResourceVersion : "",
        };
        try
        {
            await space.Client.DeleteAsync(HostedCluster.Resource, cluster.Object.Key, same, default);
        }
        catch (StatusException e) when (e.IsConflict)
        {
            throw new UpException($"cluster {name} has just changed, and is not deleted", $"kapell cluster list{space.Flag}, then again");
        }

        if (unsaved.Length > 0)
        {
            output.WriteLine($"the applications' volumes end with the node pods {string.Join(", ", unsaved)}");
        }

        if (purges || hidesSource)
        {
            output.WriteLine($"cluster {name} {IsDeleted}");
            await PurgeAsync(name, cluster);
            return;
        }

        if (!cluster.HasServed || await ClaimsOfAsync(cluster) is [])
        {
            output.WriteLine(ClusterHints.Address($"cluster {name} {IsDeleted}; it has no data to restore\n"
                + $"  next: kapell cluster list{space.Flag} shows the volumes that are left"));
            return;
        }

        // A volume that was taken over need not be the newest of this name.
        string volume = cluster.TakesOver ? $" --volume {cluster.Volume}" : "";
        output.WriteLine(ClusterHints.Address($"cluster {name} {IsDeleted}; its volume {cluster.Volume} stays\n"
            + $"  next: kapell cluster restore {name}{space.Flag}{volume} brings it back, and kapell cluster delete {name}{space.Flag} "
            + "--purge deletes its volumes"));
    }

    private static bool IsUnusedCopy(HostedCluster cluster) => cluster.Object.Spec.Has("from") && !cluster.HasServed;

    /// <summary>Refuses a deletion that no restore could undo.</summary>
    private async Task DemandRestorableAsync(HostedCluster cluster, string[] unsaved)
    {
        string again = $"kapell cluster delete {cluster.Name}{space.Flag}";
        bool endsData = MessageOf(cluster, "Degraded").Contains("ends with its pod", StringComparison.Ordinal);
        if (await ClaimsOfAsync(cluster) is { } claims)
        {
            endsData = claims.Any(static c => c.IsDeleting) && 2 * claims.Count(static c => !c.IsDeleting) <= claims.Length;
        }

        if (endsData)
        {
            throw new UpException($"cluster {cluster.Name} is not deleted: its claim is being deleted, so its data would end with its pod",
                $"set the reclaim policy of the claim's volume to Retain, and bind it again; or give the data up with {again} --purge");
        }

        if (unsaved.Length > 0)
        {
            throw new UpException($"cluster {cluster.Name} is not deleted: no restore brings back its applications' volumes on the node "
                + $"pods {string.Join(", ", unsaved)}", $"copy their files; then {again} --abandon-volumes");
        }
    }

    /// <summary>The nodes whose volumes would end with their pods; all with volumes, for a user who may not look.</summary>
    public async Task<string[]> NodesWithoutClaimsAsync(HostedCluster cluster)
    {
        if (cluster.NodesWithVolumes is [])
        {
            return [];
        }

        try
        {
            KubeObject[] claims = await space.NodeClaimsAsync();
            IReadOnlyList<KubeObject> pods = await space.ListAsync(Resources.Pods, TenantObjects.NodeLabel);
            bool IsSaved(KubeObject pod) => NodeClaims.IsMountedBy(pod) && claims.Any(claim => claim.Name == pod.Name);
            return [.. cluster.NodesWithVolumes.Where(node => pods.Any(pod => pod.Name == cluster.PodOfNode(node) && !IsSaved(pod)))];
        }
        catch (StatusException e) when (e.Code == 403)
        {
            return cluster.NodesWithVolumes;
        }
    }

    /// <summary>The claims of the store's members, also those that are being deleted.</summary>
    /// <returns>Null if the user may not list claims.</returns>
    private async Task<KubeObject[]?> ClaimsOfAsync(HostedCluster cluster)
    {
        string[] members = cluster.Object.Status.Long("replicas") == 1 ? [cluster.Volume] : cluster.ReplicaNames;
        try
        {
            return [.. (await space.ListAsync(Resources.PersistentVolumeClaims, "")).Where(claim => members.Contains(claim.Name))];
        }
        catch (StatusException e) when (e.Code == 403)
        {
            return null;
        }
    }

    /// <summary>Fails before the Cluster is deleted if its volume could not follow.</summary>
    private async Task DemandRightToPurgeAsync(HostedCluster cluster)
    {
        foreach (GroupVersionResource resource in (GroupVersionResource[])[Resources.Secrets, Resources.PersistentVolumeClaims])
        {
            try
            {
                await space.Client.DeleteAsync(resource, cluster.Named(cluster.Volume), new DeleteOptions { DryRun = true }, default);
            }
            catch (StatusException e) when (e.IsNotFound)
            {
                // Authorization comes before the look-up, so the right is proven.
            }
        }
    }

    /// <param name="deleted">The Cluster that this command has deleted; null if there was none.</param>
    private async Task PurgeAsync(string name, HostedCluster? deleted)
    {
        // The original of a copy that has never served may have the same name, and must survive the clean-up.
        bool takesAll = deleted is null || !IsUnusedCopy(deleted);
        bool IsMeant(KubeObject part) => VolumeOf(part) == deleted?.Volume || (takesAll && part.Labels[HostedCluster.Label] == name);

        // Keys are listed by themselves, because their claim may be gone, or may never have been made.
        KubeObject[] ofNodes = await space.NodeClaimsAsync();
        KubeObject[] claims = [.. (await space.ClaimsAsync()).Concat(ofNodes).Where(IsMeant)];
        KubeObject[] secrets = [.. await ListSecretsAsync([deleted?.Volume, .. claims.Select(VolumeOf)])];
        KubeObject[] keys = [.. secrets.Where(secret => secret.Root.Get("data").Has(TenantKeys.TokenName) && IsMeant(secret))];
        if (deleted is null && claims.Length + keys.Length == 0)
        {
            throw space.NoSuch(name);
        }

        await PassOnRotationsAsync(keys, secrets.Except(keys));
        HostedCluster[] others = [.. (await space.ListAsync()).Where(c => c.Object.Uid != deleted?.Object.Uid)];
        bool LacksFiles(HostedCluster copy) => MessageOf(copy, "Degraded").Contains(NodeClaims.Missing, StringComparison.Ordinal)
            || ofNodes.Any(c => VolumeOf(c) == copy.Volume && NodeClaims.SinceOf(c) is null);
        bool StillCopies(HostedCluster copy) => !copy.HasServed || (copy.CopiesVolumes && LacksFiles(copy));
        foreach (IGrouping<string, KubeObject> volume in claims.Concat(keys).GroupBy(VolumeOf))
        {
            if (others.Any(c => c.Volume == volume.Key || (c.Source == volume.Key && StillCopies(c))))
            {
                output.WriteLine($"the volume {volume.Key} stays, because another cluster needs it");
                continue;
            }

            foreach (KubeObject part in volume)
            {
                GroupVersionResource resource = keys.Contains(part) ? Resources.Secrets : Resources.PersistentVolumeClaims;
                await space.Client.DeleteAsync(resource, part.Key, new() { PreconditionUid = part.Uid, DryRun = isDryRun }, default);
            }

            HostedCluster? fork = Array.Find(others, c => c.Source == volume.Key && c.Object.Status.Text("phase") != Phases.Sleeping);
            output.WriteLine($"the volume {volume.Key} {IsDeleted}, with its backups and keys"
                + (fork is null ? "" : $"; its disk is freed once the fork {fork.Name} has slept or restarted"));
        }
    }

    /// <summary>Tells the remaining volumes with the same CA of the last rotation, so that restoring one keeps it.</summary>
    private async Task PassOnRotationsAsync(KubeObject[] purged, IEnumerable<KubeObject> remaining)
    {
        TenantKeys[] leaving = [.. purged.Select(TenantKeys.Find).OfType<TenantKeys>()];
        foreach (KubeObject secret in remaining)
        {
            if (TenantKeys.Find(secret) is not { } keys)
            {
                continue;
            }

            long last = leaving.Where(other => other.Authority == keys.Authority).Append(keys).Max(static k => k.Generation);
            if (last > keys.Generation && !isDryRun)
            {
                JsonObject patch = new() { ["data"] = (keys with { Generation = last }).ToData() };
                patch.ObjectOrNew("metadata")["resourceVersion"] = secret.ResourceVersion;
                await space.Client.MergeAsync(Resources.Secrets, secret.Key, patch, default);
            }
        }
    }

    /// <param name="known">The volumes whose Secrets are read one by one, for a user who may not list Secrets.</param>
    private async Task<IEnumerable<KubeObject>> ListSecretsAsync(IEnumerable<string?> known)
    {
        try
        {
            return await space.ListAsync(Resources.Secrets, HostedCluster.Label);
        }
        catch (StatusException e) when (e.Code == 403)
        {
            KubeObject?[] secrets = await Task.WhenAll(known.OfType<string>().Distinct().Select(space.FindSecretAsync));
            return secrets.OfType<KubeObject>().Where(HostedCluster.IsLasting);
        }
    }
}
