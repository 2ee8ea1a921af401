using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restic;
using Kapell.Kubelet.Files;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Trees;
using Kapell.Machinery;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Backups;

/// <summary>A copy of a volume on this server: a section of a backup, or a snapshot from between backups.</summary>
/// <param name="IsWhole">False if it lacks files, or is not of one moment.</param>
/// <param name="Read">Gives the entries, with a folder for temporary files.</param>
internal sealed record SavedCopy(string Volume, DateTimeOffset Time, bool IsWhole, Func<string, IEnumerable<TreeEntry>> Read)
{
    /// <summary>The backup's path; null for a snapshot from between backups.</summary>
    public string? Backup { get; init; }

    /// <summary>The folder of the repository of the copy's recovery phrase.</summary>
    public string Repository { get; init; } = "";

    /// <summary>The number of recovery phrases that have followed the copy's own. Each has an <see cref="Order"/> of its own.</summary>
    public int LaterPhrases { get; init; }

    /// <summary>See <see cref="Snapshot.Order"/>.</summary>
    public long Order { get; init; } = Time.UtcTicks;

    /// <summary>See <see cref="SnapshotReader.Measure"/>. A copy in a backup itself is read for that.</summary>
    public Func<CancellationToken, long> Measure { get; init; } = static _ => 0;

    /// <summary>The newest copy that <see cref="Best"/> has passed over for this one, because it is not whole.</summary>
    public SavedCopy? Newer { get; private init; }

    /// <summary>True if the volume had no files.</summary>
    public bool IsEmpty { get; init; }

    /// <summary>True for a row of a backup with <see cref="VolumeSection.Empty"/>.</summary>
    public bool IsOnlyNote { get; init; }

    /// <summary>The last copy with files, if <see cref="Best"/> has chosen an empty one.</summary>
    public SavedCopy? Fuller { get; private init; }

    /// <summary>Why the best copy was passed over for this one, as by <see cref="Readable"/>; null if it was not.</summary>
    public string? Damage { get; init; }

    /// <summary>Set if the files are not on this server, but are those that a node has kept when the volume moved away from it.</summary>
    public (string Node, KeptFolder Folder)? LeftOn { get; init; }

    /// <summary>Stands in for a lost volume that has no copy.</summary>
    public static SavedCopy Empty { get; } = new("", default, IsWhole: true, static _ =>
    [
        new FolderStart([.. "empty\0"u8]),
        new FolderEnd(new FileMetadata(FileType.Folder, 0x1FF, 0, 0, default, default), []), // 0777, as the provisioner's
    ]);

    /// <summary>Stands for another node's folder of a lost volume, as after a restore or a start under another name.</summary>
    public static SavedCopy Restored { get; } = new("restored", default, IsWhole: true, static _ => []);

    /// <summary>Chooses the newest whole copy up to a time, or else the newest.</summary>
    /// <param name="at"><see cref="Timeline.End"/> chooses the copy that was made last, whatever the clock said.</param>
    public static SavedCopy? Best(IEnumerable<SavedCopy> copies, DateTimeOffset at)
    {
        SavedCopy[] past = [.. copies.Where(copy => copy.Time <= at).OrderByDescending(copy => (copy.RankFor(at), copy.IsWhole))];
        SavedCopy? best = Array.Find(past, static copy => copy.IsWhole) is { } whole && !past[0].IsWhole
            ? whole with { Newer = past[0] } : past.FirstOrDefault();
        return best is { IsEmpty: true } ? best with { Fuller = Array.Find(past, static copy => copy is { IsEmpty: false, IsWhole: true }) }
            : best;
    }

    /// <summary>Chooses as <see cref="Best"/> does, but passes over copies that cannot be read.</summary>
    /// <param name="read">Gives the entries of a copy.</param>
    /// <exception cref="InvalidDataException">There are copies, and none of those tried can be read.</exception>
    public static SavedCopy? Readable(IEnumerable<SavedCopy> copies, DateTimeOffset at, Func<SavedCopy, IEnumerable<TreeEntry>> read)
    {
        SavedCopy[] past = [.. copies.Where(copy => copy.Time <= at).OrderByDescending(copy => (copy.IsWhole, copy.RankFor(at)))];
        string? damage = null;
        bool IsIntact(int index)
        {
            try
            {
                _ = VolumeCopies.BytesOf(read(past[index]), CancellationToken.None);
                return true;
            }
            catch (Exception e) when (TreeArchive.IsFault(e))
            {
                damage ??= e.Message;
                return false;
            }
        }

        if (past.Length == 0 || IsIntact(0))
        {
            return Best(past, at);
        }

        // Copies in a row share a damaged block, and each try may read a whole volume. So the steps grow, and then shrink again.
        (int damaged, int intact) = (0, past.Length);
        while (intact - damaged > 1)
        {
            int next = intact < past.Length ? (damaged + intact) / 2 : Math.Min((2 * damaged) + 1, past.Length - 1);
            (damaged, intact) = IsIntact(next) ? (damaged, next) : (next, intact);
        }

        return intact < past.Length ? past[intact] with { Damage = damage } : throw new InvalidDataException(damage);
    }

    /// <summary>Chooses the newest whole copies up to a time that were made together.</summary>
    /// <param name="volumes">The copies of each volume.</param>
    /// <returns>One copy for each volume; null if no moment has them all.</returns>
    public static SavedCopy[]? Together(IReadOnlyList<SavedCopy[]> volumes, DateTimeOffset at) => volumes[0]
        .Where(copy => copy.IsWhole && copy.Time <= at).OrderByDescending(copy => copy.RankFor(at))
        .Select(first => volumes.Select(copies => copies.Where(copy => copy.IsWhole && copy.IsBeside(first))
            .MinBy(copy => (copy.Time - first.Time).Duration())).OfType<SavedCopy>().ToArray())
        .FirstOrDefault(copies => copies.Length == volumes.Count);

    public static string AgeOf(DateTimeOffset at, DateTimeOffset now) => (now - at) switch
    {
        { TotalMinutes: < 2 } age => $"{Math.Max(0, age.TotalSeconds):0} s",
        { TotalHours: < 2 } age => $"{(int)age.TotalMinutes} min",
        { TotalDays: < 2 } age => $"{(int)age.TotalHours} h",
        var age => CountedNoun.Of((int)age.TotalDays, "day"),
    };

    public string Describe(DateTimeOffset now)
    {
        string age = Time > now.AddMinutes(1) ? " by a clock that was ahead" : $", {AgeOf(Time, now)} ago";
        string emptiness = IsEmpty ? " (EMPTY)" : "";
        string flaw = IsWhole ? "" : " (incomplete, or not of one moment)";
        return $"{Time.UtcDateTime:yyyy-MM-dd HH:mm:ss}Z{age}{emptiness}{flaw}";
    }

    /// <summary>A sentence to append, which offers the <see cref="Newer"/> or <see cref="Fuller"/> copy; empty if there is none.</summary>
    public string OfferOther(string claim, DateTimeOffset now) => (Newer, Fuller) switch
    {
        ({ } newer, _) => $". There is also a copy of {newer.Describe(now)}; "
            + $"kapell volumes restore {claim} --{ClusterBackup.AcceptDamageFlag} takes that",
        (_, { } fuller) => $". The last copy with files is of {fuller.Describe(now)}; "
            + $"kapell volumes restore {claim} --at {KubeTime.Format(fuller.Time.AddSeconds(1))} takes that",
        _ => "",
    };

    /// <summary>True for copies that were made together. Their snapshots are written one after the other.</summary>
    public bool IsBeside(SavedCopy other) =>
        Backup == other.Backup && (Backup is not null || (Time - other.Time).Duration() < TimeSpan.FromSeconds(10));

    private (int, long) RankFor(DateTimeOffset at) => at == Timeline.End ? (-LaterPhrases, Order) : (0, Time.UtcTicks);
}

/// <summary>Finds the copies of volumes on this server. It reads each file once. Thread-safe.</summary>
internal sealed class VolumeCopies(ClusterLayout layout, TimeProvider time)
{
    private readonly Lock _lock = new();
    private Dictionary<string, SavedCopy[]> _backups = [];
    private Dictionary<BlobId, Snapshot?> _snapshots = [];

    public IEnumerable<SavedCopy> Of(string volume) => List().Where(copy => copy.Volume == volume);

    public List<SavedCopy> List()
    {
        lock (_lock)
        {
            Dictionary<string, SavedCopy[]> backups = [];
            foreach (FileInfo backup in ClusterBackup.List(layout.Backups))
            {
                string key = $"{backup.FullName} {backup.LastWriteTimeUtc.Ticks}";
                backups[key] = _backups.GetValueOrDefault(key) ?? [.. InBackup(backup)];
            }

            Dictionary<BlobId, Snapshot?> snapshots = [];
            List<(Snapshot Snapshot, SavedCopy Copy)> shared = [];
            foreach ((string folder, string phrase) in VolumeRepository.List(layout))
            {
                using Repository repository = new(folder, phrase);
                List<BlobId> ids = repository.List(Repository.Snapshots);
                foreach (BlobId id in ids)
                {
                    snapshots[id] = _snapshots.TryGetValue(id, out Snapshot? known) ? known : Snapshot.Read(repository, id);
                }

                Snapshot[] intact = [.. ids.Select(id => snapshots[id]).OfType<Snapshot>()];
                shared.AddRange(SnapshotTags.MarkTorn(intact).Select(snapshot => (snapshot, CopyOf(snapshot, folder, phrase))));
            }

            (_backups, _snapshots) = (backups, snapshots);
            ILookup<(string, string), SavedCopy> byTag = (
                from found in shared
                from tag in found.Snapshot.Tags
                select (Key: (found.Copy.Volume, tag), found.Copy)).ToLookup(static pair => pair.Key, static pair => pair.Copy);

            // A long backup reads a volume hours after its own beginning. The volume's snapshot has that time.
            SavedCopy Completed(SavedCopy copy) =>
                byTag[(copy.Volume, SnapshotTags.BackupName + Path.GetFileName(copy.Backup))].MaxBy(static own => own.Order) is { } own
                    ? copy with { Time = own.Time > copy.Time ? own.Time : copy.Time, Order = own.Order, Measure = own.Measure }
                    : copy with { Order = copy.Time > time.GetUtcNow() ? 0 : copy.Order };
            string[] folders = Array.ConvertAll(Phrases(), phrase => VolumeRepository.FolderOf(layout, phrase));
            SavedCopy[] all = [.. backups.Values.SelectMany(static copies => copies).Select(Completed)
                .Concat(shared.Where(static found => found.Snapshot.IsBetweenBackups()).Select(static found => found.Copy))];

            // A backup's mere note that a volume was empty must not hide a copy.
            HashSet<string> copied = [.. all.Where(static copy => !copy.IsOnlyNote).Select(static copy => copy.Volume)];
            return [.. all.Where(copy => !copy.IsOnlyNote || !copied.Contains(copy.Volume))
                .Select(copy => copy with { LaterPhrases = folders.TakeWhile(folder => folder != copy.Repository).Count() })];
        }
    }

    /// <summary>The server's recovery phrases, the latest first.</summary>
    private string[] Phrases() => [BackupPhrase.Ensure(layout), .. BackupPhrase.Former(layout)];

    private SavedCopy CopyOf(Snapshot snapshot, string folder, string phrase) =>
        new(snapshot.Volume, snapshot.Time, snapshot.IsWhole(), scratch => ReadSnapshot(folder, phrase, snapshot.Tree, scratch))
        {
            Repository = folder,
            Order = snapshot.Order,
            IsEmpty = snapshot.Tags.Contains(SnapshotTags.Empty),
            Measure = stopping =>
            {
                using SnapshotReader reader = new(folder, phrase, layout.DataDir);
                return reader.Measure(snapshot.Tree, stopping);
            },
        };

    /// <summary>Reads all data of a tree.</summary>
    public static long BytesOf(IEnumerable<TreeEntry> entries, CancellationToken stopping) =>
        entries.SelectMany(static entry => (entry as FileEntry)?.Content ?? (entry as FileContent)?.Content ?? []).Sum(extent =>
        {
            stopping.ThrowIfCancellationRequested();
            return (long)extent.Data.Length;
        });

    /// <summary>The blocks that the files and folders inside a tree's first folder take, in bytes.</summary>
    private static long RoomOf(IEnumerable<TreeEntry> entries, CancellationToken stopping) => entries
        .Where(static entry => entry is FolderStart or FileEntry or FileContent).Skip(1)
        .Sum(entry => SnapshotReader.RoomOf(BytesOf([entry], stopping)));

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
        from backup in BackupContents.Of([file], Phrases(), time)
        let repository = VolumeRepository.FolderOf(layout, backup.Phrase)
        from row in backup.Volumes.Values
        where row.Offset is > 0 or VolumeSection.Empty
        let read = row.Offset > 0 ? scratch => ReadSection(backup, row, scratch) : SavedCopy.Empty.Read
        select new SavedCopy(row.Volume, backup.Time, !row.HasFailed, read)
        {
            Backup = backup.File,
            Repository = repository,
            IsEmpty = !row.HasFiles,
            IsOnlyNote = row.Offset == VolumeSection.Empty,
            Measure = stopping => RoomOf(read(layout.DataDir), stopping),
        };
}
