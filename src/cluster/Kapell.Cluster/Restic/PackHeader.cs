using System.Buffers.Binary;
using System.Text.Json;
using Kapell.Machinery;

namespace Kapell.Cluster.Restic;

/// <summary>A blob in a pack.</summary>
/// <param name="Length">The bytes in the pack, with nonce and tag.</param>
/// <param name="Unpacked">The length before compression; 0 if the blob is not compressed.</param>
internal readonly record struct PackedBlob(BlobKey Key, long Offset, int Length, int Unpacked);

/// <summary>The list of blobs at the end of a pack: encrypted, and followed by its length.</summary>
internal static class PackHeader
{
    private const int IsTree = 1, IsCompressed = 2, BytesMax = 16 << 20;

    public static byte[] Encode(IEnumerable<PackedBlob> blobs, ResticKey key)
    {
        using MemoryStream plain = new();
        using BinaryWriter writer = new(plain);
        foreach (PackedBlob blob in blobs)
        {
            writer.Write((byte)((blob.Key.IsTree ? IsTree : 0) | (blob.Unpacked > 0 ? IsCompressed : 0)));
            writer.Write(blob.Length);
            if (blob.Unpacked > 0)
            {
                writer.Write(blob.Unpacked);
            }

            writer.Write(blob.Key.Id.ToArray());
        }

        byte[] header = [.. key.Seal(plain.ToArray()), .. new byte[sizeof(int)]];
        BinaryPrimitives.WriteInt32LittleEndian(header.AsSpan(^sizeof(int)..), header.Length - sizeof(int));
        return header;
    }

    /// <summary>Reads a pack's blobs from its header, or from the index files if that is damaged.</summary>
    /// <exception cref="InvalidDataException">Both are damaged.</exception>
    public static List<PackedBlob> Read(Repository repository, BlobId pack)
    {
        try
        {
            return ReadOwn(repository, pack);
        }
        catch (Exception e) when (Repository.IsDamage(e))
        {
            return FindInIndex(repository, pack) ?? throw new InvalidDataException($"the header of the pack {pack} is damaged", e);
        }
    }

    private static List<PackedBlob>? FindInIndex(Repository repository, BlobId pack)
    {
        foreach (BlobId file in repository.List(Repository.Indexes))
        {
            using JsonDocument? index = repository.ReadJson(Repository.Indexes, file);
            foreach (JsonElement listed in index?.RootElement.Items("packs").Where(listed => listed.Text("id") == $"{pack}") ?? [])
            {
                return [.. listed.Items("blobs").Select(static blob => new PackedBlob(
                    new BlobKey(BlobId.Parse(blob.Text("id")) ?? default, IsTree: blob.Text("type") == "tree"),
                    blob.Long("offset"), (int)blob.Long("length"), (int)blob.Long("uncompressed_length")))];
            }
        }

        return null;
    }

    private static List<PackedBlob> ReadOwn(Repository repository, BlobId pack)
    {
        using BinaryReader file = new(File.OpenRead(repository.PathOf(Repository.Packs, pack)));
        long end = file.BaseStream.Position = Math.Max(0, file.BaseStream.Length - sizeof(int));
        int length = file.ReadInt32();
        if (length < 0 || length > Math.Min(BytesMax, end))
        {
            throw new InvalidDataException("it is cut off");
        }

        file.BaseStream.Position = end - length;
        using BinaryReader header = new(new MemoryStream(repository.Key.Open(file.ReadBytes(length)).ToArray()));
        List<PackedBlob> blobs = [];
        for (long offset = 0; header.BaseStream.Position < header.BaseStream.Length; offset += blobs[^1].Length)
        {
            (int type, int stored) = (header.ReadByte(), header.ReadInt32());
            int unpacked = (type & IsCompressed) == 0 ? 0 : header.ReadInt32();
            blobs.Add(new PackedBlob(new(BlobId.From(header.ReadBytes(BlobId.Bytes)), (type & IsTree) != 0), offset, stored, unpacked));
        }

        return blobs;
    }
}
