using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.Versioning;

namespace Kapell.Transport.Polling;

/// <summary>Gathers bytes in one buffer, which a flush sends with one system call. An idle connection holds no buffer.</summary>
/// <remarks>
/// A flush waits only while much is unsent, as a pipe's does. If the connection is lost, it does not throw, but reports completion.
/// </remarks>
[SupportedOSPlatform("linux")]
internal sealed class PolledWriter(PolledStream stream) : PipeWriter
{
    private const int BufferBytesMin = 4096;
    private byte[] _buffer = [];
    private int _written, _unsent;
    private Task _sending = Task.CompletedTask; // the last flush, which follows all earlier ones
    private volatile bool _isLost;

    /// <summary>While true, a flush sends nothing, so that several TLS records share a system call. Flush again afterwards.</summary>
    public bool IsCorked { get; set; }

    /// <summary>A flush waits while the buffers that the kernel has not taken are larger than this.</summary>
    public int UnsentBytesMax { get; set; } = 64 << 10;

    /// <summary>True while flushed bytes wait for the kernel. Any thread may ask.</summary>
    public bool HasUnsentBytes => Volatile.Read(ref _unsent) > 0;

    public override bool CanGetUnflushedBytes => true;

    public override long UnflushedBytes => _written;

    public override void Advance(int bytes) => _written += bytes;

    public override Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

    public override Memory<byte> GetMemory(int sizeHint = 0)
    {
        int needed = _written + Math.Max(1, sizeHint);
        if (needed > _buffer.Length)
        {
            byte[] larger = ArrayPool<byte>.Shared.Rent(Math.Max(BufferBytesMin, needed));
            _buffer.AsSpan(0, _written).CopyTo(larger);
            ArrayPool<byte>.Shared.Return(_buffer); // The pool ignores an empty array.
            _buffer = larger;
        }

        return _buffer.AsMemory(_written);
    }

    public override async ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default)
    {
        Task sending = IsCorked ? Task.CompletedTask : SendAllAsync();
        if (Volatile.Read(ref _unsent) > UnsentBytesMax)
        {
            await sending.WaitAsync(cancellationToken);
        }

        return new FlushResult(isCanceled: false, isCompleted: _isLost);
    }

    /// <summary>Completes when the kernel has all that was written, or the connection is lost.</summary>
    public Task SendAllAsync()
    {
        if (_written > 0)
        {
            (byte[] full, int count, _buffer, _written) = (_buffer, _written, [], 0);
            _sending = SendAsync(_sending, full, count);
        }

        return _sending;
    }

    public override void CancelPendingFlush() => throw new NotSupportedException("pass a cancellation token to FlushAsync");

    public override void Complete(Exception? exception = null)
    {
        // The connection sends the rest and closes the socket when it is disposed.
    }

    private async Task SendAsync(Task earlier, byte[] bytes, int count)
    {
        Interlocked.Add(ref _unsent, bytes.Length);
        try
        {
            await earlier;
            await stream.WriteAsync(bytes.AsMemory(0, count));
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            _isLost = true;
            stream.Abort();
        }

        Interlocked.Add(ref _unsent, -bytes.Length);
        ArrayPool<byte>.Shared.Return(bytes);
    }
}
