using System.Buffers.Binary;
using Kapell.Mvcc.Values;

namespace Kapell.Mvcc;

/// <summary>
/// Parses what <see cref="CheckpointSource"/> wrote, in constant memory apart from the leases. Malformed input throws
/// <see cref="FormatException"/> or <see cref="EndOfStreamException"/>.
/// </summary>
internal sealed class CheckpointReader
{
    private readonly Stream _input;
    private byte[] _buffer = new byte[4096];
    private int _length;

    /// <summary>Reads the header.</summary>
    public CheckpointReader(Stream input)
    {
        _input = input;
        Span<byte> magic = stackalloc byte[8];
        input.ReadExactly(magic);
        bool namesFiles = magic.SequenceEqual(CheckpointSource.MagicWithFiles);
        if (!namesFiles && !magic.SequenceEqual(CheckpointSource.Magic))
        {
            throw new FormatException("the magic number or format version is unknown");
        }

        Revision = ReadInt64();
        CompactRevision = ReadInt64();
        for (long left = ReadInt64(); left > 0; left--)
        {
            Leases.Add((ReadInt64(), ReadInt64()));
        }

        if (namesFiles)
        {
            RecordBytes = ReadInt64();
            Files = [];
            for (long left = ReadInt64(); left > 0; left--)
            {
                Files.Add(unchecked((int)ReadInt64()));
            }
        }
    }

    public long Revision { get; }

    public long CompactRevision { get; }

    public List<(long Id, long Ttl)> Leases { get; } = [];

    /// <summary>The numbers of the value files; null if the checkpoint holds all values itself.</summary>
    public List<int>? Files { get; }

    /// <summary>With <see cref="Files"/>: the memory that the records would take with their values.</summary>
    public long RecordBytes { get; }

    /// <summary>The current record: whole, or without its value if it has a <see cref="Place"/>.</summary>
    public ReadOnlySpan<byte> Record => _buffer.AsSpan(0, _length);

    public ValuePlace? Place { get; private set; }

    public uint Sub { get; private set; }

    /// <summary><see cref="CheckpointSource.TombstoneFlag"/> and <see cref="CheckpointSource.BaseFlag"/>.</summary>
    public uint Flags { get; private set; }

    /// <summary>Reads the next record; false at the end mark.</summary>
    public bool MoveNext()
    {
        uint word = ReadUInt32();
        if (word == 0)
        {
            return false;
        }

        Sub = ReadUInt32();
        Flags = word & (CheckpointSource.TombstoneFlag | CheckpointSource.BaseFlag);
        uint placeFlag = Files is null ? 0 : word & CheckpointSource.PlaceFlag;
        ReadRecord((int)(word - Flags - placeFlag));
        Place = placeFlag == 0 ? null : ReadPlace();
        return true;
    }

    private ValuePlace ReadPlace()
    {
        ValuePlace place = unchecked(new((int)ReadUInt32(), (int)ReadUInt32(), (int)ReadUInt32(), ReadUInt32()));
        if (place.Offset < 0 || place.Length <= _length || place.Length >= CheckpointSource.BaseFlag)
        {
            throw new FormatException($"a record has {place.Length} bytes at offset {place.Offset} of its value file");
        }

        return place;
    }

    // The buffer grows only as data arrives, because the length may be corrupt.
    private void ReadRecord(int length)
    {
        for (_length = 0; _length < length;)
        {
            if (_length == _buffer.Length)
            {
                Array.Resize(ref _buffer, (int)Math.Min(length, 2L * _buffer.Length));
            }

            int next = Math.Min(length, _buffer.Length);
            _input.ReadExactly(_buffer.AsSpan(_length, next - _length));
            _length = next;
        }
    }

    private uint ReadUInt32()
    {
        Span<byte> bytes = stackalloc byte[sizeof(uint)];
        _input.ReadExactly(bytes);
        return BinaryPrimitives.ReadUInt32LittleEndian(bytes);
    }

    private long ReadInt64()
    {
        Span<byte> bytes = stackalloc byte[sizeof(long)];
        _input.ReadExactly(bytes);
        return BinaryPrimitives.ReadInt64LittleEndian(bytes);
    }
}
