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
    public const string Prefix = "volumes-";

    /// <summary>Each backup verifies one of so many parts of the packs, so that a usual week verifies all.</summary>
    private const int ScrubParts = 28;
    private static readonly TimeSpan LockWait = TimeSpan.FromMinutes(30);
    private FileStream? _lock;
    private RepositoryWriter? _writer;
    private List<Snapshot>? _snapshots;
    private List<(string Backup, Dictionary<string, SnapshotLink>? Links)>? _backups;

    public string Folder { get; init; } = FolderOf(layout, phrase);

    /// <summary>False spares the first copy the verification of its share of the packs.</summary>
    public bool Scrubs { get; init; } = true;

    /// <inheritdoc cref="RepositoryWriter.DamagedPacks"/>
    public int DamagedPacks => _writer?.DamagedPacks ?? 0;

    /// <summary>The links of each backup, the newest first; null for one that cannot be read.</summary>
    private List<(string Backup, Dictionary<string, SnapshotLink>? Links)> Backups =>
        _backups ??= [.. ClusterBackup.List(layout.Backups).Select(file => (file.Name, LinksOf(file.FullName)))];

    public static string FolderOf(ClusterLayout layout, string phrase) => Path.Combine(layout.Backups, NameOf(phrase));

    public static string NameOf(string phrase) =>
        Prefix + Convert.ToHexStringLower(SHA256.HashData(Encoding.ASCII.GetBytes(Prefix + phrase))[..4]);

    /// <summary>True if any of the server's backups may have its volumes in a repository, which may also hold only pushed images.</summary>
    public static bool HasVolumes(ClusterLayout layout, TimeProvider time) =>
        Directory.Exists(layout.Backups) && Directory.EnumerateDirectories(layout.Backups, Prefix + "*").Any()
        && BackupContents.Of(ClusterBackup.List(layout.Backups), [BackupPhrase.Ensure(layout), .. BackupPhrase.Former(layout)], time)
            .Exists(static backup => backup.HasVolumes);

    /// <summary>Lists the server's repositories, also those of former phrases.</summary>
    public static IEnumerable<(string Folder, string Phrase)> List(ClusterLayout layout) =>
        BackupPhrase.Former(layout).Append(BackupPhrase.Ensure(layout)).Distinct()
            .Select(phrase => (Folder: FolderOf(layout, phrase), Phrase: phrase)).Where(static found => Directory.Exists(found.Folder));

    public static long Bytes(ClusterLayout layout) => List(layout).Sum(static found => BytesIn(found.Folder));

    public static long BytesIn(string folder) => new DirectoryInfo(Path.Combine(folder, Repository.Packs)) is { Exists: true } packs
        ? packs.EnumerateFiles("*", SearchOption.AllDirectories).Sum(static pack => pack.Length) : 0;

    /// <summary>Deletes what no backup needs any more, and the expired snapshots between backups.</summary>
    /// <param name="copiesSince">If room is short: the time of the oldest hourly snapshot that may stay.</param>
    /// <returns>False if restic's lock has prevented that in a repository.</returns>
    public static bool Expire(ClusterLayout layout, TimeProvider time, CancellationToken stopping, DateTimeOffset? copiesSince = null)
    {
        DateTimeOffset usual = UsualSince(layout, time);
        bool isDone = true;
        foreach ((string phrase, string[] existing) in VolumesToKeep(layout, time))
        {
            using VolumeRepository repository = new(layout, phrase, time, stopping);
            isDone &= repository.Expire(copiesSince > usual ? copiesSince.Value : usual, existing, isShort: copiesSince is not null);
        }

        return isDone;
    }

    /// <summary>The bytes that an early expiry of all snapshots between backups could free.</summary>
    public static long SpareBytes(ClusterLayout layout, TimeProvider time, CancellationToken stopping) =>
        VolumesToKeep(layout, time).Sum(found =>
        {
            using VolumeRepository repository = new(layout, found.Phrase, time, stopping);
            long BytesKept(DateTimeOffset since, bool isShort) =>
                repository.Open().BytesOf(repository.PlanExpiry(since, found.Volumes, isShort).Trees, stopping);
            return BytesKept(DateTimeOffset.MinValue, isShort: false) - BytesKept(DateTimeOffset.MaxValue, isShort: true);
        });

    /// <summary>The times from which hourly snapshots may stay, to be tried in turn until there is room.</summary>
    public static IEnumerable<DateTimeOffset> ShorterRetentions(TimeSpan keep, DateTimeOffset now)
    {
        for (; keep >= SnapshotTags.Span; keep /= 2)
        {
            yield return now - keep;
        }

        yield return DateTimeOffset.MaxValue;
    }

    /// <summary>Begins a copy that builds on the last one of each volume.</summary>
    public SnapshotWriter BeginCopy(IEnumerable<string> volumes)
    {
        bool isFirst = _writer is null;
        RepositoryWriter writer = Open();
        if (isFirst && Scrubs)
        {
            long part = time.GetUtcNow().UtcTicks / BackupSettings.Of(layout).Every.Ticks % ScrubParts;
            writer.Scrub(pack => (long)(pack.First % ScrubParts) == part, stopping);
        }

        writer.Reserve = CopyRoom.ReserveIn(Folder, layout);
        return writer.BeginCopy([.. volumes.Select(LastTreeOf).OfType<BlobId>()], stopping);
    }

    /// <param name="backup">The name of the backup that will link to the snapshot; null for one between backups.</param>
    /// <param name="at">The time that the snapshots of one copy share; null for the present one.</param>
    public BlobId AddSnapshot(BlobId tree, string volume, string node, IEnumerable<string> tags, string? backup, DateTimeOffset? at = null)
    {
        _snapshots ??= Open().ReadSnapshots();
        string[] kind = backup is null
            ? [SnapshotTags.BetweenBackups, SnapshotTags.AfterBackup + LastSavedBackupOf(_snapshots.Where(s => s.Volume == volume))]
            : [SnapshotTags.OfBackup, SnapshotTags.BackupName + backup];
        DateTimeOffset now = DateTimeOffset.FromUnixTimeSeconds((at ?? time.GetUtcNow()).ToUnixTimeSeconds()); // as it is stored
        long last = _snapshots.Where(s => s.Volume == volume).Select(static s => s.Order).DefaultIfEmpty().Max();
        string[] order = last < now.UtcTicks ? [] : [$"{Snapshot.OrderTag}{last + 1}"], all = [.. kind, .. tags, .. order];
        _snapshots.Add(new Snapshot(Open().AddSnapshot(tree, "/" + volume, node, all, now), tree, all, volume, now));
        return _snapshots[^1].Id;
    }

    public void Dispose()
    {
        _writer?.Dispose();
        _lock?.Dispose();
    }

    /// <param name="copiesSince">The time of the oldest hourly snapshot that may stay.</param>
    /// <param name="existing">Volumes whose last snapshots stay although no backup has them.</param>
    /// <param name="isShort">See <see cref="SnapshotTags.Expired"/>.</param>
    /// <returns>False if restic uses the repository, so that nothing is deleted.</returns>
    public bool Expire(DateTimeOffset copiesSince, IEnumerable<string> existing, bool isShort)
    {
        RepositoryWriter writer = Open();
        if (writer.IsInUse(time.GetUtcNow()))
        {
            return false;
        }

        (Snapshot[] expired, BlobId[] trees) = PlanExpiry(copiesSince, existing, isShort);
        Array.ForEach(expired, writer.Forget);
        if (trees.Length == 0 && !writer.HasLostSnapshots)
        {
            FolderTree.Delete(Folder);
        }
        else if (expired.Length > 0)
        {
            writer.Prune(trees, stopping);
        }

        return true;
    }

    /// <summary>The copies stay as long as the backups around them, whose retention allows for outages and wrong clocks.</summary>
    private static DateTimeOffset UsualSince(ClusterLayout layout, TimeProvider time)
    {
        IEnumerable<string> names = ClusterBackup.List(layout.Backups).Select(static backup => backup.Name);
        IEnumerable<string> kept = new BackupExpiry(layout, time).UnexpiredOf(names);
        return kept.Select(ClusterBackup.TimeOf).Append(time.GetUtcNow() - BackupSettings.Of(layout).Keep).Min()!.Value;
    }

    /// <summary>
    /// Gives for each repository the volumes that may still exist, and whose last copy it may have. A backup lists a volume also if that is
    /// empty, or if its node is dead.
    /// </summary>
    private static List<(string Phrase, string[] Volumes)> VolumesToKeep(ClusterLayout layout, TimeProvider time)
    {
        string current = BackupPhrase.Ensure(layout), folder = FolderOf(layout, current);
        DateTimeOffset since = UsualSince(layout, time);
        List<SavedCopy> copies = new VolumeCopies(layout, time).List();
        string[] existing = [.. BackupContents.Of(ClusterBackup.List(layout.Backups), [current, .. BackupPhrase.Former(layout)], time)
            .SelectMany(static backup => backup.Volumes.Keys).Union(copies.Where(c => c.Time >= since).Select(static c => c.Volume))];
        string[] uncopied = [.. existing.Except(copies.Where(c => c.Repository == folder && c.IsWhole).Select(static c => c.Volume))];
        return [.. List(layout).Select(found => (found.Phrase, found.Phrase == current ? existing : uncopied))];
    }

    /// <returns>The snapshots that go, and the trees that stay.</returns>
    private (Snapshot[] Expired, BlobId[] Trees) PlanExpiry(DateTimeOffset copiesSince, IEnumerable<string> existing, bool isShort)
    {
        // A backup may have been renamed, so its links count. One that cannot be read may be mended, so its name counts.
        SnapshotLink[] links = [.. Backups.SelectMany(static backup => backup.Links?.Values ?? Enumerable.Empty<SnapshotLink>())];
        HashSet<BlobId> linked = [.. links.Select(static link => link.Snapshot)];
        string[] unreadable = [.. Backups.Where(static b => b.Links is null).Select(static b => SnapshotTags.BackupName + b.Backup)];
        HashSet<string> volumes = [.. Backups.SelectMany(static backup => backup.Links?.Keys ?? Enumerable.Empty<string>()),
            .. existing];
        List<Snapshot> snapshots = SnapshotTags.MarkTorn(Open().ReadSnapshots());
        Snapshot[] orphans = [.. snapshots
            .Where(s => s.Tags.Contains(SnapshotTags.OfBackup) && !linked.Contains(s.Id) && !s.Tags.Intersect(unreadable).Any())];
        Snapshot[] expired = [.. orphans,
            .. SnapshotTags.Expired(snapshots.Except(orphans), time.GetUtcNow(), copiesSince, volumes, isShort)];
        return (expired, [.. snapshots.Except(expired).Select(static s => s.Tree).Union(links.Select(static link => link.Tree))]);
    }

    /// <summary>A backup that was interrupted has left snapshots, but no file.</summary>
    private string? LastSavedBackupOf(IEnumerable<Snapshot> snapshots) => snapshots.OrderByDescending(static s => s.Order)
        .Select(static s => s.ValueOf(SnapshotTags.BackupName)).OfType<string>()
        .FirstOrDefault(name => File.Exists(Path.Combine(layout.Backups, name)));

    private BlobId? LastTreeOf(string volume)
    {
        _snapshots ??= Open().ReadSnapshots();
        Snapshot? newest = _snapshots.Where(s => s.Volume == volume && s.Time <= time.GetUtcNow()).MaxBy(static s => s.Time);
        return newest?.IsBetweenBackups() == true ? newest.Tree
            : Backups.Select(backup => backup.Links?.GetValueOrDefault(volume)).FirstOrDefault(static link => link is not null)?.Tree;
    }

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
                // Another copy or an expiry holds the lock, so the loop tries again.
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
