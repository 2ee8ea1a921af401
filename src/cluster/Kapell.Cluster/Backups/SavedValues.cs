using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Etcd.Files.Snapshots;
using Kapell.Storage;
using Kapell.Storage.Backups;
using Kapell.Storage.Bolt;

namespace Kapell.Cluster.Backups;

/// <summary>Finds the current value of a key in this server's backups, after the store has lost it.</summary>
/// <param name="say">Is told why a backup was passed over.</param>
internal sealed class SavedValues(ClusterLayout layout, Action<string> say)
{
    /// <param name="modRevision">The revision of the key's last write. Each state of the store since then has the same value.</param>
    /// <param name="storeBytes">The room that an unpacked snapshot needs.</param>
    /// <returns>Null if no backup of this store reaches that revision with the value intact.</returns>
    /// <exception cref="UpException">A backup that may have the value cannot be searched now.</exception>
    public byte[]? Find(byte[] key, long modRevision, long storeBytes)
    {
        string name = Encoding.Latin1.GetString(key);
        ulong store = layout.Record.Read().Store;
        string? readError = null;
        foreach (FileInfo backup in ClusterBackup.List(layout.Backups))
        {
            try
            {
                (BackupFacts facts, string phrase) = Open(backup.FullName);
                if (facts.Store != store || (facts.Revision >= modRevision && facts.LostKeys.Contains(Encoding.UTF8.GetString(key))))
                {
                    continue;
                }

                byte[]? value = facts.Revision >= modRevision ? FromSnapshot(backup.FullName, phrase, key, modRevision, storeBytes)
                    : new BackupLog(backup.FullName, phrase).Read(facts.Revision)
                        .FirstOrDefault(record => record.Revision >= modRevision)?.Changes.GetValueOrDefault(name);
                if (value is not null)
                {
                    return value;
                }
            }
            catch (Exception e) when (e is InvalidDataException or CorruptDatabaseException)
            {
                say($"{backup.Name} cannot supply a damaged value: {e.Message}");
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                readError = $"{backup.Name} cannot be read or unpacked: {e.Message}";
            }
        }

        if (readError is not null)
        {
            throw new UpException(readError, "check the disk with dmesg and df");
        }

        return null;
    }

    private (BackupFacts Facts, string Phrase) Open(string backup)
    {
        foreach (string former in BackupPhrase.Former(layout))
        {
            try
            {
                return (ClusterBackup.ReadHead(backup, former).Facts, former);
            }
            catch (InvalidDataException)
            {
                // The backup has another phrase.
            }
        }

        string phrase = BackupPhrase.Ensure(layout);
        return (ClusterBackup.ReadHead(backup, phrase).Facts, phrase);
    }

    /// <exception cref="UpException">The disk has no room for the snapshot, or a restore uses the scratch folder.</exception>
    private byte[]? FromSnapshot(string backup, string phrase, byte[] key, long modRevision, long storeBytes)
    {
        DiskSpace disk = DiskSpace.Of(layout);
        if ((disk with { FreeBytes = disk.FreeBytes - storeBytes }).IsLow)
        {
            throw new UpException($"the disk has no room to unpack a backup of {storeBytes >> 20} MiB", $"make room in {layout.DataDir}");
        }

        using ScratchFolder scratch = ScratchFolder.Take(layout);
        Directory.CreateDirectory(scratch.Path);
        string snapshot = Path.Combine(scratch.Path, "store.db");
        ClusterBackup.Extract(backup, phrase, snapshot, volumes: null);
        return SnapshotFile.FindValue(new FileDisk(), snapshot, key, modRevision);
    }
}
