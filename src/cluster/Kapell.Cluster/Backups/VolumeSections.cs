using System.IO.Compression;
using Kapell.Cluster.Restic;
using Kapell.Kubelet.Trees;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Backups;

/// <summary>A row of a backup's table of volumes.</summary>
/// <param name="Node">The node that had the volume; null for the backup's server.</param>
internal sealed record VolumeSection(string Volume, string? Node)
{
    /// <summary>The <see cref="Offset"/> of a volume that had no files. It has no section, so that it hides no earlier copy.</summary>
    public const long Empty = -1;

    /// <summary>The section's position in the file; 0 or <see cref="Empty"/> if the backup has none.</summary>
    public long Offset { get; init; }

    public bool HasFiles { get; init; }

    /// <summary>True if the server had the volume but could not save it, or if its copy lacks files or is of no one moment.</summary>
    public bool HasFailed { get; init; }
}

/// <summary>
/// The volumes of a backup in format 2: a table, then a gzip'd <see cref="TreeArchive"/> or <see cref="SnapshotLink"/> for each volume. The
/// volumes of one moment share an archive. Each is a <see cref="SealedFile"/> of its own, so damage ends with its section. A section's key
/// depends on the backup and the offset, so sections cannot be swapped.
/// </summary>
internal sealed class VolumeSections : IDisposable
{
    private readonly Stream _file;
    private readonly string _phrase, _secret;
    private readonly long _tableOffset;
    private SnapshotReader? _repository;

    /// <param name="file">A backup, positioned after its first section.</param>
    public VolumeSections(Stream file, string phrase)
    {
        (_file, _phrase, _tableOffset) = (file, phrase, file.Position);
        byte[] header = new byte[SealedFile.HeaderBytes];
        file.Position = 0;
        file.ReadExactly(header);
        _secret = $"{phrase} {SealedFile.IdOf(header)}";
    }

    /// <summary>The folder of the backup, and of its repository.</summary>
    public string Folder { get; init; } = "";

    /// <summary>The time at which the backup began.</summary>
    public DateTimeOffset SavedAt { get; init; }

    /// <inheritdoc cref="BlobReader.ChecksTags"/>
    public bool ChecksTags { get; set; }

    private string RepositoryFolder => Path.Combine(Folder, VolumeRepository.NameOf(_phrase));

    private List<Snapshot> Snapshots => field ??= ListSnapshots();

    /// <summary>Writes the table, before the volumes and again after them. Its length depends only on the names.</summary>
    public void WriteTable(IReadOnlyList<VolumeSection> table)
    {
        using BinaryWriter writer = new(SealedFile.Write(_file, SeekTo(_tableOffset)));
        writer.Write(table.Count);
        foreach (VolumeSection row in table)
        {
            writer.Write(row.Volume);
            writer.Write(row.Node ?? "");
            writer.Write(row.Offset);
            writer.Write(row.HasFiles);
            writer.Write(row.HasFailed);
        }
    }

    /// <exception cref="InvalidDataException">The table is damaged.</exception>
    public List<VolumeSection> ReadTable()
    {
        using BinaryReader reader = new(Open(_tableOffset));
        List<VolumeSection> table = [];
        for (int count = reader.ReadInt32(); table.Count < count;)
        {
            (string volume, string node) = (reader.ReadString(), reader.ReadString());
            table.Add(new VolumeSection(volume, node.Length > 0 ? node : null)
            {
                Offset = reader.ReadInt64(),
                HasFiles = reader.ReadBoolean(),
                HasFailed = reader.ReadBoolean(),
            });
        }

        return table;
    }

    /// <summary>Appends an archive and returns its offset. A failure leaves the file as it was.</summary>
    public long Append(IEnumerable<TreeEntry> entries, CancellationToken stopping) =>
        Append(section => TreeArchive.Write(section, entries, stopping));

    public long Append(SnapshotLink link) => Append(link.Write);

    /// <returns>Null if the section has the files themselves.</returns>
    public SnapshotLink? LinkOf(VolumeSection section)
    {
        using GZipStream unpacked = new(Open(section.Offset), CompressionMode.Decompress);
        return SnapshotLink.Read(unpacked);
    }

    /// <param name="scratch">See <see cref="Spool"/>.</param>
    public IEnumerable<TreeEntry> Read(VolumeSection section, string scratch)
    {
        if (LinkOf(section) is { } link)
        {
            _repository ??= new SnapshotReader(link.FindRepository(Folder), _phrase, scratch, ChecksTags);
            foreach (TreeEntry entry in _repository.Read(link.Tree).Concat(link.Omissions))
            {
                yield return entry;
            }

            yield break;
        }

        using GZipStream unpacked = new(Open(section.Offset), CompressionMode.Decompress);
        bool isWanted = true;
        foreach (TreeEntry entry in TreeArchive.Read(unpacked))
        {
            if (entry is VolumePart part)
            {
                isWanted = part.Volume == section.Volume;
            }
            else if (isWanted)
            {
                yield return entry;
            }
            else
            {
                _ = ((entry as FileEntry)?.Content ?? (entry as FileContent)?.Content)?.Count(); // The next entry follows these data.
            }
        }
    }

    /// <summary>Finds a volume's last whole snapshot up to a time, among those between this backup and the next.</summary>
    /// <returns>That snapshot, and the last one if that is newer but not whole.</returns>
    public (Snapshot? Whole, Snapshot? Passed) FindLater(VolumeSection section, DateTimeOffset until)
    {
        // A clock that was wrong has dated some earlier copies after the backup, or later ones before it.
        Snapshot[] all = [.. Snapshots.Where(s => s.Volume == section.Volume)];
        BlobId? own = all.Length > 0 && section.Offset > 0 ? LinkOf(section)?.Snapshot : null;
        long? since = Array.Find(all, s => s.Id == own)?.Order;
        IEnumerable<Snapshot> later = all.Where(s => since is null || s.Order >= since)
            .Where(s => (since is not null && until == Timeline.End) || (s.Time > SavedAt && s.Time <= until));

        // The snapshot of a later backup ends the search, unless the copies after it say that its backup was never saved.
        HashSet<Snapshot> beforeNext = [.. later.TakeWhile(s => s.Id == own || !s.IsOfBackupAfter(SavedAt))];
        Snapshot[] usable = [.. later.Where(s => beforeNext.Contains(s) || s.FollowsNoBackupAfter(SavedAt))
            .Where(s => s.Id == own || s.IsBetweenBackups())];
        Snapshot? whole = usable.LastOrDefault(static s => s.IsWhole());
        return (whole?.Id == own ? null : whole, usable is [.., var last] && last != whole && last.Id != own ? last : null);
    }

    /// <summary>The time at which a section's copy ended; null if it is in no repository.</summary>
    public DateTimeOffset? EndOf(VolumeSection section) =>
        LinkOf(section) is { } link ? Snapshots.Find(snapshot => snapshot.Id == link.Snapshot)?.Time : null;

    /// <param name="scratch">See <see cref="Spool"/>.</param>
    public IEnumerable<TreeEntry> Read(Snapshot later, string scratch) =>
        (_repository ??= new SnapshotReader(RepositoryFolder, _phrase, scratch, ChecksTags)).Read(later.Tree);

    public void Dispose() => _repository?.Dispose();

    private List<Snapshot> ListSnapshots()
    {
        using Repository repository = new(RepositoryFolder, _phrase);
        return SnapshotTags.MarkTorn(Snapshot.List(repository));
    }

    private long Append(Action<Stream> write)
    {
        long offset = _file.Length;
        try
        {
            using GZipStream packed = new(SealedFile.Write(_file, SeekTo(offset)), CompressionLevel.Fastest);
            write(packed);
            return offset;
        }
        catch
        {
            _file.SetLength(offset);
            throw;
        }
    }

    private Stream Open(long offset)
    {
        try
        {
            Stream plain = SealedFile.Read(_file, SeekTo(offset));
            _ = plain.Read([]); // authenticates the first chunk
            return plain;
        }
        catch (InvalidDataException e)
        {
            // The first section has proved the phrase, which the reader's own message doubts.
            throw new InvalidDataException("its part of the backup is damaged or cut off", e);
        }
    }

    /// <returns>The secret of the section at this offset.</returns>
    private string SeekTo(long offset)
    {
        _file.Position = offset;
        return $"{_secret} {offset}";
    }
}
