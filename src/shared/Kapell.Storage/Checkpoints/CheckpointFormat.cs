using System.Buffers.Binary;

namespace Kapell.Storage.Checkpoints;

/// <summary>
/// The format of a checkpoint file, little-endian. Header of 32 bytes: "KAPELCKP", version (4), zero (4), tag (8), zero (4), CRC of these
/// (4). Then blocks: length (4), CRC (4) chained over the lengths and data of all blocks so far, data. A block of length zero ends the
/// file: it is followed by the total length (8), which its CRC covers.
/// </summary>
internal static class CheckpointFormat
{
    public const int HeadBytes = 32;
    public const int BlockHeadBytes = 8;
    public const int BlockBytes = 256 * 1024;
    public const int TrailBytes = BlockHeadBytes + sizeof(ulong);
    private const uint Version = 1;
    private const int CrcOffset = 28;
    private static ReadOnlySpan<byte> Magic => "KAPELCKP"u8;

    public static byte[] MakeHead(ulong tag)
    {
        byte[] head = new byte[HeadBytes];
        Magic.CopyTo(head);
        BinaryPrimitives.WriteUInt32LittleEndian(head.AsSpan(8), Version);
        BinaryPrimitives.WriteUInt64LittleEndian(head.AsSpan(16), tag);
        BinaryPrimitives.WriteUInt32LittleEndian(head.AsSpan(CrcOffset), Crc32C.Compute(head.AsSpan(0, CrcOffset)));
        return head;
    }

    public static ulong ReadHead(ReadOnlySpan<byte> head, string path)
    {
        if (head.Length < HeadBytes || !head[..8].SequenceEqual(Magic))
        {
            throw new CorruptLogException(path, 0, "this is not a checkpoint file");
        }

        if (BinaryPrimitives.ReadUInt32LittleEndian(head[CrcOffset..]) != Crc32C.Compute(head[..CrcOffset]))
        {
            throw new CorruptLogException(path, CrcOffset, "the checksum of the header does not match");
        }

        uint version = BinaryPrimitives.ReadUInt32LittleEndian(head[8..]);
        return version == Version
            ? BinaryPrimitives.ReadUInt64LittleEndian(head[16..])
            : throw new UnknownFormatException(path, version, Version);
    }

    /// <summary>Yields the bytes of the file that has this content, for a receiver that stores them.</summary>
    public static IEnumerable<ReadOnlyMemory<byte>> Frame(ulong tag, IEnumerable<ReadOnlyMemory<byte>> content)
    {
        yield return MakeHead(tag);
        byte[] block = new byte[BlockHeadBytes + BlockBytes];
        (uint crc, ulong total) = (0, 0);
        foreach (ReadOnlyMemory<byte> piece in content)
        {
            for (int at = 0; at < piece.Length; at += BlockBytes)
            {
                int length = Math.Min(BlockBytes, piece.Length - at);
                piece.Slice(at, length).CopyTo(block.AsMemory(BlockHeadBytes));
                crc = CompleteBlock(crc, block.AsSpan(0, BlockHeadBytes + length));
                total += (ulong)length;
                yield return block.AsMemory(0, BlockHeadBytes + length);
            }
        }

        yield return MakeTrail(crc, total);
    }

    /// <summary>Fills the head of a block, and returns its CRC.</summary>
    public static uint CompleteBlock(uint previous, Span<byte> block)
    {
        uint crc = BlockCrc(previous, block[BlockHeadBytes..]);
        BinaryPrimitives.WriteInt32LittleEndian(block, block.Length - BlockHeadBytes);
        BinaryPrimitives.WriteUInt32LittleEndian(block[4..], crc);
        return crc;
    }

    public static byte[] MakeTrail(uint previous, ulong totalBytes)
    {
        byte[] trail = new byte[TrailBytes];
        BinaryPrimitives.WriteUInt32LittleEndian(trail.AsSpan(4), TrailCrc(previous, totalBytes));
        BinaryPrimitives.WriteUInt64LittleEndian(trail.AsSpan(8), totalBytes);
        return trail;
    }

    public static uint BlockCrc(uint previous, ReadOnlySpan<byte> block) =>
        Crc32C.Append(Crc32C.Append(previous, (ulong)block.Length), block);

    public static uint TrailCrc(uint previous, ulong totalBytes) => Crc32C.Append(Crc32C.Append(previous, 0UL), totalBytes);
}
