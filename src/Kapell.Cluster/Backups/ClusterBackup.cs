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

namespace Kapell.Cluster.Backups;

/// <summary>The metadata of a backup, as stored in its <c>about.json</c>.</summary>
internal sealed record BackupFacts(DateTimeOffset Time, long Revision, string ClusterCidr, bool HasVolumes)
{
    /// <summary>A warning about volume files that a newly made backup lacks; empty if it is complete.</summary>
    public string LeftOut { get; init; } = "";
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

    public static string NameAt(DateTimeOffset at) => at.UtcDateTime.ToString(NameFormat, CultureInfo.InvariantCulture) + Ending;

    /// <summary>Parses the timestamp of a file name from <see cref="NameAt"/>; null for other names.</summary>
    public static DateTimeOffset? TimeOf(string name) => DateTimeOffset.TryParseExact(Path.GetFileNameWithoutExtension(name), NameFormat,
        CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal, out DateTimeOffset at) ? at : null;

    /// <summary>The backups in a folder, the newest first.</summary>
    public static IReadOnlyList<FileInfo> List(string folder) => !Directory.Exists(folder) ? []
        : [.. new DirectoryInfo(folder).GetFiles("*" + Ending).OrderByDescending(static f => f.Name, StringComparer.Ordinal)];

    /// <summary>Finds a folder's newest backup that was made at or before <paramref name="at"/> and that the phrase decrypts.</summary>
    /// <exception cref="InvalidDataException">The folder has no such backup.</exception>
    public static string Choose(string folder, string phrase, DateTimeOffset at)
    {
        List<(DateTimeOffset Time, string File)> earlier = [];
        string fault = "";
        foreach (FileInfo backup in List(folder))
        {
            try
            {
                earlier.Add((ReadHead(backup.FullName, phrase).Facts.Time, backup.FullName));
            }
            catch (InvalidDataException e)
            {
                fault = fault.Length > 0 ? fault : $"; {backup.Name}: {e.Message}";
            }
        }

        return earlier.Where(b => b.Time <= at).OrderByDescending(static b => b.Time).Select(static b => b.File).FirstOrDefault()
            ?? throw new InvalidDataException($"it has no backup from {KubeTime.Format(at)} or before{fault}");
    }

    /// <summary>Reads a backup's metadata and cluster state, which precede the etcd snapshot.</summary>
    /// <exception cref="InvalidDataException">The file is damaged, or the phrase is wrong.</exception>
    public static (BackupFacts Facts, ClusterState State) ReadHead(string file, string phrase)
    {
        using FileStream source = File.OpenRead(file);
        using TarReader tar = new(new GZipStream(SealedFile.Read(source, phrase), CompressionMode.Decompress));
        string Next(string name) => tar.GetNextEntry() is { } entry && entry.Name == name ? TextOf(entry)
            : throw new InvalidDataException("the backup is incomplete");
        return (ReadFacts(Next(About)), ClusterState.FromJson(Encoding.UTF8.GetBytes(Next(State))));
    }

    /// <param name="etcdPort">The store's client port on this machine.</param>
    /// <param name="withVolumes">True to include the local-path volumes. Pods may write to them during the backup.</param>
    public async Task<BackupFacts> SaveAsync(string file, int etcdPort, bool withVolumes, CancellationToken stopping)
    {
        EtcdClientOptions store = new StoreMembers(layout, etcdPort, time).Options([$"https://127.0.0.1:{etcdPort}"]);
        EtcdStatus status = await EtcdStatus.ReadAsync(store, time, stopping)
            ?? throw new UpException("this server's store does not answer", "kapell status shows why");
        using FileDraft draft = new(file);
        BackupFacts facts = new(time.GetUtcNow(), status.Revision,
            File.Exists(layout.PodNetworkFile) ? (await File.ReadAllTextAsync(layout.PodNetworkFile, stopping)).Trim() : "", withVolumes);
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
    public async Task<BackupFacts> RestoreAsync(string file, string phrase, DateTimeOffset? at, IReadOnlyDictionary<string, string> flags,
        Func<string, IReadOnlyDictionary<string, byte[]?>, Task> restoreStore)
    {
        string snapshot = Path.Combine(layout.DataDir, Store);
        BackupFacts facts = ReadHead(file, phrase).Facts;
        Dictionary<string, byte[]?> changes = new(StringComparer.Ordinal);
        if (at < facts.Time)
        {
            throw new InvalidDataException($"the backup is from {KubeTime.Format(facts.Time)}, which is after the requested time");
        }

        foreach (BackupLogRecord record in at is null ? [] : new BackupLog(file, phrase).Read(facts.Revision).TakeWhile(r => r.Time <= at))
        {
            facts = facts with { Time = record.Time, Revision = record.Revision };
            foreach ((string key, byte[]? value) in record.Changes)
            {
                changes[key] = value;
            }
        }

        await using FileStream source = File.OpenRead(file);
        await using Stream plain = SealedFile.Read(source, phrase);
        await using GZipStream unpacked = new(plain, CompressionMode.Decompress);
        await using TarReader tar = new(unpacked);
        VolumeArchive? volumes = Platform.IsLinux ? new VolumeArchive(layout.Volumes) : null;
        while (await tar.GetNextEntryAsync() is { } entry)
        {
            switch (entry.Name)
            {
                case About:
                    break;
                case State:
                    ClusterState.FromJson(Encoding.UTF8.GetBytes(TextOf(entry))).Write(layout, flags);
                    break;
                case Store:
                    await entry.ExtractToFileAsync(snapshot, overwrite: true);
                    break;
                case not null when Platform.IsLinux:
                    await volumes!.ExtractAsync(entry);
                    break;
            }
        }

        if (!File.Exists(snapshot))
        {
            throw new InvalidDataException("the backup is incomplete");
        }

        if (Platform.IsLinux)
        {
            volumes!.Complete();
        }

        await restoreStore(snapshot, changes);
        File.Delete(snapshot);
        return facts;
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
