using Microsoft.Win32.SafeHandles;

namespace Kapell.Cluster.Backups;

/// <summary>
/// Reads exactly <paramref name="length"/> bytes of a file that may grow or shrink meanwhile; missing ones are zeros. A tar header names
/// the length before the content, and one byte more or less would damage all later entries.
/// </summary>
internal sealed class FixedLengthStream(SafeFileHandle file, long length) : Stream
{
    public override bool CanRead => true;

    public override bool CanSeek => true;

    public override bool CanWrite => false;

    public override long Length => length;

    public override long Position { get; set; }

    public override int Read(byte[] buffer, int offset, int count)
    {
        Span<byte> wanted = buffer.AsSpan(offset, (int)Math.Clamp(length - Position, 0, count));
        int read = RandomAccess.Read(file, wanted, Position);
        if (read == 0)
        {
            wanted.Clear();
            read = wanted.Length;
        }

        Position += read;
        return read;
    }

    public override long Seek(long offset, SeekOrigin origin) =>
        Position = offset + (origin == SeekOrigin.Begin ? 0 : origin == SeekOrigin.Current ? Position : length);

    public override void Flush()
    {
    }

    public override void SetLength(long value) => throw new NotSupportedException("the stream is read-only");

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException("the stream is read-only");
}
