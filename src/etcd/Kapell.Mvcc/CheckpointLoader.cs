using Kapell.Mvcc.Values;

namespace Kapell.Mvcc;

/// <summary>Loads an <see cref="MvccStore"/> from the bytes that <see cref="CheckpointSource"/> wrote.</summary>
public static class CheckpointLoader
{
    private const int PlaceBytes = 32;

    /// <summary>Loads the store, reading the input up to the checkpoint's end mark and no further.</summary>
    /// <param name="beside">Runs background work for the store, also while it is loaded; null for none.</param>
    /// <exception cref="InvalidDataException">The bytes are not a checkpoint, or are truncated.</exception>
    public static MvccStore Load(Stream input, Func<Action, Task>? beside = null) => Load(input, beside, null, out _);

    /// <summary>Parses the header and each record as a load does, in constant memory. Their order is not checked.</summary>
    /// <exception cref="InvalidDataException">The bytes are not a checkpoint with all its values, or are truncated.</exception>
    public static void Verify(Stream input) => Measure(input, null);

    /// <param name="folder">The value files that the checkpoint may name, and the place for new ones; null keeps all in memory.</param>
    internal static MvccStore Load(Stream input, Func<Action, Task>? beside, ValueFolder? folder, out bool namesFiles)
    {
        MvccStore store = new(beside, folder);
        try
        {
            CheckpointReader reader = new(input);
            namesFiles = reader.Files is not null;
            Begin(reader, store, folder);
            ReadRecords(reader, store, folder);
            store.RestoreEnd(store.Revision);
            return store;
        }
        catch (Exception e) when (e is EndOfStreamException or FormatException)
        {
            store.Dispose();
            throw new InvalidDataException($"checkpoint: {e.Message}", e);
        }
        catch
        {
            store.Dispose();
            throw;
        }
    }

    /// <summary>Does <see cref="Verify"/>, and returns the bytes of records that a load with this folder would keep in memory.</summary>
    internal static long Measure(Stream input, ValueFolder? folder)
    {
        try
        {
            using MvccStore empty = new();
            CheckpointReader reader = new(input);
            Begin(reader, empty, folder: null);
            long bytes = 0;
            while (reader.MoveNext())
            {
                KeyValueRecord record = KeyValueRecord.ParseWithKey(reader.Record);
                bool goesToFile = bytes > folder?.MemoryBytes && record.Value.Length >= folder.ValueBytesMin;
                bytes += reader.Record.Length + PlaceBytes - (goesToFile ? record.Value.Length : 0);
            }

            return bytes;
        }
        catch (Exception e) when (e is EndOfStreamException or FormatException)
        {
            throw new InvalidDataException($"checkpoint: {e.Message}", e);
        }
    }

    private static void Begin(CheckpointReader reader, MvccStore store, ValueFolder? folder)
    {
        if (reader.Files is not null && folder is null)
        {
            throw new FormatException("its values are in the files of a member's data directory");
        }

        store.RestoreBegin(reader.Revision, reader.CompactRevision);
        foreach ((long id, long ttl) in reader.Leases)
        {
            if (id == 0 || ttl <= 0 || !store.Leases.Grant(id, ttl, now: 0))
            {
                throw new FormatException($"lease {id:x} of {ttl} s is a duplicate or invalid");
            }
        }
    }

    private static void ReadRecords(CheckpointReader reader, MvccStore store, ValueFolder? folder)
    {
        if (reader.Files is { } files)
        {
            files.ForEach(store.Pages.UseFiles().Open);

            // A store that has shrunk, or was given more memory, returns to memory and so to the format of earlier releases.
            store.Pages.LeavesFiles = reader.RecordBytes <= folder!.MemoryBytes / 2;
        }

        while (reader.MoveNext())
        {
            bool isTombstone = (reader.Flags & CheckpointSource.TombstoneFlag) != 0;
            bool inLog = (reader.Flags & CheckpointSource.BaseFlag) == 0;
            store.RestoreRecord(reader.Record, reader.Sub, isTombstone, inLog, reader.Place);
        }
    }
}
