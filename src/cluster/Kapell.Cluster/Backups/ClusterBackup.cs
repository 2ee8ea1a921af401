using System.Formats.Tar;
using System.Globalization;
using System.IO.Compression;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Backups;

/// <summary>The metadata of a backup, as stored in its <c>about.json</c>.</summary>
internal sealed record BackupFacts(DateTimeOffset Time, long Revision, string ClusterCidr, bool HasVolumes)
{
    /// <summary>A warning about volume files that a newly made backup lacks; empty if it is complete.</summary>
    public string LeftOut { get; init; } = "";

    /// <summary>True if a newly made backup may lack changes of the cluster; see <see cref="ClusterBackup.StaleTime"/>.</summary>
    public bool IsStale { get; init; }

    /// <summary>The names of the volumes of which a restored backup holds files.</summary>
    public IReadOnlySet<string> Volumes { get; init; } = new HashSet<string>();
}

/// <summary>
/// Writes a cluster's data, keys and settings into one encrypted file, and restores a server's data folder from it. Format 1: a
/// <see cref="SealedFile"/> with a gzip'd tar archive of <c>about.json</c>, <c>state.json</c> (a <see cref="ClusterState"/>),
/// <c>store.db</c> (a snapshot as <c>etcdctl snapshot save</c> writes it) and, if asked for, the folder <c>volumes</c>.
/// </summary>
internal sealed class ClusterBackup(ClusterLayout layout, TimeProvider time)
{
    private const string About = "about.json", State = "state.json", Store = "store.db";
    private const string NameFormat = "yyyyMMdd'T'HHmmss'Z'";

    /// <summary>The file extension of backups.</summary>
    public const string Ending = ".backup";

    /// <summary>The flag of <c>kapell restore</c> that sets <see cref="AcceptDamage"/>.</summary>
    public const string AcceptDamageFlag = "accept-damage";

    /// <summary>Is told of damage that makes a restore end before the requested time. Null: such a restore is refused.</summary>
    public Action<string>? AcceptDamage { get; init; }

    /// <summary>False reads and authenticates the volumes of a backup, but does not extract them.</summary>
    public bool ExtractsVolumes { get; init; } = true;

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

    /// <summary>Finds a folder's newest backup that was made at or before <paramref name="at"/> and that the phrase decrypts.</summary>
    /// <param name="acceptDamage">See <see cref="AcceptDamage"/>.</param>
    /// <exception cref="InvalidDataException">The folder has no such backup.</exception>
    /// <exception cref="UpException">A later backup would be the right one, but cannot be read.</exception>
    public static string Choose(string folder, string phrase, DateTimeOffset at, Action<string>? acceptDamage = null)
    {
        List<(DateTimeOffset Time, string File)> readable = [];
        List<(DateTimeOffset? Time, string Fault)> unreadable = [];
        foreach (FileInfo backup in List(folder))
        {
            try
            {
                readable.Add((ReadHead(backup.FullName, phrase).Facts.Time, backup.FullName));
            }
            catch (InvalidDataException e)
            {
                // A copy from a bucket has its server's name before the time.
                unreadable.Add((TimeOf(backup.Name.Split('-')[^1]), $"{backup.Name} cannot be read: {e.Message}"));
            }
        }

        (DateTimeOffset chosen, string? file) = readable.Where(b => b.Time <= at).OrderByDescending(static b => b.Time).FirstOrDefault();
        if (file is null)
        {
            throw new InvalidDataException($"it has no backup from {KubeTime.Format(at)} or before"
                + string.Concat(unreadable.Take(1).Select(static u => "; " + u.Fault)));
        }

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
        using IEnumerator<TarEntry> entries = Entries(file, phrase).GetEnumerator();
        string Next(string name) => entries.MoveNext() && entries.Current.Name == name ? TextOf(entries.Current)
            : throw new InvalidDataException("the backup is incomplete");
        return (ReadFacts(Next(About)), ClusterState.FromJson(Encoding.UTF8.GetBytes(Next(State))));
    }

    /// <param name="etcdPort">The store's client port on this machine.</param>
    /// <param name="withVolumes">True to include the local-path volumes. Pods may write to them during the backup.</param>
    /// <exception cref="UpException">The store does not answer, or may be stale.</exception>
    public async Task<BackupFacts> SaveAsync(string file, int etcdPort, bool withVolumes, CancellationToken stopping)
    {
        if (new FileInfo(file) is { Exists: true, Length: > 0 } && SealedFile.IdOf(SealedFile.HeadOf(file)) is null)
        {
            throw new UpException($"{file} exists, and is no backup", "choose another name, or delete it");
        }

        StoreMembers members = new(layout, etcdPort, time);
        StoreProgress own = await StoreProgress.ReadAsync(members, time, stopping);
        DateTimeOffset at = own.ConfirmedAt ?? StaleTime?.Invoke() ?? throw StoreProgress.Stale("no backup was saved");
        using FileDraft draft = new(file);
        string cidr = File.Exists(layout.PodNetworkFile) ? (await File.ReadAllTextAsync(layout.PodNetworkFile, stopping)).Trim() : "";
        BackupFacts facts = new(at, own.Revision, cidr, withVolumes) { IsStale = own.ConfirmedAt is null };
        EtcdClientOptions store = members.Options([$"https://127.0.0.1:{etcdPort}"]);
        await using SnapshotStream snapshot = await SnapshotStream.OpenAsync(store, stopping);
        IReadOnlyList<string> leftOut = await Task.Run(() => Write(draft.Stream, snapshot, facts), stopping);
        draft.Commit();
        BackupLog.DeleteOf(file); // the log of an earlier backup with this name
        return leftOut.Count == 0 ? facts : facts with
        {
            LeftOut = $"the backup lacks {CountedNoun.Of(leftOut.Count, "path")} of volumes (a volume that is a link, too deep, or not "
                + $"named in UTF-8), such as \"{JsonEncodedText.Encode(leftOut[0])}\"",
        };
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
        if (at is { } until)
        {
            facts = ReadLog(file, phrase, facts, until, changes);
        }

        state.Write(layout, flags);
        File.Delete(snapshot); // left by an interrupted restore
        HashSet<string> volumes = await ExtractAsync(file, phrase, snapshot, layout.Volumes, _ => ExtractsVolumes);
        if (!File.Exists(snapshot))
        {
            throw new InvalidDataException("the backup is incomplete");
        }

        await restoreStore(snapshot, changes);
        File.Delete(snapshot);
        return facts with { Volumes = volumes };
    }

    /// <summary>Extracts the store's snapshot and the wanted volumes.</summary>
    /// <param name="snapshot">The file for the snapshot; null to skip it.</param>
    /// <param name="folder">The folder that gets a folder for each wanted volume.</param>
    /// <returns>The names of all volumes of which the backup holds files.</returns>
    /// <exception cref="InvalidDataException">The file is damaged, or the phrase is wrong.</exception>
    public static async Task<HashSet<string>> ExtractAsync(string file, string phrase, string? snapshot, string folder,
        Func<string, bool> isWanted)
    {
        HashSet<string> found = [];
        VolumeArchive? volumes = Platform.IsLinux ? new VolumeArchive(folder) : null;
        foreach (TarEntry entry in Entries(file, phrase))
        {
            if (entry.Name == Store && snapshot is not null)
            {
                await entry.ExtractToFileAsync(snapshot, overwrite: true);
            }
            else if (Platform.IsLinux && VolumeArchive.PlaceOf(entry) is ({ Length: > 0 } volume, string within))
            {
                found.UnionWith(within.Length > 0 ? [volume] : []);
                await (isWanted(volume) ? volumes!.ExtractAsync(entry) : Task.CompletedTask);
            }
        }

        if (Platform.IsLinux)
        {
            volumes!.Complete();
        }

        return found;
    }

    /// <summary>Collects the log's changes up to a time, and returns the facts as of the last of them.</summary>
    private BackupFacts ReadLog(string file, string phrase, BackupFacts facts, DateTimeOffset at, Dictionary<string, byte[]?> changes)
    {
        if (at < facts.Time)
        {
            throw new InvalidDataException($"the backup is from {KubeTime.Format(facts.Time)}, which is after the requested time");
        }

        try
        {
            foreach (BackupLogRecord record in new BackupLog(file, phrase).Read(facts.Revision).TakeWhile(r => r.Time <= at))
            {
                facts = facts with { Time = record.Time, Revision = record.Revision };
                foreach ((string key, byte[]? value) in record.Changes)
                {
                    changes[key] = value;
                }
            }
        }
        catch (InvalidDataException e)
        {
            Shorten($"{Path.GetFileName(file)} reaches only {KubeTime.Format(facts.Time)}: {e.Message}", AcceptDamage);
        }

        return facts;
    }

    private static void Shorten(string why, Action<string>? acceptDamage)
    {
        if (acceptDamage is null)
        {
            throw new UpException(why, $"use another server's backup; kapell restore --{AcceptDamageFlag} does without the later changes");
        }

        acceptDamage(why);
    }

    private static IEnumerable<TarEntry> Entries(string file, string phrase)
    {
        using FileStream source = File.OpenRead(file);
        using Stream plain = SealedFile.Read(source, phrase);
        using TarReader tar = new(new GZipStream(plain, CompressionMode.Decompress));
        while (tar.GetNextEntry() is { } entry)
        {
            yield return entry;
        }

        plain.CopyTo(Stream.Null); // The archive can end before the last chunk, which must be authenticated too.
    }

    /// <returns>See <see cref="VolumeArchive.Write"/>.</returns>
    private IReadOnlyList<string> Write(Stream target, Stream snapshot, BackupFacts facts)
    {
        IReadOnlyList<string> leftOut = [];
        using (Stream closed = SealedFile.Write(target, BackupPhrase.Ensure(layout)))
        using (GZipStream packed = new(closed, CompressionLevel.Fastest))
        using (TarWriter tar = new(packed, TarEntryFormat.Pax))
        {
            Add(tar, About, Encoding.UTF8.GetBytes(new JsonObject
            {
                ["format"] = 1, ["time"] = KubeTime.Format(facts.Time), ["revision"] = facts.Revision, ["clusterCidr"] = facts.ClusterCidr,
                ["volumes"] = facts.HasVolumes,
            }.ToJsonString()));
            Add(tar, State, ClusterState.Read(layout).ToJson());
            tar.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, Store) { DataStream = snapshot, Mode = DurableFile.Private });
            if (facts.HasVolumes && Platform.IsLinux)
            {
                leftOut = new VolumeArchive(layout.Volumes).Write(tar);
            }
        }

        return leftOut;
    }

    private static void Add(TarWriter tar, string name, byte[] content) =>
        tar.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, name) { DataStream = new MemoryStream(content) });

    private static string TextOf(TarEntry entry)
    {
        using StreamReader reader = new(entry.DataStream ?? Stream.Null);
        return reader.ReadToEnd();
    }

    private static BackupFacts ReadFacts(string json)
    {
        using JsonDocument about = JsonDocument.Parse(json);
        JsonElement root = about.RootElement;
        if (root.Long("format") != 1)
        {
            throw new InvalidDataException($"the backup has format {root.Long("format")}; a newer kapell wrote it");
        }

        _ = KubeTime.TryParse(root.Text("time"), out DateTimeOffset at);
        return new BackupFacts(at, root.Long("revision"), root.Text("clusterCidr"), root.Bool("volumes"));
    }
}
