using System.Runtime.InteropServices;
using Kapell.Base;
using Kapell.Kubelet.Trees;

namespace Kapell.Cluster.Restic;

/// <summary>The blobs of one file, as a range of a <see cref="Spool"/>.</summary>
/// <param name="Length">The file's length.</param>
internal readonly record struct BlockList(long Offset, long Count, long Length)
{
    public IEnumerable<BlobId> In(Spool spool)
    {
        BlobId[] batch = new BlobId[Math.Min(Count, 1024)];
        for (long done = 0; done < Count; done += batch.Length)
        {
            int count = (int)Math.Min(batch.Length, Count - done);
            spool.ReadAt(Offset + (done * BlobId.Bytes), MemoryMarshal.AsBytes(batch.AsSpan(0, count)));
            for (int i = 0; i < count; i++)
            {
                yield return batch[i];
            }
        }
    }
}

/// <summary>
/// Turns a file's extents into blobs, and back. The blocks have fixed offsets, because databases and disk images change in place. restic
/// has no holes, so those become blobs of zeros.
/// </summary>
/// <param name="lists">Gets the blobs of each file.</param>
internal sealed class FileBlocks(BlobWriter blobs, Spool lists, string scratch)
{
    /// <summary>The size of the blobs of a long hole. With those, the largest file of ext4 has 65,536 blobs.</summary>
    private const int HoleBytes = 256 << 20;
    private const int BlockBytes = BlobWriter.BlockBytes, PageBytes = 4096;
    private const long LengthMax = 1L << 50;
    private static readonly BlobId EmptyBlock = BlobId.Of(new byte[BlockBytes]);

    /// <summary>The hash of <see cref="HoleBytes"/> zeros.</summary>
    private static readonly BlobId Hole =
        BlobId.From(Convert.FromHexString("a6d72ac7690f53be6ae46ba88506bd97302a093f7108472bd9efc3cefda06484"));

    private readonly byte[] _block = new byte[BlockBytes];
    private long _length;
    private bool _hasHole, _hasEmptyBlock; // true once the repository has that blob

    private int Filled => (int)(_length % BlockBytes);

    /// <summary>Reads a file. Each page of zeros becomes a hole. The data are verified only once all are read.</summary>
    public static IEnumerable<Extent> Read(IEnumerable<BlobId> content, BlobReader blobs)
    {
        long offset = 0;
        blobs.Abandon();
        foreach (BlobId id in content)
        {
            if (id == Hole || id == EmptyBlock)
            {
                offset += id == Hole ? HoleBytes : BlockBytes;
                continue;
            }

            for (ReadOnlyMemory<byte> rest = blobs.ReadAhead(new BlobKey(id, IsTree: false)); !rest.IsEmpty;)
            {
                int data = DataBytesOf(rest.Span), count = data > 0 ? data : Math.Min(PageBytes, rest.Length);
                if (data > 0)
                {
                    yield return new Extent(offset, rest[..data]);
                }

                offset += count;
                rest = rest[count..];
            }
        }

        blobs.Finish();
        yield return new Extent(offset, default);
    }

    /// <exception cref="InvalidDataException">The extents overlap.</exception>
    public BlockList Add(IEnumerable<Extent> content)
    {
        long start = lists.Length;
        _length = 0;
        foreach ((long offset, ReadOnlyMemory<byte> data) in content)
        {
            if (offset < _length || offset > LengthMax)
            {
                throw new InvalidDataException("a file has overlapping parts, or is longer than a pebibyte");
            }

            AddZeros(offset - _length);
            for (ReadOnlySpan<byte> rest = data.Span; !rest.IsEmpty;)
            {
                int count = Math.Min(rest.Length, BlockBytes - Filled);
                rest[..count].CopyTo(_block.AsSpan(Filled));
                rest = rest[count..];
                Advance(count);
            }
        }

        if (Filled > 0)
        {
            lists.Append(blobs.Add(_block, Filled, isTree: false).ToArray());
        }

        return new BlockList(start, (lists.Length - start) / BlobId.Bytes, _length);
    }

    /// <summary>Counts the bytes before the first page of zeros, up to the size of an extent.</summary>
    private static int DataBytesOf(ReadOnlySpan<byte> bytes)
    {
        int count = 0, most = Math.Min(bytes.Length, Extent.BytesMax);
        while (count < most && bytes[count..Math.Min(count + PageBytes, most)].ContainsAnyExcept((byte)0))
        {
            count = Math.Min(count + PageBytes, most);
        }

        return count;
    }

    private void Advance(int count)
    {
        _length += count;
        if (Filled == 0)
        {
            lists.Append(blobs.Add(_block, BlockBytes, isTree: false).ToArray());
        }
    }

    private void AddZeros(long count)
    {
        for (long end = _length + count; _length < end;)
        {
            if (Filled == 0 && end - _length >= HoleBytes)
            {
                AddEmpty(Hole, HoleBytes, ref _hasHole);
            }
            else if (Filled == 0 && end - _length >= BlockBytes)
            {
                AddEmpty(EmptyBlock, BlockBytes, ref _hasEmptyBlock);
            }
            else
            {
                int part = (int)Math.Min(end - _length, BlockBytes - Filled);
                _block.AsSpan(Filled, part).Clear();
                Advance(part);
            }
        }
    }

    private void AddEmpty(BlobId id, int bytes, ref bool isStored)
    {
        if (!isStored)
        {
            using Spool zeros = new(scratch);
            zeros.SetLength(bytes);
            Check.That(blobs.Add(zeros, isTree: false) == id);
            isStored = true;
        }

        lists.Append(id.ToArray());
        _length += bytes;
    }
}
