using System.Buffers;
using System.IO.Compression;
using System.Numerics;
using System.Runtime.InteropServices;
using System.Text;

namespace Kapell.Story.History;

/// <summary>
/// The header of a compressed block of records in a history file. It lists hashes of the block's objects, so that a search for one object
/// decompresses few blocks. Block layout, little-endian: <see cref="Mark"/>, compressed body size, number of hashes (int32), first and last
/// time (int64, Unix milliseconds), CRC-32C of the rest (uint32), hashes (uint32 each), body (Brotli).
/// </summary>
internal sealed record BlockHead(int Bytes, DateTimeOffset First, DateTimeOffset Last, uint Checksum, uint[] Hashes)
{
    private const int FixedBytes = 32;

    /// <summary>The magic number that starts each block, so that data after a torn write is not mistaken for a block.</summary>
    private const int Mark = 0x4B42_4C31;

    private const int CompressionLevel = 3;
    private const int BufferBytes = 16 * 1024;
    private const int PlainBytesUsual = 512 * 1024;

    /// <summary>The marker among a block's hashes that says it contains a write by a human user.</summary>
    public static readonly uint PersonHash = ObjectPlace.HashOf("written by a person");

    /// <summary>The marker among a block's hashes that says they include those of its collections, as older blocks' do not.</summary>
    public static readonly uint CollectionsHash = ObjectPlace.HashOf("lists its collections");

    /// <summary>True if the block may contain a record about an object with this hash.</summary>
    public bool MayHold(uint hash) => Array.BinarySearch(Hashes, hash) >= 0;

    public static byte[] Write(IReadOnlyList<StoryRecord> records)
    {
        // Compress as a stream: a buffer for the uncompressed records would land on the large object heap and cause gen 2 collections.
        using MemoryStream body = new();
        using (BrotliStream packer = new(body, new BrotliCompressionOptions { Quality = CompressionLevel }, leaveOpen: true))
        using (BinaryWriter writer = new(new BufferedStream(packer, BufferBytes), Encoding.UTF8))
        {
            foreach (StoryRecord record in records)
            {
                Write(writer, record);
            }
        }

        (byte[] packed, int bytes) = (body.GetBuffer(), (int)body.Length);
        uint[] hashes = [.. HashesOf(records)];
        using MemoryStream whole = new();
        using BinaryWriter to = new(whole);
        to.Write(Mark);
        to.Write(bytes);
        to.Write(hashes.Length);
        to.Write(records.Min(static r => r.At).ToUnixTimeMilliseconds());
        to.Write(records.Max(static r => r.At).ToUnixTimeMilliseconds());
        to.Write(ChecksumOf(hashes, packed.AsSpan(0, bytes)));
        to.Write(MemoryMarshal.AsBytes(hashes.AsSpan()));
        to.Write(packed.AsSpan(0, bytes));
        return whole.ToArray();
    }

    /// <summary>Returns the sorted hashes for the header of a block with these records.</summary>
    public static IEnumerable<uint> HashesOf(IReadOnlyList<StoryRecord> records) => records
        .SelectMany(static r => r.Related.Select(static u => ObjectPlace.HashOf(u)).Append(ObjectPlace.HashOf(r.Uid)).Append(r.Place.Hash))
        .Concat(records.Select(static r => r.Place.Collection).Distinct()
            .SelectMany(static c => (uint[])[c.Hash, (c with { Namespace = "" }).Hash]))
        .Append(CollectionsHash).Concat(records.Any(static r => r.Writer.IsPerson) ? [PersonHash] : []).Distinct().Order();

    /// <summary>Reads the next block header. Returns null at the end of the file, or at a block that a crash has torn.</summary>
    public static BlockHead? Read(FileStream file)
    {
        Span<byte> head = stackalloc byte[FixedBytes];
        if (file.ReadAtLeast(head, FixedBytes, throwOnEndOfStream: false) < FixedBytes)
        {
            return null;
        }

        int bytes = BitConverter.ToInt32(head[4..]), count = BitConverter.ToInt32(head[8..]);
        long first = BitConverter.ToInt64(head[12..]), last = BitConverter.ToInt64(head[20..]);
        if (BitConverter.ToInt32(head) != Mark || bytes < 0 || count < 0 || file.Position + (4L * count) + bytes > file.Length
            || first < 0 || first > last || last > DateTimeOffset.MaxValue.ToUnixTimeMilliseconds())
        {
            return null;
        }

        uint[] hashes = new uint[count];
        file.ReadExactly(MemoryMarshal.AsBytes(hashes.AsSpan()));
        return new BlockHead(bytes, DateTimeOffset.FromUnixTimeMilliseconds(first), DateTimeOffset.FromUnixTimeMilliseconds(last),
            BitConverter.ToUInt32(head[28..]), hashes);
    }

    private static uint ChecksumOf(uint[] hashes, ReadOnlySpan<byte> body)
    {
        uint checksum = 0;
        foreach (uint hash in hashes)
        {
            checksum = BitOperations.Crc32C(checksum, hash);
        }

        ReadOnlySpan<ulong> words = MemoryMarshal.Cast<byte, ulong>(body);
        foreach (ulong word in words)
        {
            checksum = BitOperations.Crc32C(checksum, word);
        }

        foreach (byte rest in body[(words.Length * sizeof(ulong))..])
        {
            checksum = BitOperations.Crc32C(checksum, rest);
        }

        return checksum;
    }

    /// <summary>Reads the matching records; the file must be positioned just after the header.</summary>
    /// <param name="wants">The filter. It must not keep the record, whose document is in a pooled buffer.</param>
    /// <returns>Null for a corrupt block.</returns>
    public List<StoryRecord>? Records(FileStream file, Func<StoryRecord, bool> wants)
    {
        byte[] packed = new byte[Bytes];
        file.ReadExactly(packed);
        List<StoryRecord> records = [];
        if (ChecksumOf(Hashes, packed) != Checksum)
        {
            return null;
        }

        ArraySegment<byte> plain = Unpack(packed);
        using BinaryReader reader = new(new MemoryStream(plain.Array!, 0, plain.Count)); // Unpack always rents an array
        while (reader.BaseStream.Position < plain.Count)
        {
            StoryRecord record = Read(reader, plain);
            if (wants(record))
            {
                records.Add(record with { Document = record.Document.ToArray() });
            }
        }

        ArrayPool<byte>.Shared.Return(plain.Array!);
        return records;
    }

    /// <returns>A part of a rented array, which the caller returns to the shared pool.</returns>
    private static ArraySegment<byte> Unpack(byte[] packed)
    {
        using BrotliStream body = new(new MemoryStream(packed), CompressionMode.Decompress);
        byte[] plain = ArrayPool<byte>.Shared.Rent(PlainBytesUsual);
        int count = 0;
        while ((count += body.ReadAtLeast(plain.AsSpan(count), plain.Length - count, throwOnEndOfStream: false)) == plain.Length)
        {
            byte[] larger = ArrayPool<byte>.Shared.Rent(2 * plain.Length);
            plain.CopyTo(larger, 0);
            ArrayPool<byte>.Shared.Return(plain);
            plain = larger;
        }

        return new ArraySegment<byte>(plain, 0, count);
    }

    private static void Write(BinaryWriter to, StoryRecord record)
    {
        to.Write((byte)record.Kind);
        to.Write(record.Revision);
        to.Write(record.At.ToUnixTimeMilliseconds());
        foreach (string text in (string[])[record.Place.Group, record.Place.Resource, record.Place.Namespace, record.Place.Name, record.Uid,
            string.Join(' ', record.Related)])
        {
            to.Write(text);
        }

        to.Write(record.Generation);
        to.Write(record.Writer.User);
        to.Write(record.Writer.Agent);
        to.Write(record.Writer.Reason);
        to.Write(record.Writer.Milliseconds);
        to.Write(record.Document.Length);
        to.Write(record.Document.Span);
    }

    private static StoryRecord Read(BinaryReader from, ReadOnlyMemory<byte> plain) => new()
    {
        Kind = (RecordKind)from.ReadByte(),
        Revision = from.ReadInt64(),
        At = DateTimeOffset.FromUnixTimeMilliseconds(from.ReadInt64()),
        Place = new ObjectPlace(from.ReadString(), from.ReadString(), from.ReadString(), from.ReadString()),
        Uid = from.ReadString(),
        Related = from.ReadString().Split(' ', StringSplitOptions.RemoveEmptyEntries),
        Generation = from.ReadInt64(),
        Writer = new Writer(from.ReadString(), from.ReadString(), from.ReadString(), from.ReadInt32()),
        Document = ReadDocument(from, plain),
    };

    private static ReadOnlyMemory<byte> ReadDocument(BinaryReader from, ReadOnlyMemory<byte> plain)
    {
        int length = from.ReadInt32(), start = (int)from.BaseStream.Position;
        from.BaseStream.Position += length;
        return plain.Slice(start, length);
    }
}
