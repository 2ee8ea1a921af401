using System.Runtime.CompilerServices;

namespace Kapell.Transport.Traffic;

/// <summary>
/// Charges a lease for a copier's buffers while they hold bytes: from a read until the next one, and during a write. So an idle stream is
/// free, and one whose receiver stalls is not. Without room the call fails. Only the asynchronous methods work.
/// </summary>
internal sealed class MeteredStream(Stream inner, TrafficBudget.Lease lease) : Stream
{
    /// <summary>The copier's buffer, and what the socket's writer keeps unsent.</summary>
    private const int BufferBytes = 128 << 10;

    private int _heldByRead;

    public override bool CanRead => inner.CanRead;

    public override bool CanWrite => inner.CanWrite;

    public override bool CanSeek => false;

    public override long Length => throw new NotSupportedException();

    public override long Position { get => throw new NotSupportedException(); set => throw new NotSupportedException(); }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        if (_heldByRead > 0)
        {
            lease.Shrink(_heldByRead);
            _heldByRead = 0;
        }

        int count = await inner.ReadAsync(buffer, cancellationToken);
        _heldByRead = count > 0 ? Charge(count) : 0;
        return count;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    public override async ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        int held = Charge(buffer.Length);
        try
        {
            await inner.WriteAsync(buffer, cancellationToken);
        }
        finally
        {
            lease.Shrink(held);
        }
    }

    public override Task<int> ReadAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        ReadAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

    public override Task WriteAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        WriteAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

    public override Task FlushAsync(CancellationToken cancellationToken) => inner.FlushAsync(cancellationToken);

    public override void Flush() => throw new NotSupportedException();

    public override int Read(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            inner.Dispose();
        }

        base.Dispose(disposing);
    }

    // TLS and framing copy the bytes into pooled arrays of up to twice their size.
    private int Charge(int count)
    {
        int bytes = BufferBytes + (3 * count);
        if (!lease.TryGrow(bytes))
        {
            throw new IOException("this client or site holds too many buffers");
        }

        return bytes;
    }
}
