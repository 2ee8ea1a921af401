using Microsoft.Win32.SafeHandles;

namespace Kapell.Storage;

/// <summary>
/// Reads exactly <paramref name="length"/> bytes of a file that may grow or shrink meanwhile; missing ones are zeros. A tar header names
/// the length before the content, and one byte more or less would damage all later entries.
/// </summary>
internal sealed class FixedLengthStream(SafeFileHandle file, long length) : OneWayStream(FileAccess.Read)
{
    public override bool CanSeek => true; // A tar writer asks only a seekable stream for its length.

    public override long Length => length;

    public override long Position { get; set; }

    public override int Read(Span<byte> buffer)
    {
        Span<byte> wanted = buffer[..(int)Math.Clamp(length - Position, 0, buffer.Length)];
        int read = RandomAccess.Read(file, wanted, Position);
        if (read == 0)
        {
            wanted.Clear();
            read = wanted.Length;
        }

        Position += read;
        return read;
    }
}
