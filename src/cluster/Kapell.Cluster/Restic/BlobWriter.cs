using Kapell.Kubelet.Trees;
using ZstdSharp;

namespace Kapell.Cluster.Restic;

/// <summary>Compresses and stores the blobs that the repository lacks. They are durable after <see cref="Flush"/>.</summary>
/// <param name="reserve">See <see cref="PackWriter"/>.</param>
internal sealed class BlobWriter(Repository repository, BlobIndex index, long reserve) : IDisposable
{
    /// <summary>The size of a file's blobs. A larger blob is never in memory as a whole.</summary>
    public const int BlockBytes = 1 << 20;

    private const int Level = 1;
    private readonly PackWriter _data = new(repository, index, "data", reserve), _trees = new(repository, index, "trees", reserve);
    private readonly Compressor _compressor = new(Level);
    private readonly byte[] _packed = new byte[Compressor.GetCompressBound(BlockBytes)];

    /// <param name="length">At most <see cref="BlockBytes"/>.</param>
    public BlobId Add(byte[] content, int length, bool isTree)
    {
        BlobKey key = new(BlobId.Of(content.AsSpan(0, length)), isTree);
        if (!index.Contains(key))
        {
            int packed = _compressor.Wrap(content.AsSpan(0, length), _packed);
            using MemoryStream stored = packed < length ? new(_packed, 0, packed) : new(content, 0, length);
            Store(key, stored, packed < length ? length : 0);
        }

        return key.Id;
    }

    public BlobId Add(Spool content, bool isTree)
    {
        if (content.Length > int.MaxValue)
        {
            throw new IOException("one of its folders has too many files for a repository");
        }

        content.Position = 0;
        if (content.Length <= BlockBytes)
        {
            byte[] small = new byte[content.Length];
            content.ReadExactly(small);
            return Add(small, small.Length, isTree);
        }

        BlobKey key = new(BlobId.Of(content), isTree);
        if (!index.Contains(key))
        {
            using Spool packed = new(repository.Scratch);
            using (CompressionStream packing = new(packed, Level))
            {
                content.Position = 0;
                content.CopyTo(packing);
            }

            packed.Position = 0;
            Store(key, packed, (int)content.Length);
        }

        return key.Id;
    }

    /// <inheritdoc cref="PackWriter.Add"/>
    public void Store(BlobKey key, Stream stored, int unpacked) => (key.IsTree ? _trees : _data).Add(key, stored, unpacked);

    public void Flush()
    {
        _data.Flush();
        _trees.Flush();
    }

    public void Dispose()
    {
        _data.Dispose();
        _trees.Dispose();
        _compressor.Dispose();
    }
}
