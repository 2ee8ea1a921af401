using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restic;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Backups;

/// <summary>The volumes of one backup, and the recovery phrase that opens it.</summary>
/// <param name="Volumes">The first row of each volume. A second one is the server's stale copy.</param>
internal sealed record BackupContents(string File, string Phrase, DateTimeOffset Time, IReadOnlyDictionary<string, VolumeSection> Volumes)
{
    /// <inheritdoc cref="BackupFacts.LostKeys"/>
    public IReadOnlyList<string> LostKeys { get; init; } = [];

    public long Revision { get; init; }

    /// <inheritdoc cref="BackupFacts.Store"/>
    public ulong? Store { get; init; }

    /// <summary>False if the table has only rows of <see cref="DataPart"/>s, or none.</summary>
    public bool HasVolumes => Volumes.Keys.Any(static name => !DataPart.IsRow(name));

    /// <summary>The volumes that the backup should hold, and of which it lacks some or all files.</summary>
    public IEnumerable<string> Lacking => Volumes.Keys.Where(volume => !Covers(volume) || Volumes[volume].HasFailed);

    /// <summary>Reads backups, the newest first. Damaged ones, and those of other clusters, hold no usable copy.</summary>
    public static List<BackupContents> Of(IEnumerable<FileInfo> files, IReadOnlyList<string> phrases, TimeProvider time) =>
        [.. files.Select(file => TryRead(file.FullName, phrases, time)).OfType<BackupContents>()
            .OrderByDescending(static backup => backup.Time)];

    /// <summary>As <see cref="SealedFile.HeadOf"/>, but empty if the disk cannot read the head. No phrase opens that.</summary>
    public static byte[] HeadOf(string file)
    {
        try
        {
            return SealedFile.HeadOf(file);
        }
        catch (Exception e) when (Repository.IsDamage(e))
        {
            return [];
        }
    }

    /// <summary>True if the volume was saved, be it empty or in part.</summary>
    public bool Covers(string volume) => Volumes.GetValueOrDefault(volume) is { HasFiles: true } or { Offset: > 0 };

    public bool HasFilesOf(string volume) => Volumes.GetValueOrDefault(volume) is { HasFiles: true };

    public bool HasAllFilesOf(string volume) => Volumes.GetValueOrDefault(volume) is { HasFiles: true, HasFailed: false };

    /// <summary>Leaves out the phrase.</summary>
    public override string ToString() => File;

    private static BackupContents? TryRead(string file, IReadOnlyList<string> phrases, TimeProvider time)
    {
        try
        {
            byte[] head = SealedFile.HeadOf(file);
            if (phrases.FirstOrDefault(phrase => SealedFile.Opens(head, phrase)) is not { } opening)
            {
                return null;
            }

            (BackupFacts facts, IReadOnlyList<VolumeSection> table) = ClusterBackup.ReadTable(file, opening, time);
            Dictionary<string, VolumeSection> volumes = table.DistinctBy(static row => row.Volume).ToDictionary(static row => row.Volume);
            return new BackupContents(file, opening, facts.Time, volumes)
            {
                LostKeys = facts.LostKeys,
                Revision = facts.Revision,
                Store = facts.Store,
            };
        }
        catch (Exception e) when (e is FileNotFoundException || Repository.IsDamage(e))
        {
            return null;
        }
    }
}
