using System.Buffers.Binary;
using System.Globalization;

namespace Kapell.Storage.Wal;

/// <summary>
/// Names and headers of log segments. Header: "KAPELWAL", version (4), zero (4), number (8), CRC of these (4), zeros up to 64 bytes.
/// Two notes come later, and a crash may lose either: at 32, "NEXTMADE" once the next segment is durable; at 40, an offset (8) up to
/// which the records are durable, and its CRC (4).
/// </summary>
internal static class Segment
{
    public const int HeadBytes = 64;
    public const string SpareName = "spare.tmp";
    private const uint Version = 1;
    private const int CrcOffset = 24, SuccessorOffset = 32, DurableOffset = 40;

    // Zero the file one page at a time. The page cache keeps a large write as one folio, which each later write and flush scans: after
    // zeroing in 1 MiB writes, an append of a few KiB costs nearly twice as much.
    private const int ZeroBytes = 4096;

    // Bytes of zeros written back to disk between two pauses.
    private const int StepBytes = 256 << 10;
    private const string Extension = ".wal";
    private static ReadOnlySpan<byte> Magic => "KAPELWAL"u8;
    private static ReadOnlySpan<byte> SuccessorMark => "NEXTMADE"u8;

    public static string NameOf(ulong number) => number.ToString("x16", CultureInfo.InvariantCulture) + Extension;

    public static ulong? NumberOf(string name) =>
        name.Length == 16 + Extension.Length
        && name.EndsWith(Extension, StringComparison.Ordinal)
        && ulong.TryParse(name[..16], NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out ulong number)
            ? number
            : null;

    public static byte[] MakeHead(ulong number)
    {
        byte[] head = new byte[HeadBytes];
        Magic.CopyTo(head);
        BinaryPrimitives.WriteUInt32LittleEndian(head.AsSpan(8), Version);
        BinaryPrimitives.WriteUInt64LittleEndian(head.AsSpan(16), number);
        BinaryPrimitives.WriteUInt32LittleEndian(head.AsSpan(CrcOffset), Crc32C.Compute(head.AsSpan(0, CrcOffset)));
        return head;
    }

    /// <summary>True if the head is intact, whatever its notes say.</summary>
    public static bool IsHeadOf(ReadOnlySpan<byte> head, ulong number) => head.StartsWith(MakeHead(number).AsSpan(0, SuccessorOffset));

    /// <summary>Notes that the next segment exists, so that its loss is noticed.</summary>
    public static void MarkSuccessor(IDiskFile segment) => segment.Write(SuccessorOffset, SuccessorMark);

    public static bool HasSuccessor(ReadOnlySpan<byte> head) => head[SuccessorOffset..].StartsWith(SuccessorMark);

    /// <summary>Notes how far the records are durable, so that a lost end is not taken for a torn write.</summary>
    public static void MarkDurable(IDiskFile segment, long end)
    {
        byte[] note = new byte[sizeof(long) + sizeof(uint)];
        BinaryPrimitives.WriteInt64LittleEndian(note, end);
        BinaryPrimitives.WriteUInt32LittleEndian(note.AsSpan(sizeof(long)), Crc32C.Compute(note.AsSpan(0, sizeof(long))));
        segment.Write(DurableOffset, note);
    }

    public static void ClearNotes(IDiskFile segment) => segment.Write(SuccessorOffset, new byte[HeadBytes - SuccessorOffset]);

    /// <returns>0 if the note is missing or damaged.</returns>
    public static long DurableEndOf(ReadOnlySpan<byte> head)
    {
        ReadOnlySpan<byte> end = head.Slice(DurableOffset, sizeof(long));
        bool isIntact = BinaryPrimitives.ReadUInt32LittleEndian(head[(DurableOffset + sizeof(long))..]) == Crc32C.Compute(end);
        return isIntact ? BinaryPrimitives.ReadInt64LittleEndian(end) : 0;
    }

    /// <summary>Throws unless the header is intact, has a known version and names this segment.</summary>
    public static void CheckHead(ReadOnlySpan<byte> bytes, string file, ulong number)
    {
        if (bytes.Length < HeadBytes || !bytes[..8].SequenceEqual(Magic))
        {
            throw new CorruptLogException(file, 0, "this is not a segment of a write-ahead log");
        }

        if (BinaryPrimitives.ReadUInt32LittleEndian(bytes[CrcOffset..]) != Crc32C.Compute(bytes[..CrcOffset]))
        {
            throw new CorruptLogException(file, CrcOffset, "the checksum of the header does not match");
        }

        uint version = BinaryPrimitives.ReadUInt32LittleEndian(bytes[8..]);
        if (version != Version)
        {
            throw new UnknownFormatException(file, version, Version);
        }

        ulong written = BinaryPrimitives.ReadUInt64LittleEndian(bytes[16..]);
        if (written != number)
        {
            throw new CorruptLogException(file, 16, $"the header names segment {written:x}: the file was renamed");
        }
    }

    /// <summary>Creates a flushed file of zeros, so that later flushes write only data and no file system metadata.</summary>
    /// <param name="rest">Called between steps to throttle the writing; null when a writer waits for the file.</param>
    public static void MakeZeroed(IDisk disk, string path, long length, Action? rest = null)
    {
        using IDiskFile file = disk.Open(path, DiskOpen.Create);
        file.SetLength(length);
        byte[] zeros = new byte[ZeroBytes];
        for (long offset = 0, written = 0; offset < length; offset += zeros.Length)
        {
            file.Write(offset, zeros.AsSpan(0, (int)Math.Min(zeros.Length, length - offset)));
            if (rest is not null && offset + zeros.Length - written >= StepBytes)
            {
                file.WriteBack(written, StepBytes);
                written += StepBytes;
                rest();
            }
        }

        file.Flush();
    }
}
