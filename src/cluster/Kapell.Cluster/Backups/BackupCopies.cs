using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.Base;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Restic;
using Kapell.Machinery;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Backups;

/// <summary>Copies this server's backups to an S3 bucket, where they survive the loss of all machines.</summary>
/// <param name="open">Null in a program without an S3 client.</param>
internal sealed class BackupCopies(ClusterLayout layout, TimeProvider time, BucketOpener? open)
{
    public const string SettingsName = "backup-copies";

    private const string LockSetting = "lockDays";

    private string SettingsFile => layout.ConfFile(SettingsName);

    public bool IsOn => File.Exists(SettingsFile);

    /// <summary>The bucket that gets a copy of each backup. Null: backups are not copied.</summary>
    public Uri? Place => IsOn ? new Uri(Settings()[IBucket.Place]) : null;

    /// <summary>False with Object Lock, which would free a pack while newer backups need it. Each backup then has all its files.</summary>
    public bool TakesRepository => !IsOn || !File.ReadAllText(SettingsFile).Contains($"\"{LockSetting}\"", StringComparison.Ordinal);

    /// <summary>The folder in a bucket of a server's repository, with the last slash.</summary>
    public static string PrefixOf(string server, string repository) => $"{server}-{Path.GetFileName(repository)}/";

    /// <summary>True if the settings are intact, and name this bucket.</summary>
    public bool GoTo(Uri place)
    {
        try
        {
            return Place == place;
        }
        catch (UpException)
        {
            return false;
        }
    }

    /// <summary>Saves the bucket's settings, after a small probe file was written to it, listed, read and deleted.</summary>
    /// <exception cref="UpException">The probe failed.</exception>
    public async Task SetAsync(IReadOnlyDictionary<string, string> settings, CancellationToken stopping)
    {
        using IBucket bucket = Open(settings);
        string probe = $"kapell-probe-{Guid.NewGuid():n}";
        byte[] content = "kapell"u8.ToArray();
        try
        {
            await bucket.PutAsync(probe, new MemoryStream(content), content.Length, stopping);
            bool isKept = (await bucket.ListAsync(stopping)).Contains((probe, content.Length))
                && (await bucket.HeadAsync(probe, content.Length, stopping)).SequenceEqual(content);
            await bucket.DeleteAsync(probe, stopping);
            if (!isKept)
            {
                throw new IOException("a file that was written to it is not listed, or comes back changed");
            }
        }
        catch (IOException e)
        {
            throw new UpException($"{settings[IBucket.Place]} cannot be used: {e.Message}",
                "check that the bucket exists, and that the credentials may write, list, read and delete in it");
        }

        PrivateFile.Write(SettingsFile, JsonBytes.Of(new JsonObject(settings.Select(s => KeyValuePair.Create(s.Key, (JsonNode?)s.Value)))));
    }

    public void End()
    {
        if (File.Exists(SettingsFile))
        {
            File.Delete(SettingsFile);
            DurableFile.SyncName(SettingsFile);
            foreach ((string folder, _) in VolumeRepository.List(layout))
            {
                FolderTree.Delete(Path.Combine(folder, Repository.Discarded));
            }
        }
    }

    /// <summary>Uploads the two newest backups and the <see cref="LastCopies"/> with their logs, if a bucket is configured.</summary>
    /// <exception cref="UpException">The upload failed.</exception>
    public async Task CopyNewestAsync(string server, CancellationToken stopping)
    {
        // The second newest backup is included because its log has grown since the last upload.
        FileInfo[] newest = [.. ClusterBackup.Periodic(layout.Backups, time.GetUtcNow()).Take(2)];
        if (Place is not { } place || newest.Length == 0)
        {
            return;
        }

        // The newest go first, so that an unreadable old backup does not keep them on this disk. Nothing expires before all are there.
        bool hasNewest = false;
        IEnumerable<FileInfo> Older()
        {
            hasNewest = true;
            foreach (string file in new LastCopies(layout, time).Find().Except(newest.Select(static file => file.FullName)))
            {
                yield return new FileInfo(file);
            }
        }

        try
        {
            await CopyAsync(newest.Concat(Older()), server, stopping);
        }
        catch (IOException e) when (hasNewest)
        {
            throw new UpException($"older backups were not copied to {place}, or not expired there: {e.Message}",
                $"check the bucket, and the disk of {layout.Backups}");
        }
        catch (IOException e)
        {
            throw new UpException(
                $"the backup {newest[0].Name}, or the end of its log, is on this server only, and was not copied to {place}: {e.Message}",
                "check the bucket; kapell backup copy-to URL tries again, with new credentials");
        }
    }

    /// <summary>Uploads only the new files of the repositories.</summary>
    /// <exception cref="UpException">The upload failed.</exception>
    public async Task CopyRepositoriesAsync(string server, CancellationToken stopping)
    {
        try
        {
            await CopyAsync([], server, stopping);
        }
        catch (IOException e)
        {
            throw new UpException($"the newest copies of volumes were not copied to {Place}: {e.Message}", "check the bucket");
        }
    }

    /// <summary>
    /// Uploads the backups that the bucket lacks, and their logs if those have grown. After a new backup it deletes this server's expired
    /// copies (<see cref="BackupExpiry"/>), except one that may be the last of its kind.
    /// </summary>
    /// <exception cref="IOException">The bucket fails, or another cluster's copy has the name of a backup.</exception>
    public async Task CopyAsync(IEnumerable<FileInfo> backups, string server, CancellationToken stopping)
    {
        using IBucket bucket = Open(Settings());
        BackupExpiry expiry = new(layout, time);
        string prefix = server + "-";

        // Another server's name can begin with the same prefix. Its copies do not expire here, since no timestamp follows the prefix.
        Dictionary<string, long> there = (await bucket.ListAsync(stopping)).Where(c => c.Name.StartsWith(prefix, StringComparison.Ordinal))
            .ToDictionary(c => c.Name[prefix.Length..], static c => c.Bytes);
        async Task<byte[]> HeadAsync(string name, int bytes) =>
            there[name] == 0 ? [] : await bucket.HeadAsync(prefix + name, bytes, stopping);
        async Task PutAsync(FileInfo file)
        {
            await using FileStream source = new(file.FullName, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
            there[file.Name] = source.Length; // read once: a log can grow during the upload
            await bucket.PutAsync(prefix + file.Name, source, there[file.Name], stopping);
        }

        int damaged = await MirrorRepositoriesAsync(bucket, server, there, stopping);
        bool hasNew = false;
        foreach (FileInfo backup in backups)
        {
            // A file whose head is damaged here must not replace its intact copy.
            byte[] head = BackupContents.HeadOf(backup.FullName);
            bool isThere = there.TryGetValue(backup.Name, out long bytes) && bytes == backup.Length
                && (SealedFile.IdOf(await HeadAsync(backup.Name, SealedFile.HeaderBytes)) == SealedFile.IdOf(head) || !expiry.IsOurs(head));
            if (!isThere)
            {
                if (bytes > 0 && !expiry.IsOurs(await HeadAsync(backup.Name, SealedFile.HeadBytes)))
                {
                    throw new IOException($"{prefix}{backup.Name} in the bucket is not of this cluster and is not overwritten; "
                        + "each cluster needs a folder of its own");
                }

                await PutAsync(backup);
                hasNew = true;
            }

            // A log only grows. A longer copy has changes that this server has lost.
            if (new FileInfo(backup.FullName + BackupLog.Ending) is { Exists: true } log
                && (!isThere || log.Length > there.GetValueOrDefault(log.Name)))
            {
                await PutAsync(log);
            }
        }

        if (damaged > 0)
        {
            throw new UpException($"the bucket lacks {CountedNoun.Of(damaged, "file")} of the volumes' repository, damaged on this server",
                "kapell backup save --backup-volumes; that mends the repository. See dmesg for the disk");
        }

        Task<byte[]> WholeHeadAsync(string name) => HeadAsync(name, SealedFile.HeadBytes);
        foreach (string old in hasNew ? await expiry.ExpiredAsync(there.Keys, WholeHeadAsync) : [])
        {
            if (await expiry.MayBeLastAsync(old, WholeHeadAsync))
            {
                continue;
            }

            // The log goes first: without its backup it could never be proven ours.
            foreach (string name in ((string[])[old + BackupLog.Ending, old]).Where(there.ContainsKey))
            {
                await bucket.DeleteAsync(prefix + name, stopping);
            }
        }
    }

    /// <summary>Lists all copies in the bucket, including those of other servers.</summary>
    /// <inheritdoc cref="CopyAsync"/>
    public async Task<IReadOnlyList<(string Name, long Bytes)>> ListAsync(CancellationToken stopping)
    {
        using IBucket bucket = Open(Settings());
        return await bucket.ListAsync(stopping);
    }

    /// <param name="there">The sizes of this server's objects, by their names without its own.</param>
    /// <returns>The number of <see cref="RepositoryMirror.DamagedPacks"/>.</returns>
    private async Task<int> MirrorRepositoriesAsync(
        IBucket bucket, string server, Dictionary<string, long> there, CancellationToken stopping)
    {
        int damaged = 0;

        // A backup that has left this server early stays in the bucket for the whole retention, and so must its volumes.
        DateTimeOffset keptSince = new BackupExpiry(layout, time).UnexpiredOf(there.Keys)
            .Where(name => !File.Exists(Path.Combine(layout.Backups, name))).Min(ClusterBackup.TimeOf) ?? DateTimeOffset.MaxValue;
        foreach ((string folder, string phrase) in TakesRepository ? VolumeRepository.List(layout) : [])
        {
            using Repository repository = new(folder, phrase);
            RepositoryMirror mirror = new(repository, bucket, PrefixOf(server, folder), there.Select(o => ($"{server}-{o.Key}", o.Value)));
            await mirror.UploadAsync(keptSince, stopping);
            damaged += mirror.DamagedPacks.Count;
        }

        return damaged;
    }

    private IBucket Open(IReadOnlyDictionary<string, string> settings) =>
        open?.Invoke(settings) ?? throw new UpException("this program has no S3 client", "run the server with kapell up");

    /// <exception cref="UpException">The file is damaged.</exception>
    private Dictionary<string, string> Settings()
    {
        try
        {
            Dictionary<string, string> settings =
                JsonBytes.ParseObject(File.ReadAllBytes(SettingsFile)).ToDictionary(static s => s.Key, static s => s.Value.AsText() ?? "");
            _ = new Uri(settings.GetValueOrDefault(IBucket.Place, ""));
            return settings;
        }
        catch (Exception e) when (e is JsonException or UriFormatException)
        {
            throw new UpException($"{SettingsFile} is damaged, so no backup is copied: {e.Message}",
                "name the bucket again with kapell backup copy-to URL");
        }
    }
}
