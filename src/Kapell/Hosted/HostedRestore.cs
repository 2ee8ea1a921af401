using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cli.Up;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restoring;
using Kapell.Hosting;
using Kapell.Hosting.Decisions;
using Kapell.Machinery;
using Kapell.Storage.Backups;

namespace Kapell.Cli.Hosted;

/// <summary>
/// <c>kapell restore --hosted</c>: brings back each namespace with hosted clusters from a backup of their managing cluster. A cluster
/// whose claims that backup lacks comes from its own bucket, for which the backup has the phrase and the credentials.
/// </summary>
internal sealed class HostedRestore(KubeClient live, BucketOpener openBucket, bool isDryRun, TimeProvider time)
{
    public static BackupCopier Copier(bool isDryRun, BucketOpener open, TimeProvider time) =>
        (backup, live, claimsOf, report, stopping) =>
            new HostedRestore(live, open, isDryRun, time).RunAsync(backup, claimsOf, report, stopping);

    private async Task RunAsync(KubeClient backup, Func<BackupObjects, ClaimRestore> claimsOf, RestoreReport report,
        CancellationToken stopping)
    {
        if (await ListAsync(live, stopping) is null)
        {
            throw new UpException("this cluster hosts none", "kapell down --keep-containers, then kapell up --hosting");
        }

        if (await ListAsync(backup, stopping) is not [_, ..] clusters)
        {
            throw new UpException("the backup has no hosted cluster", "name a backup of the managing cluster");
        }

        foreach (IGrouping<string, HostedCluster> space in clusters.GroupBy(static cluster => cluster.Object.Namespace))
        {
            await TryAsync($"namespaces/{space.Key}", report, async () =>
            {
                report.Note($"namespaces/{space.Key}", $"hosts {string.Join(", ", space.Select(static cluster => cluster.Name))}");
                report.Note("warning", "kubeconfigs that were revoked after this backup can work again; "
                    + $"kapell cluster rotate NAME -n {space.Key} revokes them");
                BackupObjects saved = await BackupObjects.ReadAsync(backup, space.Key, "", "", report, stopping);
                await RestoreAsync(saved, space, claimsOf(saved), report, stopping);
            });
        }
    }

    /// <returns>Null if the cluster lacks the kind.</returns>
    private static async Task<HostedCluster[]?> ListAsync(KubeClient client, CancellationToken stopping)
    {
        try
        {
            KubeList all = await client.ListAsync(HostedCluster.Resource, "", stopping);
            return [.. all.Items.Where(static c => !c.IsDeleting).Select(static c => new HostedCluster(c))];
        }
        catch (StatusException e) when (e.Code == 404)
        {
            return null;
        }
    }

    private static async Task TryAsync(string title, RestoreReport report, Func<Task> work)
    {
        try
        {
            await work();
        }
        catch (Exception e) when (e is UpException or StatusException or HttpRequestException or TimeoutException or InvalidDataException)
        {
            report.Failed(title, ProblemException.Inline(e));
        }
    }

    // The claims of nodes are left out: their files may be in the backup even if the store is not.
    private static bool IsPartOf(HostedCluster cluster, KubeObject item) => item.Uid == cluster.Object.Uid || cluster.Owns(item)
        || (item.Labels.ContainsKey(HostedCluster.Label) && !item.Labels.ContainsKey(TenantObjects.NodeLabel)
            && ClusterNamespace.VolumeOf(item) == cluster.Volume);

    private static KubeObject? Find(BackupObjects saved, string resource, string name) =>
        saved.All.FirstOrDefault(o => o.Resource.BuiltIn == resource && o.Value.Name == name)?.Value;

    /// <summary>The labels and annotations of a saved object that the present one lacks.</summary>
    private static JsonObject MarksOf(KubeObject saved, KubeObject? present)
    {
        JsonObject metadata = [];
        foreach (string field in (string[])["labels", "annotations"])
        {
            JsonElement there = present?.Metadata.Get(field) ?? default;
            foreach ((string key, string value) in saved.Metadata.TextMap(field).Where(mark => !there.Has(mark.Key)))
            {
                metadata.ObjectOrNew(field)[key] = value;
            }
        }

        return metadata;
    }

    private async Task RestoreAsync(BackupObjects saved, IEnumerable<HostedCluster> clusters, ClaimRestore claims, RestoreReport report,
        CancellationToken stopping)
    {
        if (await BackupObjects.FindAsync(live, Resources.Namespaces, saved.Namespace.Key, stopping) is { } present
            && MarksOf(saved.Namespace, present) is { Count: > 0 } marks)
        {
            JsonObject patch = new() { ["metadata"] = marks };
            await live.PatchAsync(Resources.Namespaces, present.Key, PatchKind.Merge, patch, new() { DryRun = isDryRun }, stopping);
            report.Restored($"namespaces/{present.Name}", $"gets {marks.ToJsonString()}");
        }

        List<HostedCluster> withoutStore = [];
        foreach (HostedCluster cluster in clusters.Where(static c => c.HasServed))
        {
            IEnumerable<KubeObject> own = cluster.ReplicaNames.Select(n => Find(saved, "persistentvolumeclaims", n)).OfType<KubeObject>();
            bool[] haveData = await Task.WhenAll(own.Select(claim => claims.HasDataAsync(claim, stopping)));
            if (2 * haveData.Count(static has => has) <= haveData.Length)
            {
                withoutStore.Add(cluster);
            }
        }

        BackupObjects rest = saved with { Selected = [.. saved.Selected.Where(o => !withoutStore.Any(c => IsPartOf(c, o.Value)))] };
        await new ObjectRestore(rest, live, claims, report, time, isDryRun).RunAsync(stopping);
        foreach (HostedCluster cluster in withoutStore)
        {
            stopping.ThrowIfCancellationRequested();
            await TryAsync($"clusters/{cluster.Name}", report, () => RestoreFromBucketAsync(saved, cluster, report));
        }
    }

    private async Task RestoreFromBucketAsync(BackupObjects saved, HostedCluster cluster, RestoreReport report)
    {
        string title = $"clusters/{cluster.Name}";
        ClusterNamespace space = new(live, saved.Namespace.Name, time);
        if (await space.FindAsync(cluster.Name) is not null)
        {
            report.Exists(title);
            return;
        }

        JsonElement settings = cluster.Object.Spec.Get("backup");
        if (!Uri.TryCreate(settings.Text("bucket"), UriKind.Absolute, out Uri? place)
            || Find(saved, "secrets", settings.Text("secret")) is not { } credentials
            || TenantKeys.Find(Find(saved, "secrets", cluster.Volume)) is not { } keys)
        {
            throw new UpException("the backup has neither its claims' files nor a bucket's keys", "choose one made with --backup-volumes");
        }

        // A tenant has written the URL, and this command runs on a server.
        if (!EgressRelay.Lists(saved.Namespace.Annotations.GetValueOrDefault(EgressRelay.Annotation, ""), $"{place.Host}:{place.Port}"))
        {
            throw new UpException($"the namespace's {EgressRelay.Annotation} did not list {place}", "see kapell cluster restore --from");
        }

        BucketBackup found = await BucketBackup.FindAsync(openBucket, place, credentials, keys);
        if (!isDryRun)
        {
            JsonObject marks = MarksOf(cluster.Object, null);
            marks.Object("annotations")?.Remove(HostedCluster.VolumeAnnotation);
            marks.Object("annotations")?.Remove(HostedCluster.SleepAnnotation);
            JsonObject spec = BucketBackup.ParseSpec(keys.Spec);
            spec.Remove("storage"); // The bucket's backup may need more.
            spec.Remove("storageMax");
            spec["credentialsGeneration"] = Math.Max(keys.Generation, (long?)found.Spec["credentialsGeneration"] ?? 0);
            ClusterActions actions = new(space, time, TextWriter.Null) { Metadata = marks, Waits = false };
            await new ClusterCopies(space, actions).RestoreAsync(cluster.Name, found, spec, at: null);
        }

        bool lacksFiles = cluster.NodesWithVolumes is not [] && !found.HasVolumes;
        report.Restored(title, $"from {found.Url}{(lacksFiles ? ", WITHOUT the files of its claims" : "")}");
    }
}
