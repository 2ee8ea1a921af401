using System.Buffers.Binary;

namespace Kapell.Mvcc;

/// <summary>Loads an <see cref="MvccStore"/> from the bytes that <see cref="CheckpointSource"/> wrote.</summary>
public static class CheckpointLoader
{
    private const int RecordBytesMax = 0x3FFF_FFFF;

    /// <summary>Loads the store, reading the input up to the checkpoint's end mark and no further.</summary>
    /// <param name="beside">Runs background work for the store, also while it is loaded; null for none.</param>
    /// <exception cref="InvalidDataException">The bytes are not a checkpoint, or are truncated.</exception>
    public static MvccStore Load(Stream input, Func<Action, Task>? beside = null) => Read(input, beside, keepsRecords: true);

    /// <summary>Parses the header and each record as <see cref="Load"/> does, in constant memory. Their order is not checked.</summary>
    /// <exception cref="InvalidDataException">The bytes are not a checkpoint, or are truncated.</exception>
    public static void Verify(Stream input) => Read(input, null, keepsRecords: false).Dispose();

    private static MvccStore Read(Stream input, Func<Action, Task>? beside, bool keepsRecords)
    {
        MvccStore store = new(beside);
        try
        {
            ReadHeader(input, store);
            ReadRecords(input, keepsRecords ? store : null);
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

    private static void ReadHeader(Stream input, MvccStore store)
    {
        Span<byte> header = stackalloc byte[32];
        input.ReadExactly(header);
        if (!header[..8].SequenceEqual(CheckpointSource.Magic))
        {
            throw new FormatException("the magic number or format version is unknown");
        }

        store.RestoreBegin(BinaryPrimitives.ReadInt64LittleEndian(header[8..]), BinaryPrimitives.ReadInt64LittleEndian(header[16..]));
        Span<byte> lease = stackalloc byte[16];
        for (long left = BinaryPrimitives.ReadInt64LittleEndian(header[24..]); left > 0; left--)
        {
            input.ReadExactly(lease);
            long id = BinaryPrimitives.ReadInt64LittleEndian(lease);
            long ttl = BinaryPrimitives.ReadInt64LittleEndian(lease[8..]);
            if (id == 0 || ttl <= 0 || !store.Leases.Grant(id, ttl, now: 0))
            {
                throw new FormatException($"lease {id:x} of {ttl} s is a duplicate or invalid");
            }
        }
    }

    private static void ReadRecords(Stream input, MvccStore? store)
    {
        Span<byte> prefix = stackalloc byte[4];
        byte[] buffer = new byte[4096];
        while (true)
        {
            input.ReadExactly(prefix);
            uint word = BinaryPrimitives.ReadUInt32LittleEndian(prefix);
            if (word == 0)
            {
                return;
            }

            input.ReadExactly(prefix);
            uint sub = BinaryPrimitives.ReadUInt32LittleEndian(prefix);
            int length = (int)(word & RecordBytesMax);
            ReadInto(ref buffer, length, input);
            if (store is null && KeyValueRecord.Parse(buffer.AsSpan(0, length)).Key.IsEmpty)
            {
                throw new FormatException("a record has no key");
            }

            store?.RestoreRecord(buffer.AsSpan(0, length), sub, (word & CheckpointSource.TombstoneFlag) != 0,
                (word & CheckpointSource.BaseFlag) == 0);
        }
    }

    /// <summary>
    /// Reads <paramref name="length"/> bytes, growing the buffer only as data arrives, because the length may be corrupt.
    /// </summary>
    private static void ReadInto(ref byte[] buffer, int length, Stream input)
    {
        for (int have = 0; have < length;)
        {
            if (have == buffer.Length)
            {
                Array.Resize(ref buffer, (int)Math.Min(length, 2L * buffer.Length));
            }

            int next = Math.Min(length, buffer.Length);
            input.ReadExactly(buffer.AsSpan(have, next - have));
            have = next;
        }
    }
}
