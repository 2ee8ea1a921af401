using Kapell.Kubelet.Trees;
using ZstdSharp;

namespace Kapell.Cluster.Restic;

/// <summary>Reads and verifies blobs. A missing or damaged one is an <see cref="InvalidDataException"/>.</summary>
/// <param name="scratch">See <see cref="Spool"/>.</param>
internal sealed class BlobReader(Repository repository, BlobIndex index, string scratch) : IDisposable
{
    private readonly Decompressor _decompressor = new();
    private readonly byte[] _stored = new byte[BlobWriter.BlockBytes + ResticKey.Overhead], _plain = new byte[BlobWriter.BlockBytes];
    private byte[]? _hashed;
    private (BlobKey Key, Task<BlobId> Hash)? _pending;
    private (BlobId Id, FileStream File)? _pack;

    /// <summary>True also checks each cipher tag in <see cref="ReadAhead"/>, as restic would.</summary>
    public bool ChecksTags { get; init; }

    /// <summary>Reads a blob of at most <see cref="BlobWriter.BlockBytes"/>.</summary>
    /// <returns>Bytes that are valid until the next call.</returns>
    public ReadOnlyMemory<byte> Read(BlobKey key)
    {
        ReadOnlyMemory<byte> content = Decrypt(key, needsTag: true);
        Demand(key, BlobId.Of(content.Span));
        return content;
    }

    /// <summary>
    /// The same, but another thread hashes a large blob meanwhile, and the next call or <see cref="Finish"/> reports a mismatch. The hash
    /// comes from an authenticated tree and proves more than the cipher's tag, so that is checked only before a decompression.
    /// </summary>
    public ReadOnlyMemory<byte> ReadAhead(BlobKey key)
    {
        const int LargeBytes = 64 << 10;
        ReadOnlyMemory<byte> content = Decrypt(key, needsTag: ChecksTags);
        if (content.Length < LargeBytes)
        {
            Demand(key, BlobId.Of(content.Span));
            return content;
        }

        Finish();
        (byte[] copy, int length) = (_hashed ??= new byte[BlobWriter.BlockBytes], content.Length);
        content.CopyTo(copy);
        _pending = (key, Task.Run(() => BlobId.Of(copy.AsSpan(0, length))));
        return content;
    }

    /// <summary>Drops the verdict on a file that was not read to its end, so that it cannot fail another.</summary>
    public void Abandon()
    {
        _pending?.Hash.Wait(); // It still reads the buffer.
        _pending = null;
    }

    /// <summary>Waits for the hash of the last <see cref="ReadAhead"/>.</summary>
    public void Finish()
    {
        if (_pending is (BlobKey key, Task<BlobId> hash))
        {
            _pending = null;
            Demand(key, hash.GetAwaiter().GetResult());
        }
    }

    /// <summary>Appends a blob of any size.</summary>
    public void Append(BlobKey key, Spool target)
    {
        (FileStream pack, PackedBlob blob) = Locate(key);
        if (IsSmall(blob))
        {
            target.Append(Read(key).Span);
            return;
        }

        using Spool stored = new(scratch);
        Decrypt(pack, blob, stored);
        using Stream content = blob.Unpacked > 0 ? new DecompressionStream(stored) : stored;
        long start = target.Position = target.Length;
        content.CopyTo(target);
        target.Position = start;
        Demand(key, BlobId.Of(target));
    }

    /// <summary>Replaces a spool's content by a blob as it is stored, which may be compressed.</summary>
    public void ReadStored(BlobId pack, PackedBlob blob, Spool target) => Decrypt(Open(pack, blob), blob, target);

    public void Dispose()
    {
        _pack?.File.Dispose();
        _decompressor.Dispose();
    }

    private static void Demand(BlobKey key, BlobId found)
    {
        if (found != key.Id)
        {
            throw new InvalidDataException("it is damaged");
        }
    }

    private bool IsSmall(PackedBlob blob) => blob.Length <= _stored.Length && blob.Unpacked <= _plain.Length;

    private ReadOnlyMemory<byte> Decrypt(BlobKey key, bool needsTag)
    {
        (FileStream pack, PackedBlob blob) = Locate(key);
        if (!IsSmall(blob))
        {
            throw new InvalidDataException($"the blob {key.Id} is too large");
        }

        pack.ReadExactly(_stored, 0, blob.Length);
        Memory<byte> stored = _stored.AsMemory(0, blob.Length);
        Memory<byte> content = needsTag || blob.Unpacked > 0 ? repository.Key.Open(stored) : repository.Key.OpenUnverified(stored);
        return blob.Unpacked > 0 ? _plain.AsMemory(0, _decompressor.Unwrap(content.Span, _plain)) : content;
    }

    private void Decrypt(FileStream pack, PackedBlob blob, Spool target)
    {
        target.SetLength(0);
        pack.ReadExactly(_stored, 0, ResticKey.NonceBytes);
        repository.Key.Begin(_stored.AsSpan(0, ResticKey.NonceBytes));
        for (int left = blob.Length - ResticKey.Overhead; left > 0; left -= BlobWriter.BlockBytes)
        {
            Span<byte> piece = _stored.AsSpan(0, Math.Min(left, BlobWriter.BlockBytes));
            pack.ReadExactly(piece);
            repository.Key.Decrypt(piece);
            target.Append(piece);
        }

        pack.ReadExactly(_stored, 0, ResticKey.TagBytes);
        repository.Key.DemandTag(_stored.AsSpan(0, ResticKey.TagBytes));
        target.Position = 0;
    }

    /// <summary>A reader takes no lock, so a writer may have moved the blob to another pack.</summary>
    private (FileStream Pack, PackedBlob Blob) Locate(BlobKey key)
    {
        do
        {
            try
            {
                if (index.Find(key) is (BlobId pack, PackedBlob blob))
                {
                    return (Open(pack, blob), blob);
                }
            }
            catch (FileNotFoundException)
            {
                // The refresh finds the new pack.
            }
        }
        while (index.Refresh(CancellationToken.None));

        throw new InvalidDataException("it is missing");
    }

    private FileStream Open(BlobId pack, PackedBlob blob)
    {
        if (_pack?.Id != pack)
        {
            FileStream next = new(repository.PathOf(Repository.Packs, pack), FileMode.Open, FileAccess.Read, FileShare.Read, bufferSize: 0);
            _pack?.File.Dispose();
            _pack = (pack, next);
        }

        _pack.Value.File.Position = blob.Offset;
        return _pack.Value.File;
    }
}
