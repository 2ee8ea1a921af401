using System.Buffers.Binary;

namespace Kapell.Storage.Wal;

/// <summary>
/// The format of a log record, little-endian and aligned to 8 bytes: payload length (4), synced offset (4), tag (8), CRC of the payload
/// (4), type (1), zero (3), CRC of this header with segment number and offset (4), mark "KREC" (4), payload, zero padding, end mark (1).
/// The marks are non-zero, so in a zeroed file a torn write can be distinguished from a flipped bit. The synced offset is how far the
/// segment was flushed when the record was written: a bad record before that offset is corruption, not a torn write.
/// </summary>
internal static class RecordFormat
{
    public const int HeaderBytes = 32;
    public const int Alignment = 8;
    private const byte EndMark = 0xA5;
    private const int HeaderCrcOffset = 24;
    private static ReadOnlySpan<byte> Mark => "KREC"u8;

    public static long TotalBytes(int payloadBytes) => ((long)HeaderBytes + payloadBytes + 1 + Alignment - 1) / Alignment * Alignment;

    public static void Write(Span<byte> destination, WalRecord record, ulong segment, long offset, long syncedOffset)
    {
        ReadOnlySpan<byte> payload = record.Payload.Span;
        destination.Clear();
        BinaryPrimitives.WriteInt32LittleEndian(destination, payload.Length);
        BinaryPrimitives.WriteUInt32LittleEndian(destination[4..], checked((uint)syncedOffset));
        BinaryPrimitives.WriteUInt64LittleEndian(destination[8..], record.Tag);
        BinaryPrimitives.WriteUInt32LittleEndian(destination[16..], Crc32C.Compute(payload));
        destination[20] = record.Type;
        BinaryPrimitives.WriteUInt32LittleEndian(destination[HeaderCrcOffset..], HeaderCrc(destination, segment, offset));
        Mark.CopyTo(destination[28..]);
        payload.CopyTo(destination[HeaderBytes..]);
        destination[^1] = EndMark;
    }

    /// <summary>The bytes that <see cref="Read"/> needs: the whole record if its header is intact, else only the header.</summary>
    public static long BytesToRead(ReadOnlySpan<byte> header, long offset, ulong segment) =>
        header.Length >= HeaderBytes && IsIntact(header, segment, offset)
            ? TotalBytes(Math.Max(0, BinaryPrimitives.ReadInt32LittleEndian(header)))
            : HeaderBytes;

    /// <summary>Reads the record at the start of <paramref name="bytes"/>, which lie at <paramref name="offset"/> of a segment.</summary>
    public static RecordState Read(ReadOnlySpan<byte> bytes, long offset, ulong segment, int payloadMax, out RecordView record)
    {
        record = default;
        if (bytes.Length < HeaderBytes || bytes[..HeaderBytes].IndexOfAnyExcept((byte)0) < 0)
        {
            return RecordState.None;
        }

        ReadOnlySpan<byte> header = bytes[..HeaderBytes];
        if (!IsIntact(header, segment, offset))
        {
            return RecordState.BadHeader;
        }

        int length = BinaryPrimitives.ReadInt32LittleEndian(header);
        if (length < 0 || length > payloadMax || TotalBytes(length) > bytes.Length)
        {
            return RecordState.BadHeader;
        }

        record = new RecordView(
            header[20],
            BinaryPrimitives.ReadUInt64LittleEndian(header[8..]),
            length,
            BinaryPrimitives.ReadUInt32LittleEndian(header[4..]),
            TotalBytes(length));
        bool good = bytes[(int)record.TotalBytes - 1] == EndMark
            && BinaryPrimitives.ReadUInt32LittleEndian(header[16..]) == Crc32C.Compute(bytes.Slice(HeaderBytes, length));
        return good ? RecordState.Good : RecordState.BadPayload;
    }

    /// <summary>True if a bad record looks like a torn write: its end mark is missing, or its part of some sector is all zeros.</summary>
    /// <param name="record">The bad record's bytes, which lie at <paramref name="offset"/> of the segment.</param>
    public static bool LooksTorn(ReadOnlySpan<byte> record, long offset)
    {
        const int sectorBytes = 512;
        long end = offset + record.Length;
        if (record[^1] == 0)
        {
            return true;
        }

        for (long start = offset; start < end;)
        {
            long next = Math.Min(end, (start / sectorBytes * sectorBytes) + sectorBytes);
            if (record[(int)(start - offset)..(int)(next - offset)].IndexOfAnyExcept((byte)0) < 0)
            {
                return true;
            }

            start = next;
        }

        return false;
    }

    private static bool IsIntact(ReadOnlySpan<byte> header, ulong segment, long offset) => header[28..HeaderBytes].SequenceEqual(Mark)
        && BinaryPrimitives.ReadUInt32LittleEndian(header[HeaderCrcOffset..]) == HeaderCrc(header, segment, offset);

    private static uint HeaderCrc(ReadOnlySpan<byte> header, ulong segment, long offset)
    {
        uint crc = Crc32C.Append(Crc32C.Append(0, segment), (ulong)offset);
        return Crc32C.Append(crc, header[..HeaderCrcOffset]);
    }
}

internal enum RecordState
{
    /// <summary>No record, only zeros: the segment's data ends here.</summary>
    None,
    Good,
    BadHeader,
    BadPayload,
}

internal readonly record struct RecordView(byte Type, ulong Tag, int PayloadBytes, long SyncedOffset, long TotalBytes);
