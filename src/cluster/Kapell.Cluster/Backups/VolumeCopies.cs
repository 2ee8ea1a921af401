using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restic;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.Trees;

namespace Kapell.Cluster.Backups;

/// <summary>A copy of a volume on this server: a section of a backup, or a snapshot from between backups.</summary>
/// <param name="IsWhole">False if it lacks files, or is not of one moment.</param>
/// <param name="Read">Gives the entries, with a folder for temporary files.</param>
internal sealed record SavedCopy(string Volume, DateTimeOffset Time, bool IsWhole, Func<string, IEnumerable<TreeEntry>> Read)
{
    /// <summary>The backup's path; null for a snapshot from between backups.</summary>
    public string? Backup { get; init; }

    /// <summary>Stands in for a lost volume that has no copy.</summary>
    public static SavedCopy Empty { get; } = new("", default, IsWhole: true, static _ =>
    [
        new FolderStart([.. "empty\0"u8]),
        new FolderEnd(new FileMetadata(FileType.Folder, 0x1FF, 0, 0, default, default), []), // 0777, as the provisioner's
    ]);

    /// <summary>Chooses the newest whole copy up to a time, or else the newest.</summary>
    public static SavedCopy? Best(IEnumerable<SavedCopy> copies, DateTimeOffset at) =>
        copies.Where(copy => copy.Time <= at).MaxBy(static copy => (copy.IsWhole, copy.Time));

    public static string AgeOf(DateTimeOffset at, DateTimeOffset now) => (now - at) switch
    {
        { TotalMinutes: < 2 } age => $"{Math.Max(0, age.TotalSeconds):0} s",
        { TotalHours: < 2 } age => $"{(int)age.TotalMinutes} min",
        { TotalDays: < 2 } age => $"{(int)age.TotalHours} h",
        var age => CountedNoun.Of((int)age.TotalDays, "day"),
    };

    public string Describe(DateTimeOffset now) =>
        $"{Time.UtcDateTime:yyyy-MM-dd HH:mm:ss}Z, {AgeOf(Time, now)} ago{(IsWhole ? "" : " (incomplete, or not of one moment)")}";
}

/// <summary>Finds the copies of volumes on this server. It reads each file once. Thread-safe.</summary>
internal sealed class VolumeCopies(ClusterLayout layout, TimeProvider time)
{
    private readonly Lock _lock = new();
    private Dictionary<string, SavedCopy[]> _known = [];

    public IEnumerable<SavedCopy> Of(string volume) => List().Where(copy => copy.Volume == volume);

    public List<SavedCopy> List()
    {
        lock (_lock)
        {
            Dictionary<string, SavedCopy[]> found = [];
            foreach (FileInfo backup in ClusterBackup.List(layout.Backups))
            {
                string key = $"{backup.FullName} {backup.LastWriteTimeUtc.Ticks}";
                found[key] = _known.GetValueOrDefault(key) ?? [.. InBackup(backup)];
            }

            foreach ((string folder, string phrase) in VolumeRepository.List(layout))
            {
                using Repository repository = new(folder, phrase);
                foreach (BlobId id in repository.List(Repository.Snapshots))
                {
                    found[$"{id}"] = _known.GetValueOrDefault($"{id}") ?? InSnapshot(repository, phrase, id);
                }
            }

            _known = found;
            return [.. found.Values.SelectMany(static copies => copies)];
        }
    }

    private static SavedCopy[] InSnapshot(Repository repository, string phrase, BlobId id)
    {
        string folder = repository.Folder;
        return Snapshot.Read(repository, id) is { } found && found.IsBetweenBackups()
            ? [new(found.Volume, found.Time, found.IsWhole(), scratch => ReadSnapshot(folder, phrase, found.Tree, scratch))] : [];
    }

    private static IEnumerable<TreeEntry> ReadSnapshot(string folder, string phrase, BlobId tree, string scratch)
    {
        using SnapshotReader reader = new(folder, phrase, scratch);
        foreach (TreeEntry entry in reader.Read(tree))
        {
            yield return entry;
        }
    }

    private static IEnumerable<TreeEntry> ReadSection(BackupContents backup, VolumeSection row, string scratch)
    {
        using FileStream source = File.OpenRead(backup.File);
        using VolumeSections sections = ClusterBackup.SectionsOf(source, backup.Phrase);
        foreach (TreeEntry entry in sections.Read(row, scratch))
        {
            yield return entry;
        }
    }

    /// <summary>The volumes of a backup in format 1 have no sections. Only <c>kapell restore</c> reads those.</summary>
    private IEnumerable<SavedCopy> InBackup(FileInfo file) =>
        from backup in BackupContents.Of([file], [BackupPhrase.Ensure(layout), .. BackupPhrase.Former(layout)], time)
        from row in backup.Volumes.Values
        where row.Offset > 0
        select new SavedCopy(row.Volume, backup.Time, !row.HasFailed, scratch => ReadSection(backup, row, scratch))
        {
            Backup = backup.File,
        };
}
