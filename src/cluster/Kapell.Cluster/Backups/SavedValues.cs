using System.Text;
using Kapell.Cluster.DataFolder;
using Kapell.Etcd.Files.Snapshots;
using Kapell.Storage;
using Kapell.Storage.Backups;
using Kapell.Storage.Bolt;

namespace Kapell.Cluster.Backups;

/// <summary>
/// Finds the current values of keys in this server's backups, after the store has lost them. The last snapshot that it has unpacked stays
/// in the <see cref="ScratchFolder"/> until it is disposed.
/// </summary>
/// <param name="say">Is told why a backup was passed over.</param>
internal sealed class SavedValues(ClusterLayout layout, Action<string> say) : IDisposable
{
    private const string Snapshot = "store.db";
    private const long SpareBytes = 64 << 20; // for the store's own writes meanwhile
    private ScratchFolder? _scratch;
    private string? _unpacked; // the backup whose whole snapshot is in _scratch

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
                string phrase = BackupPhrase.Opening(layout, SealedFile.HeadOf(backup.FullName))
                    ?? throw new InvalidDataException("no recovery phrase of this server opens it");
                BackupFacts facts = ClusterBackup.ReadHead(backup.FullName, phrase).Facts;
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
            throw new UpException(readError, "check the disk with dmesg and df; to do without that backup, move it away");
        }

        return null;
    }

    public void Dispose()
    {
        _scratch?.Dispose();
        (_scratch, _unpacked) = (null, null);
    }

    /// <exception cref="UpException">The disk has no room for the snapshot, or a restore uses the scratch folder.</exception>
    private byte[]? FromSnapshot(string backup, string phrase, byte[] key, long modRevision, long storeBytes)
    {
        if (_scratch is null || _unpacked != backup)
        {
            Dispose();
            long needed = storeBytes + SpareBytes;
            if (DiskSpace.Of(layout).FreeBytes < needed)
            {
                throw new UpException($"the disk lacks the {needed >> 20} MiB to unpack a backup", $"make room in {layout.DataDir}");
            }

            _scratch = ScratchFolder.Take(layout);
            Directory.CreateDirectory(_scratch.Path);
            ClusterBackup.Extract(backup, phrase, Path.Combine(_scratch.Path, Snapshot), volumes: null);
            _unpacked = backup;
        }

        return SnapshotFile.FindValue(new FileDisk(), Path.Combine(_scratch.Path, Snapshot), key, modRevision);
    }
}
