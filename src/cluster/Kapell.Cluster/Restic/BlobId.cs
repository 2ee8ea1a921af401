using System.Runtime.InteropServices;
using System.Security.Cryptography;

namespace Kapell.Cluster.Restic;

/// <summary>The SHA-256 by which restic names a blob or a file of its repository.</summary>
internal readonly record struct BlobId(ulong First, ulong Second, ulong Third, ulong Fourth)
{
    public const int Bytes = SHA256.HashSizeInBytes;

    public static BlobId From(ReadOnlySpan<byte> hash) => MemoryMarshal.Read<BlobId>(hash);

    public static BlobId Of(ReadOnlySpan<byte> content) => From(SHA256.HashData(content));

    /// <summary>Hashes a stream from its position to its end.</summary>
    public static BlobId Of(Stream content) => From(SHA256.HashData(content));

    /// <returns>Null for any text but 64 hexadecimal digits.</returns>
    public static BlobId? Parse(string? text) =>
        text is { Length: 2 * Bytes } && text.All(char.IsAsciiHexDigitLower) ? From(Convert.FromHexString(text)) : null;

    public byte[] ToArray()
    {
        byte[] hash = new byte[Bytes];
        MemoryMarshal.Write(hash, in this);
        return hash;
    }

    public override string ToString() => Convert.ToHexStringLower(ToArray());
}

/// <summary>Identifies a blob. A tree and a file's data are different blobs, even if they have the same bytes.</summary>
internal readonly record struct BlobKey(BlobId Id, bool IsTree);
