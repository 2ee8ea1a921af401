using System.Net.Sockets;
using Kapell.Base;

namespace Kapell.Kubelet.Server;

/// <summary>A stream that shuts its connection down after a period without traffic in either direction.</summary>
internal sealed class IdleLimitedStream : FlowingStream
{
    private static readonly TimeSpan LookAgainMax = TimeSpan.FromDays(1); // a timer allows at most 49 days
    private readonly NetworkStream _inner;
    private readonly TimeSpan _idleMax;
    private readonly TimeProvider _time;
    private readonly ITimer? _timer;
    private long _usedAt;

    /// <param name="inner">The connection, owned by this stream.</param>
    /// <param name="idleMax">The idle timeout; 0 for none.</param>
    public IdleLimitedStream(NetworkStream inner, TimeSpan idleMax, TimeProvider time)
    {
        (_inner, _idleMax, _time, _usedAt) = (inner, idleMax, time, time.GetTimestamp());
        _timer = idleMax <= TimeSpan.Zero ? null
            : time.CreateTimer(static s => ((IdleLimitedStream)s!).Look(), this, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        WaitFor(idleMax);
    }

    public override bool CanRead => true;

    public override bool CanWrite => true;

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        int read = await _inner.ReadAsync(buffer, cancellationToken);
        Volatile.Write(ref _usedAt, _time.GetTimestamp());
        return read;
    }

    public override ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        Volatile.Write(ref _usedAt, _time.GetTimestamp());
        return _inner.WriteAsync(buffer, cancellationToken);
    }

    public override Task FlushAsync(CancellationToken cancellationToken) => _inner.FlushAsync(cancellationToken);

    public override void Flush() => _inner.Flush();

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            _timer?.Dispose();
            _inner.Dispose();
        }

        base.Dispose(disposing);
    }

    private void WaitFor(TimeSpan span) => _timer?.Change(span < LookAgainMax ? span : LookAgainMax, Timeout.InfiniteTimeSpan);

    private void Look()
    {
        TimeSpan left = _idleMax - _time.GetElapsedTime(Volatile.Read(ref _usedAt));
        if (left > TimeSpan.Zero)
        {
            WaitFor(left);
            return;
        }

        try
        {
            _inner.Socket.Shutdown(SocketShutdown.Both); // Pending reads now return EOF.
        }
        catch (Exception e) when (e is SocketException or ObjectDisposedException)
        {
            // The connection is already closed.
        }
    }
}
