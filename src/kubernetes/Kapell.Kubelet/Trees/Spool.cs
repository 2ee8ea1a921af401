using Kapell.Storage;

namespace Kapell.Kubelet.Trees;

/// <summary>Temporary bytes: in memory while they are few, and then in a file without a name, of which no crash leaves anything.</summary>
/// <param name="folder">The folder on whose disk that file lies.</param>
internal sealed class Spool(string folder, long memoryBytes = 1 << 20) : Stream
{
    private Stream _content = new MemoryStream();
    private FileDraft? _file;
    private long _length;

    /// <summary>The size beyond which a write throws an <see cref="IOException"/>.</summary>
    public long Room { get; init; } = long.MaxValue;

    public override bool CanRead => true;

    public override bool CanWrite => true;

    public override bool CanSeek => true;

    public override long Length => _length;

    public override long Position { get => _content.Position; set => _content.Position = value; }

    /// <returns>The offset of the bytes.</returns>
    public long Append(ReadOnlySpan<byte> bytes)
    {
        long offset = Position = _length;
        Write(bytes);
        return offset;
    }

    public void ReadAt(long offset, Span<byte> bytes)
    {
        Position = offset;
        ReadExactly(bytes);
    }

    public override int Read(Span<byte> buffer) => _content.Read(buffer);

    public override int Read(byte[] buffer, int offset, int count) => _content.Read(buffer, offset, count);

    public override void Write(ReadOnlySpan<byte> buffer)
    {
        long length = Math.Max(_length, Position + buffer.Length);
        MakeRoom(length);
        _content.Write(buffer);
        _length = length;
    }

    public override void Write(byte[] buffer, int offset, int count) => Write(buffer.AsSpan(offset, count));

    public override long Seek(long offset, SeekOrigin origin) => _content.Seek(offset, origin);

    public override void SetLength(long value)
    {
        if (value == 0 && _file is not null)
        {
            _file.Dispose();
            (_file, _content) = (null, new MemoryStream());
        }

        MakeRoom(value);
        _content.SetLength(_length = value);
    }

    public override void Flush()
    {
        // Nothing is buffered.
    }

    protected override void Dispose(bool disposing)
    {
        _content.Dispose();
        _file?.Dispose();
        base.Dispose(disposing);
    }

    private void MakeRoom(long length)
    {
        if (length > Room)
        {
            throw new IOException($"the disk has room for only {Room >> 20} MiB of temporary files");
        }

        if (length > memoryBytes && _content is MemoryStream memory)
        {
            _file?.Dispose(); // of an attempt that found the disk full
            _file = new FileDraft(Path.Combine(Directory.CreateDirectory(folder).FullName, ".spool"));
            memory.WriteTo(_file.Stream);
            _file.Stream.Position = memory.Position;
            _content = _file.Stream;
        }
    }
}
