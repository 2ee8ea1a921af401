using System.Buffers.Binary;

namespace Kapell.Mvcc;

/// <summary>
/// A revision in the format of the keys in etcd's bbolt database: main and sub-revision (8 bytes each, big-endian) separated by '_', and a
/// trailing 't' for a tombstone.
/// </summary>
/// <remarks>etcd: server/storage/mvcc/revision.go</remarks>
public readonly record struct RevisionKey(long Main, long Sub, bool IsTombstone)
{
    /// <summary>The maximum encoded size in bytes, which is that of a tombstone.</summary>
    public const int BytesMax = 18;
    private const int PlainBytes = 17;

    /// <summary>Encodes the revision and returns the number of bytes written.</summary>
    public int Write(Span<byte> into)
    {
        BinaryPrimitives.WriteInt64BigEndian(into, Main);
        into[8] = (byte)'_';
        BinaryPrimitives.WriteInt64BigEndian(into[9..], Sub);
        if (!IsTombstone)
        {
            return PlainBytes;
        }

        into[PlainBytes] = (byte)'t';
        return BytesMax;
    }

    /// <summary>Decodes a revision; false if the bytes are malformed.</summary>
    public static bool TryRead(ReadOnlySpan<byte> bytes, out RevisionKey key)
    {
        key = default;
        bool tombstone = bytes.Length == BytesMax && bytes[PlainBytes] == (byte)'t';
        if ((bytes.Length != PlainBytes && !tombstone) || bytes[8] != (byte)'_')
        {
            return false;
        }

        key = new RevisionKey(BinaryPrimitives.ReadInt64BigEndian(bytes), BinaryPrimitives.ReadInt64BigEndian(bytes[9..]), tombstone);
        return key is { Main: >= 0, Sub: >= 0 };
    }
}
