using System.Runtime.Versioning;
using System.Text;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Restic;
using Kapell.Cluster.Volumes;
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

    /// <summary>True while this replica has files to send.</summary>
    public bool HasFiles => Directory.Exists(Folder);

    private string Folder => Path.Combine(layout.Backups, "restored");

    public static bool IsAwaited(KubeObject volume) => volume.Annotations.ContainsKey(Awaited);

    /// <summary>Downloads each volume's best snapshot up to a time. Each replica, also of earlier restores, has a repository.</summary>
    /// <param name="store">The file with the snapshot of the store, in which the volumes get their mark.</param>
    /// <returns>A line for each claim.</returns>
    public async Task<List<string>> DownloadAsync(IBucket bucket, string store, DateTimeOffset at, CancellationToken stopping)
    {
        string ending = BackupCopies.PrefixOf("", VolumeRepository.NameOf(phrase));
        string[] names = [.. (await bucket.ListAsync(stopping)).Select(static copy => copy.Name)];
        using Repository repository = new(Folder, phrase);
        RepositoryMirror[] mirrors = [.. names.Select(static name => name[..(name.IndexOf('/') + 1)]).Distinct()
            .Where(prefix => prefix.EndsWith(ending, StringComparison.Ordinal))
            .Select(prefix => new RepositoryMirror(repository, bucket, prefix, names))];
        foreach (RepositoryMirror mirror in mirrors)
        {
            await mirror.DownloadAsync(Repository.Snapshots, stopping);
        }

        List<Snapshot> all = Snapshot.List(repository), chosen = [];
        List<string> lines = [];
        foreach (LocalClaim claim in BackupReplay.Claims(store).Where(static claim => claim.IsProvisioned))
        {
            Snapshot? best = all.Where(s => s.Volume == claim.Volume && s.Time <= at).MaxBy(static s => (s.IsWhole(), s.Time));
            chosen.AddRange(best is null ? [] : [best]);
            lines.Add(VisibleText.Line(best is null ? $"the bucket has no files of {claim}"
                : $"{claim} is as of {KubeTime.Format(best.Time)}{(best.IsWhole() ? "" : " (incomplete, or not of one moment)")}"));
        }

        foreach (RepositoryMirror mirror in mirrors.Where(mirror => chosen.Exists(mirror.Has)))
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
        foreach ((LocalClaim claim, KubeObject volume) in (await ClaimGroup.ListAsync(client, stopping)).Where(v => IsAwaited(v.Value)))
        {
            try
            {
                await SendAsync(claim, new NodeVolumes(client, layout, time), stopping);
                JsonObject marks = new() { [Awaited] = null, [NodeClaims.SinceAnnotation] = KubeTime.Format(time.GetUtcNow()) };
                JsonObject patch = new() { ["metadata"] = new JsonObject { ["annotations"] = marks } };
                await client.MergeAsync(Resources.PersistentVolumes, volume.Key, patch, stopping);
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
