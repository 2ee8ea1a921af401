using System.Formats.Tar;
using System.Globalization;
using System.IO.Compression;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restic;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
using Kapell.Kubelet.LocalPath;
using Kapell.Kubelet.Trees;
using Kapell.Lifecycle;
using Kapell.Machinery;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Backups;

/// <summary>The metadata of a backup, as stored in its <c>about.json</c>.</summary>
internal sealed record BackupFacts(DateTimeOffset Time, long Revision, string ClusterCidr, bool HasVolumes)
{
    /// <summary>A warning about volume files and parts that a newly made backup lacks; empty if it is complete.</summary>
    public string LeftOut { get; init; } = "";

    /// <summary>The folder with the volumes of a newly made backup; null if the backup has them itself.</summary>
    public string? Repository { get; init; }

    /// <summary>True if a newly made backup lacks files of local-path claims.</summary>
    public bool LacksClaims { get; init; }

    /// <summary>The parts that the data folder had beside its store, keys and volumes. Each has a row in the table of volumes.</summary>
    public IReadOnlyList<DataPart> Parts { get; init; } = [];

    /// <summary>The <see cref="Parts"/> that a newly made backup lacks.</summary>
    public IReadOnlyList<DataPart> LackedParts { get; init; } = [];

    /// <summary>The keys whose values were damaged in the store. The backup lacks them, or has an earlier version.</summary>
    public IReadOnlyList<string> LostKeys { get; init; } = [];

    /// <summary>A warning for each of <see cref="LostKeys"/>.</summary>
    public IEnumerable<string> LostKeyWarnings => LostKeys.Select(static key =>
        VisibleText.Line($"warning: {StoreKey.Parse(key)} was damaged in the store, so the backup lacks it or has an earlier version"));

    /// <summary>The etcd cluster id, which with the epoch identifies the history; null in the backups of older releases.</summary>
    public ulong? Store { get; init; }

    /// <summary>True if a newly made backup may lack changes of the cluster; see <see cref="ClusterBackup.StaleTime"/>.</summary>
    public bool IsStale { get; init; }
}

/// <summary>
/// Writes a cluster's data, keys and settings into one encrypted file, and restores a server's data folder from it. Format 1: a
/// <see cref="SealedFile"/> with a gzip'd tar archive of <c>about.json</c>, <c>state.json</c> (a <see cref="ClusterState"/>) and
/// <c>store.db</c> (a snapshot as <c>etcdctl snapshot save</c> writes it). Earlier releases added the folders <c>volumes</c> and
/// <c>nodes/NODE/volumes</c>. Format 2, only for backups with volumes or <see cref="Parts"/>: the three files, followed by
/// <see cref="VolumeSections"/>.
/// </summary>
internal sealed class ClusterBackup(ClusterLayout layout, TimeProvider time)
{
    private const string About = "about.json", State = "state.json", Store = "store.db";
    private const string NameFormat = "yyyyMMdd'T'HHmmss'Z'", Incomplete = ".incomplete";
    private const int PlainFormat = 1, SectionsFormat = 2;

    /// <summary>The file extension of backups.</summary>
    public const string Ending = ".backup";

    /// <summary>The flag of <c>kapell restore</c> that sets <see cref="AcceptDamage"/>.</summary>
    public const string AcceptDamageFlag = "accept-damage";

    /// <summary>Is told of damage that makes a restore end before the requested time. Null: such a restore is refused.</summary>
    public Action<string>? AcceptDamage { get; init; }

    /// <summary>Unpacks the volumes in a restore. Null: they are not read.</summary>
    public VolumeRestore? Volumes { get; init; }

    /// <summary>True if a restore keeps the folder's keys and settings; see <see cref="ClusterState.Complete"/>.</summary>
    public bool KeepsState { get; init; }

    /// <summary>True takes the backup's keys in spite of <see cref="KeepsState"/>.</summary>
    public bool ReplacesKeys { get; init; }

    /// <summary>Is told every few seconds how far the saving of volumes has come.</summary>
    public Action<string>? Progress { get; init; }

    /// <summary>An administrator's client and this server's name, with which the volumes of other nodes are saved too.</summary>
    public (KubeClient Client, string Server)? Cluster { get; init; }

    /// <summary>True puts pushed images into the <see cref="VolumeRepository"/>, and volumes unless a bucket has Object Lock.</summary>
    public bool SharesVolumes { get; init; }

    /// <summary>True leaves out each volume whose claim has no period of its own.</summary>
    public bool NeedsPeriod { get; init; }

    /// <summary>The parts to save, if the data folder has them. <see cref="PartRestore"/> restores them.</summary>
    public IReadOnlyList<DataPart> Parts { get; init; } = DataPart.InSavedStates;

    /// <summary>Gives the date for a backup that no quorum confirms as current. Null: such a backup is refused.</summary>
    public Func<DateTimeOffset>? StaleTime { get; init; }

    public static string NameAt(DateTimeOffset at) => at.UtcDateTime.ToString(NameFormat, CultureInfo.InvariantCulture) + Ending;

    /// <summary>Parses the timestamp of a file name from <see cref="NameAt"/>; null for other names.</summary>
    public static DateTimeOffset? TimeOf(string name) => DateTimeOffset.TryParseExact(Path.GetFileNameWithoutExtension(name), NameFormat,
        CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal, out DateTimeOffset at) ? at : null;

    /// <summary>The backups in a folder, the newest first.</summary>
    public static IReadOnlyList<FileInfo> List(string folder) => !Directory.Exists(folder) ? []
        : [.. new DirectoryInfo(folder).GetFiles("*" + Ending).OrderByDescending(static f => f.Name, StringComparer.Ordinal)];

    /// <summary>The backups that <see cref="NameAt"/> named, the newest first, without any from the future.</summary>
    public static IEnumerable<FileInfo> Periodic(string folder, DateTimeOffset now) => List(folder).Where(f => TimeOf(f.Name) <= now);

    /// <summary>Finds the backup in a folder that, with its log, has the state at a moment; see <see cref="RestorePoints"/>.</summary>
    /// <param name="acceptDamage">See <see cref="AcceptDamage"/>.</param>
    /// <exception cref="InvalidDataException">The folder has no such backup.</exception>
    /// <exception cref="UpException">A later backup would be the right one, but cannot be read.</exception>
    public static string Choose(string folder, string phrase, DateTimeOffset at, Action<string>? acceptDamage = null)
    {
        List<RestorePoint> readable = [];
        List<(DateTimeOffset? Time, string Fault)> unreadable = [];
        foreach (FileInfo backup in List(folder))
        {
            try
            {
                readable.Add(PointOf(backup.FullName, phrase));
            }
            catch (Exception e) when (Repository.IsDamage(e))
            {
                // A copy from a bucket has its server's name before the time.
                unreadable.Add((TimeOf(backup.Name.Split('-')[^1]), $"{backup.Name} cannot be read: {e.Message}"));
            }
        }

        IEnumerable<RestorePoint> points = readable.OrderBy(static b => (b.Revision, b.Time)).SelectMany(b => WithLog(b, phrase).Points);
        if (RestorePoints.Choose(points, at) is not { Backup: var file })
        {
            throw new InvalidDataException(
                (at == Timeline.End ? "it has no backup" : $"it has no backup from {KubeTime.Format(at)} or before")
                + string.Concat(unreadable.Take(1).Select(static u => "; " + u.Fault)));
        }

        DateTimeOffset chosen = readable.First(b => b.Backup == file).Time;
        foreach ((_, string fault) in unreadable.Where(u => u.Time > chosen && u.Time <= at))
        {
            Shorten($"{fault}, so the restore begins with the older {Path.GetFileName(file)}", acceptDamage);
        }

        return file;
    }

    /// <summary>Reads a backup's metadata and cluster state, which precede the etcd snapshot.</summary>
    /// <exception cref="InvalidDataException">The file is damaged, or the phrase is wrong.</exception>
    public static (BackupFacts Facts, ClusterState State) ReadHead(string file, string phrase)
    {
        using FileStream source = File.OpenRead(file);
        using GZipStream unpacked = new(SealedFile.Read(source, phrase), CompressionMode.Decompress);
        PaxReader tar = new(unpacked);
        return (ReadFacts(Expect(tar, About).ReadAll()).Facts, ClusterState.FromJson(Expect(tar, State).ReadAll()));
    }

    /// <param name="etcdPort">The store's client port on this machine.</param>
    /// <param name="withVolumes">True to include the local-path volumes.</param>
    /// <exception cref="UpException">The store does not answer or may be stale, or an incomplete backup would replace one.</exception>
    public async Task<BackupFacts> SaveAsync(string file, int etcdPort, bool withVolumes, CancellationToken stopping)
    {
        RefuseOtherFile(file);
        StoreMembers members = new(layout, etcdPort, time);
        StoreProgress own = await StoreProgress.ReadPatientlyAsync(members, time, stopping);
        DateTimeOffset at = own.ConfirmedAt ?? StaleTime?.Invoke() ?? throw StoreProgress.Stale("no backup was saved");
        using IDisposable? loan = RoomLoan.Take(layout.Volumes);
        using FileDraft draft = new(file);
        string cidr = File.Exists(layout.PodNetworkFile) ? (await File.ReadAllTextAsync(layout.PodNetworkFile, stopping)).Trim() : "";
        BackupFacts facts = new(at, own.Revision, cidr, withVolumes)
        {
            IsStale = own.ConfirmedAt is null,
            Store = layout.Record.Read().Store,
            Parts = [.. Parts.Where(part => Platform.IsLinux && part.HasContentIn(layout))],
        };
        EtcdClientOptions store = members.Options([$"https://127.0.0.1:{etcdPort}"]);
        await using SnapshotStream snapshot = await SnapshotStream.OpenAsync(store, stopping);
        facts = facts with { LostKeys = snapshot.LostKeys };

        // The repository stays locked until the backup has its name, or an expiry would delete its snapshots.
        string phrase = BackupPhrase.Ensure(layout);
        using VolumeRepository? repository = SharesVolumes ? new(layout, phrase, time, stopping) : null;
        facts = await Task.Run(() => WriteAsync(draft.Stream, phrase, snapshot, facts, repository, file, stopping), stopping);
        bool replacesEarlier = TimeOf(file) is null && new FileInfo(file) is { Exists: true, Length: > 0 };
        if (replacesEarlier && (facts.LacksClaims || facts.LackedParts.Any(part => Holds(file, phrase, part))))
        {
            // The earlier backup may hold the only copy of what this one lacks.
            RefuseOtherFile(file + Incomplete);
            draft.CommitBeside(Incomplete);
            throw new UpException($"{facts.LeftOut}\n{file} is not replaced; the new backup is {file}{Incomplete}",
                "mend what each line names, then save again");
        }

        draft.Commit();
        BackupLog.DeleteOf(file); // the log of an earlier backup with this name
        return facts;
    }

    /// <summary>Restores a backup into an empty data folder.</summary>
    /// <param name="at">The time up to which the backup's log is replayed; null to replay nothing.</param>
    /// <param name="restoreStore">Called with the etcd snapshot file and the changes to apply to it.</param>
    /// <returns>The facts, with the time and the revision of the last change that was applied.</returns>
    /// <exception cref="InvalidDataException">The file is damaged, or the phrase is wrong.</exception>
    /// <exception cref="UpException">The log is damaged before the requested time; see <see cref="AcceptDamage"/>.</exception>
    public async Task<BackupFacts> RestoreAsync(string file, string phrase, DateTimeOffset? at, IReadOnlyDictionary<string, string> flags,
        Func<string, IReadOnlyDictionary<string, byte[]?>, Task> restoreStore)
    {
        string snapshot = Path.Combine(layout.DataDir, Store);
        (BackupFacts facts, ClusterState state) = ReadHead(file, phrase);
        Dictionary<string, byte[]?> changes = new(StringComparer.Ordinal);
        IReadOnlySet<string>? existing = null;
        if (at is { } until)
        {
            (facts, existing) = ReadLog(file, phrase, facts, until, changes);
        }

        if (KeepsState)
        {
            state.Complete(layout, flags, ReplacesKeys);
        }
        else
        {
            state.Write(layout, flags);
        }

        File.Delete(snapshot); // left by an interrupted restore
        Extract(file, phrase, snapshot, Volumes);
        if (existing is not null)
        {
            foreach (string deleted in BackupReplay.Digests(snapshot).Keys.Where(BackupLogWriter.IsLogged).Except(existing))
            {
                changes.TryAdd(deleted, null); // unless a later record has created it again
            }
        }

        await restoreStore(snapshot, changes);
        File.Delete(snapshot);
        return facts;
    }

    /// <summary>Extracts the store's snapshot and the wanted volumes.</summary>
    /// <param name="snapshot">The file for the snapshot; null to skip it.</param>
    /// <param name="volumes">See <see cref="Volumes"/>. It collects the faults of volumes, which do not end the extraction.</param>
    /// <exception cref="InvalidDataException">The file is damaged before its volumes, or the phrase is wrong.</exception>
    public static void Extract(string file, string phrase, string? snapshot, VolumeRestore? volumes)
    {
        using FileStream source = File.OpenRead(file);
        using Stream plain = SealedFile.Read(source, phrase);
        using GZipStream unpacked = new(plain, CompressionMode.Decompress);
        PaxReader tar = new(unpacked);
        (BackupFacts facts, long format) = ReadFacts(Expect(tar, About).ReadAll());
        Expect(tar, State);
        using (Stream store = snapshot is null ? Stream.Null : UnsyncedFile.Create(snapshot, DurableFile.Private))
        {
            Expect(tar, Store).CopyTo(store);
        }

        if (format == PlainFormat && facts.HasVolumes)
        {
            volumes?.Read(tar);
            return;
        }

        plain.CopyTo(Stream.Null); // The archive can end before the last chunk, which must be authenticated too.
        if (format == SectionsFormat)
        {
            using VolumeSections sections = new(source, phrase) { Folder = DurableFile.ParentOf(file), SavedAt = facts.Time };
            volumes?.Read(sections);
        }
    }

    /// <summary>True if a backup was saved with volumes.</summary>
    /// <param name="head">See <see cref="SealedFile.HeadOf"/>.</param>
    /// <exception cref="InvalidDataException">The head is damaged, or the phrase is wrong.</exception>
    public static bool HasVolumes(byte[] head, string phrase)
    {
        using GZipStream unpacked = new(SealedFile.Read(new MemoryStream(head), phrase), CompressionMode.Decompress);
        return ReadFacts(Expect(new PaxReader(unpacked), About).ReadAll()).Facts.HasVolumes;
    }

    /// <summary>Reads which volumes a backup has. In format 1 that takes reading all of it.</summary>
    /// <exception cref="InvalidDataException">The file is damaged, or the phrase is wrong.</exception>
    public static (BackupFacts Facts, IReadOnlyList<VolumeSection> Table) ReadTable(string file, string phrase, TimeProvider time)
    {
        using FileStream source = File.OpenRead(file);
        using GZipStream unpacked = new(SealedFile.Read(source, phrase), CompressionMode.Decompress);
        (BackupFacts facts, long format) = ReadFacts(Expect(new PaxReader(unpacked), About).ReadAll());
        if (format == SectionsFormat)
        {
            using VolumeSections sections = SectionsOf(source, phrase);
            return (facts, sections.ReadTable());
        }

        VolumeRestore listed = new("", new VolumeProgress(time, null)) { IsWanted = static _ => false };
        if (facts.HasVolumes)
        {
            Extract(file, phrase, null, listed);
        }

        return (facts, [.. listed.Found.Select(static volume => new VolumeSection(volume, null) { HasFiles = true })]);
    }

    /// <summary>Reads which of a backup's volumes are in a repository.</summary>
    /// <exception cref="InvalidDataException">The file is damaged, or the phrase is wrong.</exception>
    public static Dictionary<string, SnapshotLink> ReadLinks(string file, string phrase)
    {
        using FileStream source = File.OpenRead(file);
        using GZipStream unpacked = new(SealedFile.Read(source, phrase), CompressionMode.Decompress);
        Dictionary<string, SnapshotLink> links = [];
        if (ReadFacts(Expect(new PaxReader(unpacked), About).ReadAll()).Format == SectionsFormat)
        {
            using VolumeSections sections = SectionsOf(source, phrase);
            foreach (VolumeSection row in sections.ReadTable().Where(static row => row.Offset > 0))
            {
                if (sections.LinkOf(row) is { } link)
                {
                    links[row.Volume] = link;
                }
            }
        }

        return links;
    }

    /// <param name="source">A backup in format 2.</param>
    public static VolumeSections SectionsOf(FileStream source, string phrase, DateTimeOffset savedAt = default)
    {
        source.Position = 0;
        SealedFile.Skip(source);
        return new VolumeSections(source, phrase) { Folder = DurableFile.ParentOf(source.Name), SavedAt = savedAt };
    }

    private static void RefuseOtherFile(string file)
    {
        if (new FileInfo(file) is { Exists: true, Length: > 0 } && SealedFile.IdOf(SealedFile.HeadOf(file)) is null)
        {
            throw new UpException($"{file} exists, and is no backup", "choose another name, or delete it");
        }
    }

    private static RestorePoint PointOf(string file, string phrase)
    {
        (BackupFacts facts, ClusterState state) = ReadHead(file, phrase);
        return new RestorePoint(file, state.Epoch, facts.Store, facts.Revision, facts.Time);
    }

    /// <summary>Returns a backup's point, then one for each record of its log, and the damage that ends the log or null.</summary>
    private static (List<RestorePoint> Points, string? Damage) WithLog(RestorePoint backup, string phrase)
    {
        List<RestorePoint> points = [backup];
        try
        {
            foreach (BackupLogRecord record in new BackupLog(backup.Backup, phrase).Read(backup.Revision))
            {
                points.Add(backup with { Revision = record.Revision, Time = record.Time });
            }

            return (points, null);
        }
        catch (Exception e) when (Repository.IsDamage(e))
        {
            return (points, e.Message);
        }
    }

    /// <summary>Collects the log's changes up to a time.</summary>
    /// <returns>The facts as of the last record, and the last <see cref="BackupLogRecord.Existing"/> up to it.</returns>
    private (BackupFacts Facts, IReadOnlySet<string>? Existing) ReadLog(
        string file, string phrase, BackupFacts facts, DateTimeOffset at, Dictionary<string, byte[]?> changes)
    {
        (List<RestorePoint> points, string? damage) = WithLog(PointOf(file, phrase), phrase);
        int records = Timeline.Find([.. points.Select(static p => p.Time)], at);
        if (records < 0)
        {
            throw new InvalidDataException($"the backup is from {KubeTime.Format(facts.Time)}, which is after the requested time");
        }

        RestorePoint reached = points[records];
        if (damage is not null && records == points.Count - 1)
        {
            Shorten($"{Path.GetFileName(file)} reaches only {KubeTime.Format(reached.Time)}: {damage}", AcceptDamage);
        }

        IReadOnlySet<string>? existing = null;
        foreach (BackupLogRecord record in new BackupLog(file, phrase).Read(facts.Revision).Take(records))
        {
            if (record.Existing is not null)
            {
                existing = record.Existing;
                foreach (string deleted in changes.Keys.Where(key => !existing.Contains(key)).ToArray())
                {
                    changes[deleted] = null;
                }
            }

            foreach ((string key, byte[]? value) in record.Changes)
            {
                changes[key] = value;
            }
        }

        string[] stillLost = [.. facts.LostKeys.Where(key => !changes.ContainsKey(key))];
        return (facts with { Time = reached.Time, Revision = reached.Revision, LostKeys = stillLost }, existing);
    }

    private static void Shorten(string why, Action<string>? acceptDamage)
    {
        if (acceptDamage is null)
        {
            throw new UpException(why, $"use another server's backup; or add --{AcceptDamageFlag}, to do without the later changes");
        }

        acceptDamage(why);
    }

    private static PaxReader Expect(PaxReader tar, string name)
    {
        if (tar.Next()?.Path != name)
        {
            throw new InvalidDataException("the backup is incomplete");
        }

        return tar;
    }

    private bool Holds(string file, string phrase, DataPart part) =>
        BackupContents.Of([new FileInfo(file)], [phrase], time).Exists(earlier => earlier.HasFilesOf(part.Row));

    /// <returns>The facts, with the parts and the files of volumes that are left out.</returns>
    private async Task<BackupFacts> WriteAsync(Stream target, string phrase, Stream snapshot, BackupFacts facts,
        VolumeRepository? repository, string file, CancellationToken stopping)
    {
        if ((!facts.HasVolumes && facts.Parts.Count == 0) || !Platform.IsLinux)
        {
            WriteStore(target, phrase, snapshot, facts, PlainFormat);
            return facts;
        }

        WriteStore(target, phrase, snapshot, facts, SectionsFormat);
        using VolumeSections sections = new(target, phrase);
        VolumeProgress progress = new(time, Progress);
        PartBackup parts = new(facts.Parts, sections, layout, progress, time) { Repository = repository, Name = Path.GetFileName(file) };
        bool sharesVolumes = facts.HasVolumes && repository is not null && new BackupCopies(layout, time, open: null).TakesRepository;
        VolumeBackup volumes = new(sections, layout, progress, time)
        {
            Repository = sharesVolumes ? repository : null,
            SparesDisk = repository is not null,
            Name = parts.Name,
            NeedsPeriod = NeedsPeriod,
        };
        if (facts.HasVolumes)
        {
            await volumes.WriteAsync(Cluster, parts, stopping);
        }
        else
        {
            parts.WriteTable([]);
            await parts.WriteAsync(stopping);
            parts.WriteTable([]);
        }

        List<string> leftOut = [.. parts.LeftOut, .. volumes.LeftOut];
        if (repository?.DamagedPacks is > 0 and int damaged)
        {
            leftOut.Add($"warning: {repository.Folder} had {CountedNoun.Of(damaged, "damaged file")} (see dmesg). This backup has all data "
                + "again, and earlier ones may lack files that have changed since");
        }

        return facts with
        {
            LeftOut = string.Join('\n', leftOut),
            LacksClaims = volumes.LacksClaims,
            LackedParts = parts.Lacked,
            Repository = Directory.Exists(volumes.Repository?.Folder) ? volumes.Repository.Folder : null,
        };
    }

    private void WriteStore(Stream target, string phrase, Stream snapshot, BackupFacts facts, int format)
    {
        using Stream closed = SealedFile.Write(target, phrase);
        using GZipStream packed = new(closed, CompressionLevel.Fastest);
        using TarWriter tar = new(packed, TarEntryFormat.Pax);
        Add(tar, About, Encoding.UTF8.GetBytes(new JsonObject
        {
            ["format"] = format, ["time"] = KubeTime.Format(facts.Time), ["revision"] = facts.Revision,
            ["clusterCidr"] = facts.ClusterCidr, ["volumes"] = facts.HasVolumes, ["store"] = facts.Store,
            ["lostKeys"] = new JsonArray([.. facts.LostKeys.Select(static key => JsonValue.Create(key))]),
            ["parts"] = new JsonArray([.. facts.Parts.Select(static part => JsonValue.Create(part.Name))]),
        }.ToJsonString()));
        Add(tar, State, ClusterState.Read(layout).ToJson());
        tar.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, Store) { DataStream = snapshot, Mode = DurableFile.Private });
    }

    private static void Add(TarWriter tar, string name, byte[] content) =>
        tar.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, name) { DataStream = new MemoryStream(content) });

    private static (BackupFacts Facts, long Format) ReadFacts(byte[] json)
    {
        using JsonDocument about = JsonDocument.Parse(json);
        JsonElement root = about.RootElement;
        if (root.Long("format") is not (PlainFormat or SectionsFormat))
        {
            throw new InvalidDataException($"the backup has format {root.Long("format")}; a newer kapell wrote it");
        }

        _ = KubeTime.TryParse(root.Text("time"), out DateTimeOffset at);
        BackupFacts facts = new(at, root.Long("revision"), root.Text("clusterCidr"), root.Bool("volumes"))
        {
            Store = root.Has("store") ? root.Get("store").GetUInt64() : null,
            LostKeys = [.. root.Items("lostKeys").Select(static key => key.ToString())],
            Parts = [.. DataPart.InBackups.Where(part => root.Items("parts").Any(name => name.ValueEquals(part.Name)))],
        };
        return (facts, root.Long("format"));
    }
}
