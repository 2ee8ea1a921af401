using System.Security.Cryptography;
using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restic;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Backups;

/// <summary>
/// The restic repository in which a server's own backups share their volumes. Its password is the recovery phrase. restic cannot change a
/// master key, so each phrase has a repository of its own. An instance keeps out all other writers, from its first use on.
/// </summary>
internal sealed class VolumeRepository(ClusterLayout layout, string phrase, TimeProvider time, CancellationToken stopping) : IDisposable
{
    private const string Prefix = "volumes-", OwnTag = "kapell", BackupTag = "backup:";

    /// <summary>Each backup verifies one of so many parts of the packs, so that a week of backups verifies all.</summary>
    private const int ScrubParts = 28;
    private static readonly TimeSpan ScrubStep = TimeSpan.FromHours(6), LockWait = TimeSpan.FromMinutes(30);
    private FileStream? _lock;
    private RepositoryWriter? _writer;
    private List<(string Backup, Dictionary<string, SnapshotLink>? Links)>? _backups;

    public string Folder { get; } = FolderOf(layout, phrase);

    /// <inheritdoc cref="RepositoryWriter.DamagedPacks"/>
    public int DamagedPacks => _writer?.DamagedPacks ?? 0;

    /// <summary>The links of each backup, the newest first; null for one that cannot be read.</summary>
    private List<(string Backup, Dictionary<string, SnapshotLink>? Links)> Backups =>
        _backups ??= [.. ClusterBackup.List(layout.Backups).Select(file => (file.Name, LinksOf(file.FullName)))];

    public static string FolderOf(ClusterLayout layout, string phrase) =>
        Path.Combine(layout.Backups, Prefix + Convert.ToHexStringLower(SHA256.HashData(Encoding.ASCII.GetBytes(Prefix + phrase))[..4]));

    /// <summary>True if any of the server's backups may have its volumes in a repository, which may also hold only pushed images.</summary>
    public static bool HasVolumes(ClusterLayout layout, TimeProvider time) =>
        Directory.Exists(layout.Backups) && Directory.EnumerateDirectories(layout.Backups, Prefix + "*").Any()
        && BackupContents.Of(ClusterBackup.List(layout.Backups), [BackupPhrase.Ensure(layout), .. BackupPhrase.Former(layout)], time)
            .Exists(static backup => backup.HasVolumes);

    /// <summary>Deletes what no backup needs any more, also in the repositories of former phrases.</summary>
    public static void Expire(ClusterLayout layout, TimeProvider time, CancellationToken stopping)
    {
        foreach (string phrase in BackupPhrase.Former(layout).Append(BackupPhrase.Ensure(layout)))
        {
            using VolumeRepository repository = new(layout, phrase, time, stopping);
            if (Directory.Exists(repository.Folder))
            {
                repository.Expire();
            }
        }
    }

    /// <summary>Begins a copy that builds on the last one of each volume.</summary>
    public SnapshotWriter BeginCopy(IEnumerable<string> volumes)
    {
        bool isFirst = _writer is null;
        RepositoryWriter writer = Open();
        if (isFirst)
        {
            long part = time.GetUtcNow().UtcTicks / ScrubStep.Ticks % ScrubParts;
            writer.Scrub(pack => (long)(pack.First % ScrubParts) == part, stopping);
        }

        return writer.BeginCopy([.. volumes.Select(LastLinkOf).OfType<SnapshotLink>().Select(static link => link.Tree)], stopping);
    }

    /// <param name="backup">The name of the backup that will link to the snapshot.</param>
    public BlobId AddSnapshot(BlobId tree, string volume, string node, IEnumerable<string> tags, string backup) =>
        Open().AddSnapshot(tree, "/" + volume, node, [OwnTag, BackupTag + backup, .. tags], time.GetUtcNow());

    public void Dispose()
    {
        _writer?.Dispose();
        _lock?.Dispose();
    }

    private void Expire()
    {
        RepositoryWriter writer = Open();
        if (writer.IsInUse(time.GetUtcNow()))
        {
            return;
        }

        // A backup may have been renamed, so its links count. One that cannot be read may be mended, so its name counts.
        SnapshotLink[] links = [.. Backups.SelectMany(static backup => backup.Links?.Values ?? Enumerable.Empty<SnapshotLink>())];
        HashSet<BlobId> linked = [.. links.Select(static link => link.Snapshot)];
        string[] unreadable = [.. Backups.Where(static backup => backup.Links is null).Select(static backup => BackupTag + backup.Backup)];
        List<Snapshot> snapshots = writer.ReadSnapshots();
        Snapshot[] expired =
            [.. snapshots.Where(s => s.Tags.Contains(OwnTag) && !linked.Contains(s.Id) && !s.Tags.Intersect(unreadable).Any())];
        Array.ForEach(expired, writer.Forget);
        BlobId[] trees = [.. snapshots.Except(expired).Select(static s => s.Tree).Union(links.Select(static link => link.Tree))];
        if (trees.Length == 0)
        {
            FolderTree.Delete(Folder);
        }
        else if (expired.Length > 0)
        {
            writer.Prune(trees, stopping);
        }
    }

    private SnapshotLink? LastLinkOf(string volume) =>
        Backups.Select(backup => backup.Links?.GetValueOrDefault(volume)).FirstOrDefault(static link => link is not null);

    private RepositoryWriter Open()
    {
        _lock ??= Lock();
        return _writer ??= new RepositoryWriter(Folder, phrase, time.GetUtcNow());
    }

    private FileStream Lock()
    {
        const int WouldBlock = 11, PollMilliseconds = 100;
        string file = Path.Combine(layout.Backups, "volumes.lock");
        for (long began = time.GetTimestamp(); ; stopping.WaitHandle.WaitOne(PollMilliseconds))
        {
            stopping.ThrowIfCancellationRequested();
            try
            {
                return new FileStream(file, FileMode.OpenOrCreate, FileAccess.Write, FileShare.None);
            }
            catch (IOException e) when (e.HResult == WouldBlock && time.GetElapsedTime(began) < LockWait)
            {
                // Another backup is being saved.
            }
        }
    }

    private Dictionary<string, SnapshotLink>? LinksOf(string backup)
    {
        try
        {
            // A backup of another phrase links to another repository, but a damaged head looks the same.
            return SealedFile.Opens(SealedFile.HeadOf(backup), phrase) ? ClusterBackup.ReadLinks(backup, phrase) : null;
        }
        catch (Exception e) when (e is FileNotFoundException || Repository.IsDamage(e))
        {
            return null;
        }
    }
}
