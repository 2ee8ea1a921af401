using System.Runtime.Versioning;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Restic;
using Kapell.Etcd.Files.Snapshots;
using Kapell.Hosting.Decisions;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Storage;
using Kapell.Storage.Backups;
using NodeVolumes = Kapell.Cluster.Backups.NodeVolumes;

namespace Kapell.Cluster.Tenants;

/// <summary>
/// Brings the files of a hosted cluster's volumes back from its bucket; see <see cref="TenantCopies"/>. The seed downloads one snapshot of
/// each volume, and the control plane sends it once the node has returned. No pod starts on a volume without a folder.
/// </summary>
internal sealed class RestoredVolumes(ClusterLayout layout, string phrase, TimeProvider time)
{
    /// <summary>Marks a PersistentVolume whose files are on their way, with the time of their copy.</summary>
    private const string Awaited = "kapell.io/restoring";

    /// <summary>Marks a PersistentVolume that the copies leave out. Its last one may be from when it was empty.</summary>
    private const string LeftOut = "kapell.io/not-copied-since";

    /// <summary>True while this replica has files to send.</summary>
    public bool HasFiles => Directory.Exists(Folder);

    private string Folder => Path.Combine(layout.Backups, "restored");

    public static bool IsAwaited(KubeObject volume) => volume.Annotations.ContainsKey(Awaited);

    /// <summary>Lists the local-path volumes that are bound or retained.</summary>
    public static async Task<Dictionary<LocalClaim, KubeObject>> ListAsync(KubeClient client, CancellationToken stopping) =>
        (from volume in (await client.ListAsync(Resources.PersistentVolumes, "", stopping)).Items
         where volume.Status.Text("phase") == "Bound" || volume.Spec.Text("persistentVolumeReclaimPolicy") == "Retain"
         let claim = LocalClaims.Of(volume)
         where claim?.IsProvisioned == true
         select (claim!, volume)).ToDictionary();

    /// <summary>Notes in the store whether a volume is left out, so that a restore takes its old copy only on request.</summary>
    public static async Task NoteAsync(KubeClient client, KubeObject volume, DateTimeOffset? leftOutSince, CancellationToken stopping)
    {
        if (volume.Annotations.ContainsKey(LeftOut) != leftOutSince.HasValue)
        {
            await AnnotateAsync(client, volume, new() { [LeftOut] = leftOutSince is { } since ? KubeTime.Format(since) : null }, stopping);
        }
    }

    /// <summary>Ends a volume's wait, once its node has its folder.</summary>
    public static Task ArriveAsync(KubeClient client, KubeObject volume, DateTimeOffset now, CancellationToken stopping) =>
        AnnotateAsync(client, volume, new() { [Awaited] = null, [NodeClaims.SinceAnnotation] = KubeTime.Format(now) }, stopping);

    /// <summary>Downloads each volume's best snapshot up to a time. Each replica, also of earlier restores, has a repository.</summary>
    /// <param name="store">The file with the snapshot of the store, in which the volumes get their mark.</param>
    /// <param name="backup">The name of the store's backup. The copies of its cluster come before those of a trial restore.</param>
    /// <returns>A line for each claim.</returns>
    public async Task<List<string>> DownloadAsync(
        IBucket bucket, string store, string backup, DateTimeOffset at, CancellationToken stopping)
    {
        string ending = BackupCopies.PrefixOf("", VolumeRepository.NameOf(phrase));
        IReadOnlyList<(string Name, long Bytes)> objects = await bucket.ListAsync(stopping);
        using Repository repository = new(Folder, phrase);
        Dictionary<string, RepositoryMirror> mirrors = objects.Select(static o => o.Name[..(o.Name.IndexOf('/') + 1)]).Distinct()
            .Where(prefix => prefix.EndsWith(ending, StringComparison.Ordinal))
            .ToDictionary(prefix => prefix[..^ending.Length], prefix => new RepositoryMirror(repository, bucket, prefix, objects));
        RepositoryMirror[] own = [.. mirrors.Where(m => backup.StartsWith(TenantSettings.SharedPartOf(m.Key), StringComparison.Ordinal))
            .Select(static m => m.Value)];
        foreach (RepositoryMirror mirror in mirrors.Values)
        {
            await mirror.DownloadAsync(Repository.Snapshots, stopping);
        }

        List<Snapshot> all = SnapshotTags.MarkTorn(Snapshot.List(repository)), chosen = [];
        List<string> lines = [];
        foreach (LocalClaim claim in BackupReplay.Claims(store).Where(static claim => claim.IsProvisioned))
        {
            Snapshot[] past = [.. all.Where(s => s.Volume == claim.Volume && s.Time <= at)];
            if (past.MaxBy(s => (own.Any(mirror => mirror.Has(s)), s.IsWhole(), s.Time)) is not { } best)
            {
                lines.Add(VisibleText.Line($"the bucket has no files of {claim}"));
                continue;
            }

            chosen.Add(best);
            lines.Add(VisibleText.Line($"{claim} is as of {KubeTime.Format(best.Time)}{RemarkOn(best, past)}"));
        }

        foreach (RepositoryMirror mirror in mirrors.Values.Where(mirror => chosen.Exists(mirror.Has)))
        {
            await mirror.DownloadAsync(Repository.Packs, stopping);
        }

        all.Except(chosen).ToList().ForEach(unused => repository.Delete(Repository.Snapshots, unused.Id));
        Mark(store, chosen);
        return lines;
    }

    /// <summary>Sends the files of the marked volumes whose nodes answer, and deletes the download after the last.</summary>
    /// <exception cref="UpException">A volume still waits for its files.</exception>
    [SupportedOSPlatform("linux")]
    public async Task SendAsync(KubeClient client, CancellationToken stopping)
    {
        List<string> faults = [];
        foreach ((LocalClaim claim, KubeObject volume) in (await ListAsync(client, stopping)).Where(static v => IsAwaited(v.Value)))
        {
            if (volume.Annotations.ContainsKey(LeftOut))
            {
                faults.Add(VisibleText.Line($"{claim} was left out of the copies, and its last is of {volume.Annotations[Awaited]}; "
                    + $"kubectl annotate pv {volume.Name} {LeftOut}- takes that"));
                continue;
            }

            try
            {
                await SendAsync(claim, new NodeVolumes(client, layout, time), stopping);
                await ArriveAsync(client, volume, time.GetUtcNow(), stopping);
            }
            catch (Exception e) when (e is InvalidDataException || Polling.IsTransient(e, stopping))
            {
                faults.Add(VisibleText.Line($"{claim} waits for its files from the bucket: {Polling.Reason(e)}"));
            }
        }

        if (faults.Count > 0)
        {
            throw new UpException(string.Join('\n', faults.Take(5)), "start the node, or delete the claim");
        }

        FolderTree.Delete(Folder);
    }

    private static string RemarkOn(Snapshot chosen, Snapshot[] all)
    {
        const string Flawed = "incomplete, or not of one moment";
        if (!chosen.IsWhole())
        {
            return $" ({Flawed})";
        }

        Snapshot? newer = all.Where(s => !s.IsWhole() && s.Time > chosen.Time).MaxBy(static s => s.Time);
        return newer is null ? "" : $"; restic can restore the copy of {KubeTime.Format(newer.Time)}, which is {Flawed}";
    }

    private static async Task AnnotateAsync(KubeClient client, KubeObject volume, JsonObject marks, CancellationToken stopping) =>
        await client.MergeAsync(Resources.PersistentVolumes, volume.Key,
            new JsonObject { ["metadata"] = new JsonObject { ["annotations"] = marks } }, stopping);

    private static void Mark(string file, List<Snapshot> chosen)
    {
        using SnapshotEditor store = new(new FileDisk(), file);
        foreach (Snapshot snapshot in chosen)
        {
            byte[] key = [.. VolumeRelocation.Prefix, .. Encoding.UTF8.GetBytes(snapshot.Volume)];
            JsonObject volume = JsonBytes.ParseObject(store.Range(key, [.. key, 0]).Single().Value);
            volume.ObjectOrNew("metadata").ObjectOrNew("annotations")[Awaited] = KubeTime.Format(snapshot.Time);
            store.Set(key, JsonBytes.Of(volume));
        }

        store.Save();
    }

    [SupportedOSPlatform("linux")]
    private async Task SendAsync(LocalClaim claim, NodeVolumes nodes, CancellationToken stopping)
    {
        // A folder is there after an earlier round, or on a joined machine that has outlived the control plane.
        if (await nodes.LookAsync(claim, stopping) != VolumeContent.Missing)
        {
            return;
        }

        using Repository repository = new(Folder, phrase);
        Snapshot snapshot = Snapshot.List(repository).Find(s => s.Volume == claim.Volume)
            ?? throw new InvalidDataException("the download is lost or damaged; delete the Cluster, and restore it again");
        using SnapshotReader reader = new(Folder, phrase, layout.DataDir);
        await nodes.FillAsync(claim, reader.Read(snapshot.Tree), hold: null, stopping);
    }
}
