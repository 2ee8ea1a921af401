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
using Kapell.Etcd.Client.Members;
using Kapell.Machinery;

namespace Kapell.Cluster.Backups;

/// <summary>What a backup says of itself.</summary>
internal sealed record BackupFacts(DateTimeOffset Time, long Revision, string ClusterCidr, bool HasVolumes)
{
    /// <summary>A line about the files of volumes that a backup just made does not hold; empty when it holds all.</summary>
    public string LeftOut { get; init; } = "";
}

/// <summary>
/// Writes all that makes a cluster into one encrypted file, and makes a server's data folder out of it. Format 1: a <see
/// cref="SealedFile"/> with a gzip'd tar archive of
/// <c>about.json</c>, <c>state.json</c> (a <see cref="ClusterState"/>), <c>store.db</c> (a snapshot as <c>etcdctl snapshot save</c> writes
/// it) and, if asked for, the folder
/// <c>volumes</c>.
/// </summary>
internal sealed class ClusterBackup(ClusterLayout layout, TimeProvider time)
{
    private const string About = "about.json", State = "state.json", Store = "store.db";

    /// <summary>The end of the names of backups.</summary>
    public const string Ending = ".backup";

    public static string NameAt(DateTimeOffset at) =>
        at.UtcDateTime.ToString("yyyyMMdd'T'HHmmss'Z'", CultureInfo.InvariantCulture) + Ending;

    /// <param name="etcdPort">The store's client port on this machine.</param>
    /// <param name="withVolumes">The folders of local claims too. Pods may write to them meanwhile.</param>
    public async Task<BackupFacts> SaveAsync(string file, int etcdPort, bool withVolumes, CancellationToken stopping)
    {
        string snapshot = file + ".store", partial = file + ".partial";
        EtcdClientOptions store = new StoreMembers(layout, etcdPort, time).Options([$"https://127.0.0.1:{etcdPort}"]);
        try
        {
            EtcdStatus status = await EtcdStatus.ReadAsync(store, time, stopping)
                ?? throw new UpException("this server's store does not answer", "kapell status shows why");
            await StoreSnapshot.SaveAsync(store, snapshot, stopping);
            BackupFacts facts = new(time.GetUtcNow(), status.Revision,
                File.Exists(layout.PodNetworkFile) ? (await File.ReadAllTextAsync(layout.PodNetworkFile, stopping)).Trim() : "",
                withVolumes);
            IReadOnlyList<string> leftOut = await Task.Run(() => Write(partial, snapshot, facts), stopping);
            File.Move(partial, file, overwrite: true);
            return leftOut.Count == 0 ? facts : facts with
            {
                LeftOut = $"the backup lacks {CountedNoun.Of(leftOut.Count, "path")} of volumes, too deep or not named in UTF-8, such as "
                    + $"\"{JsonEncodedText.Encode(leftOut[0])}\"",
            };
        }
        finally
        {
            File.Delete(snapshot);
            File.Delete(partial);
        }
    }

    /// <summary>Fills an empty data folder.</summary>
    /// <param name="restoreStore">Is given the file with the store's snapshot.</param>
    /// <exception cref="InvalidDataException">The file is damaged, or the phrase is wrong.</exception>
    public async Task<BackupFacts> RestoreAsync(string file, string phrase, IReadOnlyDictionary<string, string> flags,
        Func<string, Task> restoreStore)
    {
        string snapshot = Path.Combine(layout.DataDir, Store);
        BackupFacts? facts = null;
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
                    facts = ReadFacts(await TextOf(entry));
                    break;
                case State:
                    ClusterState.FromJson(Encoding.UTF8.GetBytes(await TextOf(entry))).Write(layout, flags);
                    break;
                case Store:
                    await entry.ExtractToFileAsync(snapshot, overwrite: true);
                    break;
                case not null when Platform.IsLinux:
                    await volumes!.ExtractAsync(entry);
                    break;
            }
        }

        if (facts is null || !File.Exists(snapshot))
        {
            throw new InvalidDataException("the backup is not whole");
        }

        if (Platform.IsLinux)
        {
            volumes!.Complete();
        }

        await restoreStore(snapshot);
        File.Delete(snapshot);
        return facts;
    }

    /// <returns>See <see cref="VolumeArchive.Write"/>.</returns>
    private IReadOnlyList<string> Write(string partial, string snapshot, BackupFacts facts)
    {
        IReadOnlyList<string> leftOut = [];
        using FileStream target = new(partial,
            OwnerOnly.Create(new FileStreamOptions { Mode = FileMode.Create, Access = FileAccess.Write }));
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
            tar.WriteEntry(snapshot, Store);
            if (facts.HasVolumes && Platform.IsLinux)
            {
                leftOut = new VolumeArchive(layout.Volumes).Write(tar);
            }
        }

        target.Flush(flushToDisk: true);
        return leftOut;
    }

    private static void Add(TarWriter tar, string name, byte[] content) =>
        tar.WriteEntry(new PaxTarEntry(TarEntryType.RegularFile, name) { DataStream = new MemoryStream(content) });

    private static async Task<string> TextOf(TarEntry entry)
    {
        using StreamReader reader = new(entry.DataStream ?? Stream.Null);
        return await reader.ReadToEndAsync();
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
