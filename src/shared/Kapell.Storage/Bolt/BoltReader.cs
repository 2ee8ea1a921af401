using System.Buffers.Binary;

namespace Kapell.Storage.Bolt;

/// <summary>Receives one key-value pair of a bucket; the spans are valid only during the call.</summary>
public delegate void BoltVisitor(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value);

/// <summary>
/// Reads an untrusted bbolt database: every offset is bounds-checked, keys must ascend, and a traversal loads no more pages than the file
/// has. Only the pages on the path from the root to the current leaf are held in memory.
/// </summary>
public sealed class BoltReader
{
    private const int DepthMax = 64;
    private readonly IDiskFile _file;
    private readonly string _path;
    private readonly BoltMeta _meta;
    private readonly SortedList<string, BucketPlace> _buckets = new(StringComparer.Ordinal);

    /// <summary>Reads the meta pages and the list of buckets.</summary>
    /// <param name="length">The length of the database in bytes; other data may follow it in the file.</param>
    /// <exception cref="CorruptDatabaseException">The file is not a bbolt database, or is damaged.</exception>
    public BoltReader(IDiskFile file, string path, long length)
    {
        (_file, _path) = (file, path);
        _meta = FindMeta(length)
            ?? throw new CorruptDatabaseException(path, 0, "neither of the first two pages is a valid bbolt meta page");
        if (_meta.PageCount > (ulong)(length / _meta.PageBytes))
        {
            throw new CorruptDatabaseException(
                path, 0, $"the meta page says {_meta.PageCount} pages of {_meta.PageBytes} bytes, but there are {length} bytes: "
                    + $"the file is cut off");
        }

        new Walk(this, AddBucket).Page(_meta.Root);
    }

    /// <summary>The names of the top-level buckets, in order; nested buckets are not read.</summary>
    public IReadOnlyList<string> Buckets => [.. _buckets.Keys];

    /// <summary>The size of the database in bytes, according to its meta page.</summary>
    public long Bytes => (long)_meta.PageCount * _meta.PageBytes;

    /// <summary>Visits every key-value pair of a bucket in key order; false if the bucket does not exist.</summary>
    /// <exception cref="CorruptDatabaseException">The bucket is damaged; earlier pairs may already have been visited.</exception>
    public bool Visit(string bucket, BoltVisitor visitor)
    {
        if (!_buckets.TryGetValue(bucket, out BucketPlace? place))
        {
            return false;
        }

        Walk walk = new(this, (flags, key, value) =>
        {
            if ((flags & BoltFormat.BucketElement) == 0)
            {
                visitor(key, value);
            }
        });
        if (place.Inline is { } inline)
        {
            walk.InlinePage(inline);
        }
        else
        {
            walk.Page(place.Root);
        }

        return true;
    }

    private void AddBucket(uint flags, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        // Latin-1 maps each byte to its own character, so distinct names stay distinct.
        string name = System.Text.Encoding.Latin1.GetString(key);
        if ((flags & BoltFormat.BucketElement) == 0 || value.Length < BoltFormat.BucketHeadBytes)
        {
            throw new CorruptDatabaseException(_path, 0, $"\"{name}\" at the top level is not a bucket");
        }

        ulong root = BinaryPrimitives.ReadUInt64LittleEndian(value);
        _buckets.Add(name, new BucketPlace(root, root == 0 ? value[BoltFormat.BucketHeadBytes..].ToArray() : null));
    }

    private BoltMeta? FindMeta(long length)
    {
        byte[] page = new byte[BoltFormat.PageHeadBytes + BoltFormat.MetaBytes];
        BoltMeta? MetaAt(long offset) => offset < length && _file.Read(offset, page) == page.Length ? BoltFormat.ReadMeta(page) : null;
        BoltMeta? first = MetaAt(0);
        BoltMeta? second = first is null ? null : MetaAt(first.PageBytes);

        // The page size is in the first meta page; if that is damaged, try all sizes.
        // bbolt: db.go getPageSize
        for (int size = BoltFormat.PageBytesMin; first is null && second is null && size <= BoltFormat.PageBytesMax; size *= 2)
        {
            second = MetaAt(size) is { } found && found.PageBytes == size ? found : null;
        }

        return second is null || (first is not null && first.Transaction > second.Transaction) ? first : second;
    }

    private sealed record BucketPlace(ulong Root, byte[]? Inline);

    private delegate void ElementVisitor(uint flags, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value);

    /// <summary>One in-order traversal of a B+tree.</summary>
    private sealed class Walk(BoltReader reader, ElementVisitor visitor)
    {
        private ulong _pagesLeft = reader._meta.PageCount;
        private byte[] _lastKey = [];
        private int _lastKeyBytes = -1;
        private int _depth;

        public void Page(ulong id)
        {
            if (++_depth > DepthMax)
            {
                throw Corrupt(id, $"the tree is deeper than {DepthMax}");
            }

            byte[] page = Load(id);
            Elements(page, id);
            _depth--;
        }

        /// <summary>Visits an inline bucket, whose only page is stored in the bucket's value.</summary>
        public void InlinePage(byte[] value)
        {
            if (value.Length < BoltFormat.PageHeadBytes || BinaryPrimitives.ReadUInt16LittleEndian(value.AsSpan(8)) != BoltFormat.LeafPage)
            {
                throw Corrupt(0, "an inline bucket is not a leaf page");
            }

            Elements(value, 0);
        }

        private byte[] Load(ulong id)
        {
            int pageBytes = reader._meta.PageBytes;
            if (id < 2 || id >= reader._meta.PageCount)
            {
                throw Corrupt(id, $"page {id} is out of range: the database has {reader._meta.PageCount} pages");
            }

            byte[] head = new byte[BoltFormat.PageHeadBytes];
            long offset = (long)id * pageBytes;
            ulong overflow = reader._file.Read(offset, head) == head.Length ? BinaryPrimitives.ReadUInt32LittleEndian(head.AsSpan(12))
                : ulong.MaxValue;
            if (BinaryPrimitives.ReadUInt64LittleEndian(head) != id)
            {
                throw Corrupt(id, "the page header has another page ID");
            }

            if (overflow >= reader._meta.PageCount - id || (overflow + 1) * (ulong)pageBytes > (ulong)Array.MaxLength)
            {
                throw Corrupt(id, $"its {overflow} overflow pages extend beyond the end of the database");
            }

            if (overflow + 1 > _pagesLeft)
            {
                throw Corrupt(id, "a page is used twice");
            }

            _pagesLeft -= overflow + 1;
            byte[] page = new byte[(int)(overflow + 1) * pageBytes];
            return reader._file.Read(offset, page) == page.Length ? page : throw Corrupt(id, "the file ends within this page");
        }

        private void Elements(byte[] page, ulong id)
        {
            ushort flags = BinaryPrimitives.ReadUInt16LittleEndian(page.AsSpan(8));
            int count = BinaryPrimitives.ReadUInt16LittleEndian(page.AsSpan(10));
            if (flags is not (BoltFormat.BranchPage or BoltFormat.LeafPage))
            {
                throw Corrupt(id, $"a page with flags {flags:x} is neither a branch nor a leaf");
            }

            if (BoltFormat.PageHeadBytes + ((long)count * BoltFormat.ElementBytes) > page.Length)
            {
                throw Corrupt(id, $"{count} elements do not fit into the page");
            }

            if (flags == BoltFormat.BranchPage && count == 0)
            {
                throw Corrupt(id, "a branch has no children");
            }

            for (int i = 0; i < count; i++)
            {
                int at = BoltFormat.PageHeadBytes + (i * BoltFormat.ElementBytes);
                Element(page, id, flags, at);
            }
        }

        private void Element(byte[] page, ulong id, ushort pageFlags, int at)
        {
            ReadOnlySpan<byte> element = page.AsSpan(at, BoltFormat.ElementBytes);
            if (pageFlags == BoltFormat.BranchPage)
            {
                // A branch key only repeats the child's first key: check its bounds here, and the order of keys in the leaves.
                Data(page, id, at, BinaryPrimitives.ReadUInt32LittleEndian(element), BinaryPrimitives.ReadUInt32LittleEndian(element[4..]));
                Page(BinaryPrimitives.ReadUInt64LittleEndian(element[8..]));
                return;
            }

            uint flags = BinaryPrimitives.ReadUInt32LittleEndian(element);
            uint position = BinaryPrimitives.ReadUInt32LittleEndian(element[4..]);
            uint keyBytes = BinaryPrimitives.ReadUInt32LittleEndian(element[8..]);
            uint valueBytes = BinaryPrimitives.ReadUInt32LittleEndian(element[12..]);
            ReadOnlySpan<byte> both = Data(page, id, at, position, (ulong)keyBytes + valueBytes);
            ReadOnlySpan<byte> key = both[..(int)keyBytes];
            if (_lastKeyBytes >= 0 && key.SequenceCompareTo(_lastKey.AsSpan(0, _lastKeyBytes)) <= 0)
            {
                throw Corrupt(id, "its keys are not in ascending order");
            }

            Remember(key);
            visitor(flags, key, both[(int)keyBytes..]);
        }

        private ReadOnlySpan<byte> Data(byte[] page, ulong id, int at, uint position, ulong length)
        {
            ulong start = (ulong)at + position;
            return start + length <= (ulong)page.Length
                ? page.AsSpan((int)start, (int)length)
                : throw Corrupt(id, "an element extends beyond the end of the page");
        }

        private void Remember(ReadOnlySpan<byte> key)
        {
            if (_lastKey.Length < key.Length)
            {
                _lastKey = new byte[Math.Max(key.Length, 64)];
            }

            key.CopyTo(_lastKey);
            _lastKeyBytes = key.Length;
        }

        private CorruptDatabaseException Corrupt(ulong id, string reason) =>
            new(reader._path, unchecked((long)id * reader._meta.PageBytes), $"page {id}: {reason}");
    }
}
