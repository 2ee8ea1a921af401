using Kapell.Base;

namespace Kapell.Storage.Checkpoints;

/// <summary>
/// Writes the content of a checkpoint as a stream. The checkpoint is invisible until <see cref="Commit"/>; disposing the stream without it
/// deletes the unfinished file.
/// </summary>
public sealed class CheckpointWriteStream : Stream
{
    private readonly IDisk _disk;
    private readonly string _directory;
    private readonly string _temporary;
    private readonly ulong _tag;
    private readonly IDiskFile _file;
    private readonly byte[] _block = new byte[CheckpointFormat.BlockHeadBytes + CheckpointFormat.BlockBytes];
    private int _filled;
    private long _offset;
    private ulong _total;
    private uint _crc;
    private bool _done;

    internal CheckpointWriteStream(IDisk disk, string directory, ulong tag)
    {
        (_disk, _directory, _tag) = (disk, directory, tag);
        _temporary = Path.Combine(directory, CheckpointFile.NameOf(tag) + CheckpointFile.TemporaryExtension);
        _file = disk.Open(_temporary, DiskOpen.Create);
        _offset = CheckpointFormat.HeadBytes;
    }

    /// <inheritdoc/>
    public override bool CanRead => false;

    /// <inheritdoc/>
    public override bool CanSeek => false;

    /// <inheritdoc/>
    public override bool CanWrite => true;

    /// <summary>The number of content bytes written so far.</summary>
    public override long Length => (long)_total + _filled;

    /// <inheritdoc/>
    public override long Position
    {
        get => Length;
        set => throw new NotSupportedException();
    }

    /// <inheritdoc/>
    public override void Write(ReadOnlySpan<byte> buffer)
    {
        Check.That(!_done);
        while (!buffer.IsEmpty)
        {
            int room = Math.Min(buffer.Length, CheckpointFormat.BlockBytes - _filled);
            buffer[..room].CopyTo(_block.AsSpan(CheckpointFormat.BlockHeadBytes + _filled));
            _filled += room;
            buffer = buffer[room..];
            if (_filled == CheckpointFormat.BlockBytes)
            {
                WriteBlock();
            }
        }
    }

    /// <inheritdoc/>
    public override void Write(byte[] buffer, int offset, int count) => Write(buffer.AsSpan(offset, count));

    /// <summary>Finishes the checkpoint: when this returns, the file is durable under its final name.</summary>
    public CheckpointInfo Commit()
    {
        Check.That(!_done);
        WriteBlock();
        byte[] trail = CheckpointFormat.MakeTrail(_crc, _total);
        _file.Write(0, CheckpointFormat.MakeHead(_tag)); // A failure in the constructor would leave the file behind.
        _file.Write(_offset, trail);
        _offset += trail.Length;
        _file.Flush();
        _file.Dispose();
        string path = Path.Combine(_directory, CheckpointFile.NameOf(_tag));
        _disk.Rename(_temporary, path);
        _done = true;
        _disk.SyncDirectory(_directory);
        return new CheckpointInfo(path, _tag, _offset);
    }

    /// <summary>Does nothing: a block is written when it is full.</summary>
    public override void Flush()
    {
    }

    /// <inheritdoc/>
    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    /// <inheritdoc/>
    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    /// <inheritdoc/>
    public override void SetLength(long value) => throw new NotSupportedException();

    /// <inheritdoc/>
    protected override void Dispose(bool disposing)
    {
        if (disposing && !_done)
        {
            _done = true;
            _file.Dispose();
            _disk.Delete(_temporary);
        }

        base.Dispose(disposing);
    }

    private void WriteBlock()
    {
        if (_filled == 0)
        {
            return;
        }

        Span<byte> block = _block.AsSpan(0, CheckpointFormat.BlockHeadBytes + _filled);
        _crc = CheckpointFormat.CompleteBlock(_crc, block);
        _file.Write(_offset, block);

        // Write back each block now: one fsync of gigabytes at the end would stall the write-ahead log's fsyncs.
        _file.WriteBack(_offset, block.Length);
        _offset += block.Length;
        _total += (ulong)_filled;
        _filled = 0;
    }
}
