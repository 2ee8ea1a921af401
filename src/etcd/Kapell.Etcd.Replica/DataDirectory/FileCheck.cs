using Kapell.Storage;
using Kapell.Storage.Checkpoints;
using Kapell.Storage.Wal;

namespace Kapell.Etcd.Replica.DataDirectory;

/// <summary>Verifies the checksums of what the next start would read: the newest checkpoint and the log. The member may run.</summary>
internal static class FileCheck
{
    /// <returns>Null if both are intact.</returns>
    /// <exception cref="IOException">A file is gone, because a new checkpoint has just replaced it.</exception>
    public static CorruptLogException? FindDamage(IDisk disk, ReplicaSettings settings)
    {
        // A write or deletion under way can look like damage, but not twice at the same place.
        return Verify(disk, settings) is { } first && Verify(disk, settings) is { } second
            && (first.File, first.Offset) == (second.File, second.Offset) ? second : null;
    }

    private static CorruptLogException? Verify(IDisk disk, ReplicaSettings settings)
    {
        try
        {
            if (CheckpointFile.NewestPath(disk, settings.CheckpointDirectory) is { } checkpoint)
            {
                CheckpointFile.Verify(disk, checkpoint);
            }

            WriteAheadLog.Read(disk, settings.WalDirectory, new WalOptions(), static _ => { });
            return null;
        }
        catch (CorruptLogException e)
        {
            return e;
        }
        catch (DiskFailedException e)
        {
            return new CorruptLogException(e.Path, 0, $"it cannot be read ({(e.InnerException ?? e).Message})");
        }
    }
}
