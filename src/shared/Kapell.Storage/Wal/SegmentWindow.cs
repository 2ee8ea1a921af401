namespace Kapell.Storage.Wal;

/// <summary>Reads a segment through one buffer, which grows only to the largest range that is asked for.</summary>
internal sealed class SegmentWindow(IDiskFile file, string path)
{
    private const int ReadAheadBytes = 256 << 10;

    private byte[] _buffer = [];
    private long _start;
    private int _count;

    public long Length { get; } = file.Length;

    /// <summary>Returns a range, shortened at the end of the file. The result is valid until the next call.</summary>
    public ReadOnlySpan<byte> Read(long offset, long bytes)
    {
        int wanted = (int)Math.Min(bytes, Length - offset);
        if (offset < _start || offset + wanted > _start + _count)
        {
            Fill(offset, (int)Math.Min(Math.Max(wanted, ReadAheadBytes), Length - offset));
        }

        return _buffer.AsSpan((int)(offset - _start), wanted);
    }

    /// <summary>The offset after the last byte that is not zero; <paramref name="from"/> if only zeros follow it.</summary>
    public long EndOfData(long from)
    {
        long end = from;
        for (long at = from; at < Length; at += ReadAheadBytes)
        {
            int last = Read(at, ReadAheadBytes).LastIndexOfAnyExcept((byte)0);
            end = last < 0 ? end : at + last + 1;
        }

        return end;
    }

    private void Fill(long offset, int count)
    {
        if (_buffer.Length < count)
        {
            _buffer = new byte[count];
        }

        (_start, _count) = (offset, file.Read(offset, _buffer.AsSpan(0, count)));
        if (_count != count)
        {
            throw new CorruptLogException(path, offset + _count, "the file ends before its length");
        }
    }
}
