using System.Security.Cryptography;
using Kapell.Etcd.Protocol;
using Kapell.Mvcc;
using Kapell.Mvcc.Values;
using Kapell.Storage;

namespace Kapell.Etcd.Files.Snapshots;

/// <summary>
/// A saved snapshot: the database in sectors of 512 bytes, then the 32 bytes of its SHA-256. A database copied from a data directory has no
/// such end.
/// </summary>
/// <remarks>etcd: etcdutl/snapshot/v3_snapshot.go hasChecksum</remarks>
internal static class SnapshotFile
{
    public const int DigestBytes = 32;
    private const int SectorBytes = 512;

    public static bool HasDigest(long length) => length % SectorBytes == DigestBytes;

    /// <summary>Returns the length of the database in the file, without the digest.</summary>
    public static long DatabaseBytes(IDiskFile file) => HasDigest(file.Length) ? file.Length - DigestBytes : file.Length;

    /// <exception cref="InvalidDataException">The digest is missing or does not match the content.</exception>
    public static void Verify(IDiskFile file)
    {
        if (!HasDigest(file.Length))
        {
            throw new InvalidDataException("snapshot missing hash but --skip-hash-check=false");
        }

        byte[] expected = new byte[DigestBytes];
        file.Read(file.Length - DigestBytes, expected);
        byte[] found = Digest(file, DatabaseBytes(file));
        if (!found.AsSpan().SequenceEqual(expected))
        {
            throw new InvalidDataException($"expected sha256 [{string.Join(' ', expected)}], got [{string.Join(' ', found)}]");
        }
    }

    /// <summary>Reads a snapshot's content. The caller must dispose of the store.</summary>
    /// <exception cref="InvalidDataException">The digest is missing or does not match the content.</exception>
    /// <exception cref="IOException">A disk operation failed, or the file is damaged.</exception>
    public static (MvccStore Store, AuthTables Auth) Load(IDisk disk, string path, bool checksHash, ValueFolder values)
    {
        using IDiskFile file = disk.Open(path, DiskOpen.Read);
        if (checksHash)
        {
            Verify(file);
        }

        DatabaseReader reader = new(file, path, DatabaseBytes(file));
        MvccStore store = reader.ReadStore(values);
        try
        {
            return (store, reader.ReadAuth());
        }
        catch
        {
            store.Dispose();
            throw;
        }
    }

    /// <summary>Verifies a snapshot, and finds the value that a key got at a revision; null if the snapshot lacks that write.</summary>
    public static byte[]? FindValue(IDisk disk, string path, byte[] key, long revision)
    {
        using IDiskFile file = disk.Open(path, DiskOpen.Read);
        Verify(file);
        return new DatabaseReader(file, path, DatabaseBytes(file)).FindValue(key, revision);
    }

    /// <summary>Computes the SHA-256 of a file's first bytes.</summary>
    public static byte[] Digest(IDiskFile file, long bytes)
    {
        using IncrementalHash hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        long left = bytes;
        byte[] piece = new byte[1 << 20];
        for (long offset = 0; left > 0;)
        {
            int count = file.Read(offset, piece.AsSpan(0, (int)Math.Min(piece.Length, left)));
            if (count == 0)
            {
                throw new InvalidDataException("the file ended while it was read");
            }

            hash.AppendData(piece, 0, count);
            offset += count;
            left -= count;
        }

        return hash.GetHashAndReset();
    }
}
