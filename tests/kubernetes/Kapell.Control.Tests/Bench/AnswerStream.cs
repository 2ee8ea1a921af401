namespace Kapell.Control.Tests.Bench;

/// <summary>An in-process response body: the client reads what the server writes, unless a test delays or breaks the stream.</summary>
internal sealed class AnswerStream(Func<bool> isHeld, Action closed) : Stream
{
    private readonly MemoryStream _bytes = new();
    private int _read;
    private bool _ended;
    private Exception? _failure;
    private TaskCompletionSource? _reader;

    public override bool CanRead => true;

    public override bool CanSeek => false;

    public override bool CanWrite => true;

    public override long Length => throw new NotSupportedException();

    public override long Position { get => throw new NotSupportedException(); set => throw new NotSupportedException(); }

    /// <summary>Ends the stream. With a failure, the reader loses all unread bytes.</summary>
    public void End(Exception? failure = null)
    {
        _failure = failure;
        _ended = true;
        Wake();
    }

    /// <summary>Wakes a waiting reader, for example when a hold is released.</summary>
    public void Wake()
    {
        TaskCompletionSource? reader = _reader;
        _reader = null;
        reader?.TrySetResult();
    }

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        while (true)
        {
            if (_failure is not null)
            {
                throw _failure;
            }

            if (!isHeld())
            {
                int count = (int)Math.Min(buffer.Length, _bytes.Length - _read);
                if (count > 0 || _ended)
                {
                    _bytes.GetBuffer().AsSpan(_read, count).CopyTo(buffer.Span);
                    _read += count;
                    return count;
                }
            }

            _reader = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            await _reader.Task.WaitAsync(cancellationToken);
        }
    }

    public override Task<int> ReadAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        ReadAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count)
    {
        _bytes.Write(buffer, offset, count);
        Wake();
    }

    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        _bytes.Write(buffer.Span);
        Wake();
        return ValueTask.CompletedTask;
    }

    public override Task WriteAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        WriteAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

    public override void Flush()
    {
        // Nothing to flush: written bytes are readable at once.
    }

    public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        closed();
        base.Dispose(disposing);
    }
}
