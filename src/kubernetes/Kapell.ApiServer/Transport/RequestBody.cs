using System.Buffers;
using Kapell.Base;
using Kapell.Transport;
using Kapell.Transport.Http2;

namespace Kapell.ApiServer.Transport;

/// <summary>
/// The body of an HTTP/2 request, for one reader. It holds what has arrived until that is read, so the stream's window bounds its
/// memory. A body that is cut off, or that contradicts its Content-Length, fails instead of ending.
/// </summary>
internal sealed class RequestBody(Http2Connection connection, Http2Stream stream) : FlowingStream
{
    private readonly Lock _lock = new(); // guards the fields below
    private byte[] _bytes = [];
    private int _start, _end;
    private long _received;
    private long? _length;
    private bool _hasEnded;
    private string? _fault;
    private Action? _askFor;
    private Completion<bool>? _reader;

    public override bool CanRead => true;

    /// <summary>Call it before the first read.</summary>
    /// <param name="askFor">Asks the client for the body at the first read; null if the client does not wait for that.</param>
    public void Expect(long? length, Action? askFor) => (_length, _askFor) = (length, askFor);

    /// <returns>False if the body was dropped, so that the piece is discarded.</returns>
    public bool TryAdd(ReadOnlySequence<byte> piece)
    {
        int count = (int)piece.Length;
        lock (_lock)
        {
            if (_fault is not null)
            {
                return false;
            }

            if (_end - _start + count > Http2Server.StreamWindowMax)
            {
                throw new Http2Exception(Http2ErrorCode.FlowControlError, "more data than the stream's window allows");
            }

            if (_bytes.Length - _end < count)
            {
                byte[] larger = ArrayPool<byte>.Shared.Rent(_end - _start + Math.Max(count, _end - _start));
                _bytes.AsSpan(_start.._end).CopyTo(larger);
                Replace(larger, _end - _start);
            }

            piece.CopyTo(_bytes.AsSpan(_end));
            (_end, _received) = (_end + count, _received + count);
            Wake();
            return true;
        }
    }

    public void End()
    {
        lock (_lock)
        {
            _hasEnded = true;
            Wake();
        }
    }

    /// <summary>Discards the unread bytes. Reads fail from now on.</summary>
    public void Drop(string why)
    {
        int unread;
        lock (_lock)
        {
            (unread, _fault) = (_end - _start, _fault ?? why);
            Replace([], 0);
            Wake();
        }

        connection.Release(null, unread);
    }

    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        Interlocked.Exchange(ref _askFor, null)?.Invoke();
        int count;
        while (TryRead(buffer.Span, out count) is { } arrival)
        {
            using CancellationTokenRegistration cancelled = arrival.CancelBy(cancellationToken);
            await arrival.WaitAsync();
        }

        connection.Release(stream, count);
        return count;
    }

    public override Task<int> ReadAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        ReadAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

    /// <returns>What to wait for before the next attempt; null if the read is done.</returns>
    private Completion<bool>? TryRead(Span<byte> into, out int count)
    {
        lock (_lock)
        {
            if (_fault is not null || _received > _length || (_hasEnded && _received < _length))
            {
                throw new IOException(_fault ?? $"the body does not have the {_length} bytes of its Content-Length");
            }

            count = Math.Min(into.Length, _end - _start);
            if (_start == _end)
            {
                return _hasEnded ? null : _reader = new();
            }

            _bytes.AsSpan(_start, count).CopyTo(into);
            if ((_start += count) == _end)
            {
                Replace([], 0);
            }

            return null;
        }
    }

    private void Replace(byte[] bytes, int count)
    {
        if (_bytes.Length > 0)
        {
            ArrayPool<byte>.Shared.Return(_bytes);
        }

        (_bytes, _start, _end) = (bytes, 0, count);
    }

    private void Wake()
    {
        _reader?.Set(true);
        _reader = null;
    }
}
