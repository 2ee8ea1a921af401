using System.Buffers.Binary;
using Google.Protobuf;
using Kapell.Etcd.Protocol;
using Kapell.Storage;

namespace Kapell.Etcd.Files.Takeover;

/// <summary>The result of reading one frame of a WAL segment.</summary>
internal enum FrameKind
{
    Record,

    /// <summary>The end of the file, or the start of its preallocated space.</summary>
    End,

    /// <summary>A torn write at the end of the newest segment. All acknowledged data precedes it.</summary>
    Torn,
}

/// <summary>
/// Reads the records of one segment of etcd's log. A frame is an 8-byte little-endian length, the record and padding; if the length's top
/// bit is set, its top byte holds the padding size. Each record's CRC is chained over its data and all earlier data.
/// </summary>
/// <remarks>etcd: server/storage/wal/decoder.go</remarks>
internal sealed class EtcdSegmentReader(IDiskFile file, string path, bool isNewest)
{
    public const long CrcType = 4;
    private const int FrameHeadBytes = 8;
    private const int SectorBytes = 512;
    private const int WindowBytes = 1 << 20;

    // etcd limits requests (1.5 MiB by default), so a larger record has a corrupt length and is not a torn write.
    private const long RecordBytesMax = 256L << 20;

    private readonly long _length = file.Length;
    private byte[] _window = [];
    private long _windowAt;
    private int _windowBytes;

    /// <summary>The file offset of the next frame.</summary>
    public long Offset { get; private set; }

    /// <param name="crc">The running CRC, updated to include this record.</param>
    /// <exception cref="TakeoverException">The segment is damaged.</exception>
    public FrameKind Next(ref uint crc, out EtcdLogRecord record)
    {
        record = new EtcdLogRecord();
        if (Offset == _length)
        {
            return FrameKind.End;
        }

        if (_length - Offset < FrameHeadBytes)
        {
            return CutOff("the file ends in the middle of a frame's length");
        }

        long field = BinaryPrimitives.ReadInt64LittleEndian(Bytes(Offset, FrameHeadBytes));
        if (field == 0)
        {
            return FrameKind.End;
        }

        long recordBytes = field & 0x00FF_FFFF_FFFF_FFFF;
        long padding = field < 0 ? (field >> 56) & 7 : 0;
        if (recordBytes > RecordBytesMax)
        {
            throw new TakeoverException(path, Offset, $"wal: max entry size limit exceeded: a record of {recordBytes} bytes");
        }

        if (recordBytes > _length - Offset - FrameHeadBytes - padding)
        {
            return CutOff($"a record of {recordBytes} bytes, beyond the end of the file at {_length}");
        }

        ReadOnlySpan<byte> frame = Bytes(Offset + FrameHeadBytes, (int)(recordBytes + padding));
        string? wrong = Parse(frame[..(int)recordBytes], ref record, ref crc);
        if (wrong is not null)
        {
            return isNewest && HasEmptySector(frame, Offset + FrameHeadBytes) ? FrameKind.Torn
                : throw new TakeoverException(path, Offset, wrong);
        }

        Offset += FrameHeadBytes + recordBytes + padding;
        return FrameKind.Record;
    }

    // Only the newest segment may be truncated without losing acknowledged data; etcd also repairs only that one.
    // etcd: server/storage/wal/repair.go
    private FrameKind CutOff(string reason) =>
        isNewest ? FrameKind.Torn : throw new TakeoverException(path, Offset, "unexpected EOF: " + reason);

    private static string? Parse(ReadOnlySpan<byte> bytes, ref EtcdLogRecord record, ref uint crc)
    {
        try
        {
            record = EtcdLogRecord.Parser.ParseFrom(bytes);
        }
        catch (InvalidProtocolBufferException e)
        {
            return $"the record cannot be read: {e.Message}";
        }

        if (record.Type == CrcType)
        {
            // A segment's first record holds the running CRC of the segments before it. For the first segment read there is nothing to
            // compare.
            bool fits = crc == 0 || crc == record.Crc;
            crc = record.Crc;
            return fits ? null : "walpb: crc mismatch: the segment does not go on where the one before it ends";
        }

        uint now = Crc32C.Append(crc, record.Data.Span);
        if (now != record.Crc)
        {
            return $"walpb: crc mismatch: expected: {record.Crc:x} computed: {now:x}";
        }

        crc = now;
        return null;
    }

    // An all-zero sector was never written, which indicates a torn write.
    // etcd: server/storage/wal/decoder.go isTornEntry
    private static bool HasEmptySector(ReadOnlySpan<byte> frame, long offset)
    {
        while (!frame.IsEmpty)
        {
            int piece = (int)Math.Min(SectorBytes - (offset % SectorBytes), frame.Length);
            if (frame[..piece].IndexOfAnyExcept((byte)0) < 0)
            {
                return true;
            }

            frame = frame[piece..];
            offset += piece;
        }

        return false;
    }

    private ReadOnlySpan<byte> Bytes(long offset, int count)
    {
        if (offset < _windowAt || offset + count > _windowAt + _windowBytes)
        {
            if (_window.Length < count || _window.Length < WindowBytes)
            {
                _window = new byte[Math.Max(count, WindowBytes)];
            }

            _windowAt = offset;
            _windowBytes = file.Read(offset, _window);
            if (_windowBytes < count)
            {
                throw new TakeoverException(path, offset, "the file became shorter while it was read");
            }
        }

        return _window.AsSpan((int)(offset - _windowAt), count);
    }
}
