using System.IO.Pipelines;

namespace Kapell.ApiServer.Tunnels;

/// <summary>The stream of an upgraded request, lent to another user. The request must last for <see cref="ReceiveAsync"/>.</summary>
internal sealed class LentStream(Stream inner) : Stream
{
    private const string Closed = "the node's tunnel is closed";
    private readonly Pipe _unread = new(new PipeOptions(useSynchronizationContext: false));
    private readonly CancellationTokenSource _returned = new();
    private volatile bool _hasEnded;

    public override bool CanRead => true;

    public override bool CanWrite => true;

    public override bool CanSeek => false;

    public override long Length => throw new NotSupportedException();

    public override long Position { get => throw new NotSupportedException(); set => throw new NotSupportedException(); }

    /// <summary>Copies until the node hangs up or the stream is disposed. The last bytes can still be read after the request.</summary>
    public async Task ReceiveAsync()
    {
        IOException? failure = null;
        try
        {
            await inner.CopyToAsync(_unread.Writer.AsStream(), _returned.Token);
        }
        catch (Exception e)
        {
            failure = new IOException(Closed, e);
        }

        _hasEnded = true;
        await _unread.Writer.CompleteAsync(failure);
    }

    public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
        _unread.Reader.AsStream().ReadAsync(buffer, cancellationToken);

    // As with a socket, the writer learns of a hang-up when it reads.
    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        if (_returned.IsCancellationRequested)
        {
            throw new IOException(Closed);
        }

        return _hasEnded ? ValueTask.CompletedTask : inner.WriteAsync(buffer, cancellationToken);
    }

    public override Task FlushAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public override void Flush()
    {
        // Kestrel flushes each write.
    }

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        _ = _returned.CancelAsync();
        base.Dispose(disposing);
    }
}
