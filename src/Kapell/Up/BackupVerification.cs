using System.Security.Cryptography;
using System.Text;
using Kapell.Base;
using Kapell.Client;
using Kapell.Cluster.Backups;
using Kapell.Cluster.DataFolder;
using Kapell.Cluster.Objects;
using Kapell.Cluster.Restic;
using Kapell.Cluster.Servers;
using Kapell.Etcd.Client;
using Kapell.Lifecycle;
using Kapell.Node.Status;
using Kapell.Storage;
using Kapell.Storage.Backups;
using Kapell.Storage.Memory;

namespace Kapell.Cli.Up;

/// <summary><c>kapell backup verify</c>: restores a backup and its log into a scratch folder, and compares it with the store.</summary>
internal sealed class BackupVerification(ClusterLayout layout, TimeProvider time, TextWriter output)
{
    private const string SecretPrefix = "/registry/secrets/";
    private const int PageKeys = 200, KeysNamed = 5;

    /// <param name="source">A backup's path or URL; null for this server's newest. Of a copy in a bucket, the log is not read.</param>
    /// <param name="downloadDir">See <see cref="BackupDownload"/>.</param>
    /// <exception cref="UpException">The backup cannot be restored, or differs from the store.</exception>
    public Task RunAsync(string? source, string? downloadDir = null)
    {
        string phrase = BackupSource.PhraseOn(layout);
        source ??= ClusterBackup.Periodic(layout.Backups, time.GetUtcNow()).FirstOrDefault()?.FullName
            ?? throw new UpException($"{layout.Backups} has no backup", "kapell backup save");
        return AsideCluster.UseScratchAsync(layout, source, async (scratch, stopping) =>
        {
            using BackupDownload download = new(source, scratch, downloadDir) { RoomIn = BackupDownload.RoomBesideNode };
            string file = BackupSource.Choose(await download.FetchAsync(withLog: false, stopping), phrase, Timeline.End, null);
            await download.FetchRepositoryAsync(file, phrase, stopping);
            Dictionary<string, byte[]> digests = [];
            BackupFacts facts;
            VolumeRestore volumes = new(scratch, new VolumeProgress(time, Console.Error.WriteLine), stopping) { IsTrial = true };

            // The digests are taken before the API server starts, because it writes objects of its own.
            await using (AsideCluster aside = await AsideCluster.OpenAsync(Path.Combine(scratch, "cluster"), file, phrase,
                Timeline.End, time, stopping, inspect: snapshot => digests = BackupReplay.Digests(snapshot), volumes: volumes))
            {
                facts = aside.Facts;
                KubeList secrets = await aside.Client.ListAsync(Resources.Secrets, "", new ListOptions { MetadataOnly = true }, stopping);
                output.WriteLine($"{source} restores to revision {facts.Revision} of {facts.Time.UtcDateTime:yyyy-MM-dd HH:mm:ss}Z: "
                    + $"{CountedNoun.Of(digests.Count, "key")}, {CountedNoun.Of(secrets.Items.Count, "Secret")} decrypted, "
                    + $"{CountedNoun.Of(volumes.Found.Except(volumes.Failed).Count(), "volume")} read");
                IEnumerable<string> decrypted = secrets.Items.Select(static secret => $"{SecretPrefix}{secret.Namespace}/{secret.Name}");
                string[] unreadable = [.. digests.Keys.Where(static key => key.StartsWith(SecretPrefix, StringComparison.Ordinal))
                    .Except(decrypted).Select(static key => key[SecretPrefix.Length..])];
                if (unreadable.Length > 0)
                {
                    throw new UpException($"the backup's keys do not decrypt {CountedNoun.Of(unreadable.Length, "Secret")}, such as "
                        + VisibleText.Line(unreadable[0]), "keep the earlier backups, and try them: kapell backup verify FILE");
                }

                foreach (LocalClaim claim in await LocalClaims.ListAsync(aside.Client, stopping))
                {
                    bool hasFiles = volumes.Found.Contains(claim.Volume) && !volumes.Failed.Contains(claim.Volume);
                    output.WriteLine(VisibleText.Line($"{(hasFiles ? "with the" : "no")} files of {claim}"));
                    if (volumes.Unsaved.Contains(claim.Volume) && !volumes.Failed.Contains(claim.Volume))
                    {
                        volumes.Faults.Add(VisibleText.Line($"the files of {claim} could not be saved"));
                    }
                }
            }

            volumes.Report(output);
            PartRestore parts = new(layout, file, phrase, time, output.WriteLine);
            parts.Verify(scratch, stopping);
            output.WriteLine(await CompareAsync(ClusterBackup.ReadHead(file, phrase).State, facts.Revision, digests, stopping));
            if (volumes.HasLocalFault)
            {
                throw new UpException($"the volumes above cannot be tried in {scratch}; the backup may be whole", "make room there");
            }

            if (volumes.Faults.Count > 0 && download.HasRepository && FindMendable(file, phrase) is [_, ..] packs)
            {
                throw new UpException($"{source} restores without the volumes above, because packs in the bucket are damaged",
                    $"in this server's folder of volumes there, delete {string.Join(' ', packs)}. "
                        + "After kapell backup save, the server uploads them again");
            }

            if (volumes.Faults.Count > 0)
            {
                throw new UpException($"{source} restores without the volumes above",
                    "kapell backup save --backup-volumes makes a new one");
            }

            if (parts.HasFault)
            {
                throw new UpException($"{source} restores without the parts above", "kapell backup save makes a new one");
            }
        });
    }

    /// <summary>Names the damaged packs of a downloaded repository that are intact on this server.</summary>
    private string[] FindMendable(string file, string phrase)
    {
        using Repository copy = new(Path.Combine(DurableFile.ParentOf(file), VolumeRepository.NameOf(phrase)), phrase);
        using Repository own = new(VolumeRepository.FolderOf(layout, phrase), phrase);
        return [.. copy.List(Repository.Packs).Intersect(own.List(Repository.Packs))
            .Where(pack => !copy.IsIntact(Repository.Packs, pack) && own.IsIntact(Repository.Packs, pack))
            .Select(pack => Path.GetRelativePath(copy.Folder, copy.PathOf(Repository.Packs, pack)))];
    }

    /// <summary>Checks that each object that has not changed since the backup's revision is the same in the backup.</summary>
    /// <exception cref="UpException">An object differs or is missing.</exception>
    internal async Task<string> CompareAsync(ClusterState saved, long revision, Dictionary<string, byte[]> digests,
        CancellationToken stopping)
    {
        if (!Directory.Exists(layout.Etcd) || InstanceLock.Holder(layout) is null)
        {
            return "not compared: no server runs here";
        }

        if (!ClusterState.Read(layout).HasKeysAndEpochOf(saved))
        {
            return "not compared: it is of another cluster, or from before a key rotation, recovery or restore";
        }

        int port = RunningServer.Of(layout).EtcdPort;
        StoreMembers members = new(layout, port, time);
        await using EtcdClient store = new(members.Options([members.LocalUrl]) with { CallTimeout = TimeSpan.FromSeconds(30) }, time);
        EtcdRange range = EtcdRange.Prefix(BackupLogWriter.Registry.ToArray()) with
        {
            Limit = PageKeys,
            PageBytes = MemoryBudget.OfProcess.PageBytes,
            Serializable = true,
        };
        List<string> different = [];
        (int same, int changed) = (0, 0);
        for (bool more = true; more;)
        {
            EtcdRangeResult page = await store.RangeAsync(range, stopping);
            if (page.Revision < revision)
            {
                throw new UpException($"the store is at revision {page.Revision}, behind the backup", "kapell status shows why");
            }

            foreach (EtcdEntry entry in page.Entries.Where(static e => BackupLogWriter.IsLogged(e.KeyText())))
            {
                byte[] digest = digests.GetValueOrDefault(Encoding.Latin1.GetString(entry.Key.Span), []);
                if (entry.ModRevision > revision)
                {
                    changed++;
                }
                else if (SHA256.HashData(entry.Value.Span).SequenceEqual(digest))
                {
                    same++;
                }
                else
                {
                    different.Add(entry.KeyText());
                }
            }

            more = page.More;
            range = more ? range with { Key = (byte[])[.. page.Entries[^1].Key.Span, 0] } : range;
        }

        if (different.Count > 0)
        {
            throw new UpException($"the backup lacks or has changed {CountedNoun.Of(different.Count, "object")} of the store, such as "
                + string.Join(", ", different.Take(KeysNamed)), "kapell backup save makes a new one; check this server's disk and memory");
        }

        return $"equal to the store in {CountedNoun.Of(same, "object")}; {changed} were written since";
    }
}
