using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Storage;
using Kapell.Storage.Backups;

namespace Kapell.Cluster.Backups;

/// <summary>
/// Decides which backups may be deleted, in the server's folder and in a bucket alike: by <see cref="BackupRetention"/>, and only those
/// that are provably this cluster's.
/// </summary>
internal sealed class BackupExpiry(ClusterLayout layout, TimeProvider time)
{
    public const string IdsName = "backup-ids";

    private const int DeletedMax = 1000; // usually eight months, for a bucket that does not answer
    private const int KeptMin = 4; // backups kept whatever their age, as the server may have been off for weeks

    private string IdsFile => layout.ConfFile(IdsName);

    /// <summary>The names of the last backups that this folder has deleted.</summary>
    private string DeletedFile => layout.ConfFile("backups-deleted");

    /// <summary>True if a present or former recovery phrase opens the backup, or if <see cref="Remember"/> has seen it.</summary>
    /// <param name="head">See <see cref="SealedFile.HeadOf"/>.</param>
    public bool IsOurs(byte[] head) => IsRemembered(head) || BackupPhrase.Opening(layout, head) is not null;

    /// <summary>Records that a backup is this cluster's, so that it still expires after a key rotation has changed the phrase.</summary>
    public void Remember(byte[] head)
    {
        if (!IsRemembered(head) && IsOurs(head))
        {
            using FileStream ids = UnsyncedFile.Append(IdsFile, DurableFile.Private); // A lost line only keeps a backup.
            ids.Write(Encoding.ASCII.GetBytes(SealedFile.IdOf(head) + "\n"));
        }
    }

    /// <summary>Picks the expired backups. Names that <see cref="ClusterBackup.NameAt"/> did not make, or from the future, stay.</summary>
    /// <param name="headOf">Reads the head of a backup.</param>
    public async Task<IReadOnlyList<string>> ExpiredAsync(IEnumerable<string> names, Func<string, Task<byte[]>> headOf)
    {
        (DateTimeOffset now, TimeSpan kept) = (time.GetUtcNow(), BackupSettings.Of(layout).Keep);
        List<(string, DateTimeOffset)> ours = [];
        foreach (string name in names.OrderDescending(StringComparer.Ordinal))
        {
            if (ClusterBackup.TimeOf(name) is not { } at || at > now || ClusterBackup.NameAt(at) != name)
            {
                continue;
            }

            // Backups between the newest few and the boundary cannot expire, so their heads are not fetched.
            bool onlyMeasuresTime = ours.Count >= KeptMin && at > now - kept;
            if (onlyMeasuresTime || IsOurs(await headOf(name)))
            {
                ours.Add((name, at));
            }
        }

        return [.. BackupRetention.Expired(ours, now, kept, KeptMin)];
    }

    /// <summary>Picks the backups that the retention keeps, if all are this cluster's.</summary>
    public IEnumerable<string> UnexpiredOf(IEnumerable<string> names)
    {
        DateTimeOffset now = time.GetUtcNow();
        List<(string Name, DateTimeOffset)> past = [.. from name in names.OrderDescending(StringComparer.Ordinal)
                                                       let at = ClusterBackup.TimeOf(name)
                                                       where at <= now
                                                       select (name, at.Value)];
        TimeSpan kept = BackupSettings.Of(layout).Keep;
        return past.Select(static backup => backup.Name).Except(BackupRetention.Expired(past, now, kept, KeptMin));
    }

    /// <summary>Deletes a local backup and records its name, which allows its copy in the bucket to expire.</summary>
    public void Delete(string backup)
    {
        File.Delete(backup + BackupLog.Ending);
        File.Delete(backup);
        DurableFile.WriteText(DeletedFile, string.Join('\n', ReadDeleted().Append(Path.GetFileName(backup)).TakeLast(DeletedMax)));
    }

    /// <summary>
    /// True if an expired copy in the bucket may be the last of a volume or a phrase. Of one from before a restore, this folder cannot tell
    /// which volumes it has.
    /// </summary>
    public async Task<bool> MayBeLastAsync(string name, Func<string, Task<byte[]>> headOf)
    {
        if (File.Exists(Path.Combine(layout.Backups, name)))
        {
            return true;
        }

        if (ReadDeleted().Contains(name))
        {
            return false;
        }

        byte[] head = await headOf(name);
        string? phrase = BackupPhrase.Opening(layout, head);
        try
        {
            return phrase is not null && ClusterBackup.HasVolumes(head, phrase);
        }
        catch (Exception e) when (e is InvalidDataException or EndOfStreamException)
        {
            return false; // Nothing can be restored from a backup whose first entry is unreadable.
        }
    }

    private string[] ReadDeleted() => File.Exists(DeletedFile) ? File.ReadAllLines(DeletedFile) : [];

    private bool IsRemembered(byte[] head) => File.Exists(IdsFile) && File.ReadLines(IdsFile).Contains(SealedFile.IdOf(head));
}
