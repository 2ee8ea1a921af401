using System.Buffers.Binary;
using Kapell.Base;

namespace Kapell.Transport.Http2;

/// <summary>
/// The send side of one connection: buffers the frames of all streams and applies flow control (RFC 9113 §5.2). Any thread may write; one
/// thread at a time flushes, and later frames go with the next flush.
/// </summary>
internal sealed class Http2Output : IThreadPoolWorkItem, IDeferred
{
    public const int WindowDefault = 65535;
    private const int FrameBytesDefault = 16384;
    private const int FrameBytesMax = 1 << 20;

    // A client that leaves this many bytes unread is disconnected. Streams that can wait are paused much earlier.
    private const int BufferedBytesMax = 64 << 20;
    private const int BufferedBytesFull = 256 << 10; // Buffering more adds latency, not throughput.

    // Bytes that one stream may send per round-robin turn, so that a small message does not wait long behind a large one.
    private const int TurnBytes = 64 << 10;

    private readonly IHttp2Sink _sink;
    private readonly Action<Http2Stream> _closed;
    private readonly Action<Exception?> _ended;
    private readonly Lock _lock = new(); // Guards the fields below, and the outgoing half of every stream.

    // Streams that wait for buffer space or for the connection window. Streams that wait for their own window are not queued.
    private readonly Queue<Http2Stream> _blocked = new();
    private readonly Queue<(Http2Stream Stream, TaskCompletionSource Room)> _roomWaiters = new();
    private readonly FrameBuffer _frames = new();
    private long _window = WindowDefault;
    private int _streamWindow = WindowDefault;
    private int _frameBytes = FrameBytesDefault;
    private TaskCompletionSource? _drained;
    private bool _isFlushing;
    private bool _isEnded;
    private int _outgoing; // Queued messages of all streams.
    private bool _sentData; // Whether a DATA frame was sent since the last PING.
    private readonly DelayedPingAcks? _pongs;

    /// <param name="closed">Called under the lock when a stream has sent its last frame.</param>
    /// <param name="ended">Called when the connection can no longer send.</param>
    /// <param name="pongs">The timer for delayed PING acknowledgements; null for no delay.</param>
    public Http2Output(IHttp2Sink sink, Action<Http2Stream> closed, Action<Exception?> ended, PingAckTimer? pongs = null) =>
        (_sink, _closed, _ended, _pongs) = (sink, closed, ended, pongs is null ? null : new DelayedPingAcks(this, pongs));

    /// <summary>The initial send window of new streams (the client's SETTINGS_INITIAL_WINDOW_SIZE).</summary>
    public int StreamWindow => Volatile.Read(ref _streamWindow);

    /// <summary>True if a stream whose data waits for a window still has room, up to the size of the connection's buffer.</summary>
    public bool QueuesData { get; init; } = true;

    public void Frame(FrameType type, byte flags, int stream, ReadOnlySpan<byte> payload)
    {
        lock (_lock)
        {
            Put(type, flags, stream, payload);
            Kick();
        }
    }

    /// <summary>Acknowledges a PING. The acknowledgement may be delayed if data was sent since the previous PING.</summary>
    public void Pong(ReadOnlySpan<byte> data)
    {
        lock (_lock)
        {
            bool waits = _sentData && _outgoing == 0 && _pongs?.TryAdd(data) == true;
            _sentData = false;
            if (!waits)
            {
                PutHeld();
                Put(FrameType.Ping, FrameHead.Ack, 0, data);
                Kick();
            }
        }
    }

    /// <summary>Sends the delayed PING acknowledgements when their timer fires.</summary>
    public void LetPongsGo()
    {
        lock (_lock)
        {
            _pongs!.IsListed = false;
            PutHeld();
            Start();
        }
    }

    public void Reset(int stream, Http2ErrorCode code)
    {
        Span<byte> payload = stackalloc byte[4];
        BinaryPrimitives.WriteUInt32BigEndian(payload, (uint)code);
        Frame(FrameType.ResetStream, 0, stream, payload);
    }

    /// <summary>Sends a GOAWAY frame.</summary>
    /// <param name="lastStream">The highest client stream that was or will be served.</param>
    public void GoAway(Http2ErrorCode code, int lastStream)
    {
        Span<byte> payload = stackalloc byte[8];
        BinaryPrimitives.WriteInt32BigEndian(payload, lastStream);
        BinaryPrimitives.WriteUInt32BigEndian(payload[4..], (uint)code);
        try
        {
            Frame(FrameType.GoAway, 0, 0, payload);
        }
        catch (Http2Exception)
        {
            // The client has stopped reading, so close without a GOAWAY.
            _ended(null);
        }
    }

    public void WindowUpdate(int stream, int bytes)
    {
        Span<byte> payload = stackalloc byte[4];
        BinaryPrimitives.WriteInt32BigEndian(payload, bytes);
        Frame(FrameType.WindowUpdate, 0, stream, payload);
    }

    /// <summary>
    /// Sends a stream's headers, data and trailers in this order; each may be empty. Trailers or <paramref name="ends"/> end the stream.
    /// The data must not change until it is sent and returned to its <paramref name="owner"/>.
    /// </summary>
    /// <returns>Whether the stream has room for more. If not, wait for <see cref="RoomAsync"/> before the next message.</returns>
    public bool Send(Http2Stream stream, ReadOnlySpan<byte> headers, ReadOnlyMemory<byte> data, ReadOnlyMemory<byte> trailers,
        MessageMemory owner, bool ends)
    {
        lock (_lock)
        {
            if (_isEnded || stream.IsSendClosed)
            {
                owner.GiveBack();
                return true;
            }

            for (FrameType type = FrameType.Headers; !headers.IsEmpty; type = FrameType.Continuation)
            {
                int piece = Math.Min(headers.Length, _frameBytes);
                Put(type, piece == headers.Length ? FrameHead.EndHeaders : (byte)0, stream.Id, headers[..piece]);
                headers = headers[piece..];
            }

            ends |= trailers.Length > 0;
            if (CanPutWhole(stream, data.Length))
            {
                PutWhole(stream, data.Span, trailers.Span, ends);
                owner.GiveBack();
            }
            else
            {
                stream.Outgoing.Enqueue(new Outgoing(data, trailers, owner, ends));
                _outgoing++;
                stream.OutgoingBytes += data.Length;
                Pump(stream);
                PumpBlocked();
            }

            Kick();
            return HasRoom(stream);
        }
    }

    /// <summary>
    /// Completes when the stream may send again, regardless of other streams' queues, or when the stream or connection closes.
    /// </summary>
    public Task RoomAsync(Http2Stream stream)
    {
        lock (_lock)
        {
            if (HasRoom(stream))
            {
                return Task.CompletedTask;
            }

            TaskCompletionSource room = new(TaskCreationOptions.RunContinuationsAsynchronously);
            _roomWaiters.Enqueue((stream, room));
            return room.Task;
        }
    }

    /// <summary>Closes the stream's send side and drops its queued data.</summary>
    public void Close(Http2Stream stream)
    {
        lock (_lock)
        {
            Drop(stream);
            Release();
        }
    }

    /// <summary>Applies a WINDOW_UPDATE to a stream, or to the connection if the stream is null.</summary>
    /// <returns>False if the stream's window overflowed: RST_STREAM is sent, and the caller must abort the request.</returns>
    public bool Allow(Http2Stream? stream, int bytes)
    {
        lock (_lock)
        {
            bool overflowed = false;
            if (stream is null)
            {
                _window += bytes;
                Demand(_window);
            }
            else
            {
                stream.SendWindow += bytes;
                overflowed = stream.SendWindow > int.MaxValue;
                if (overflowed)
                {
                    Drop(stream);
                    Put(FrameType.ResetStream, 0, stream.Id, [0, 0, 0, (byte)Http2ErrorCode.FlowControlError]);
                }

                Wake(stream);
            }

            PumpBlocked();
            Kick();
            return !overflowed;
        }
    }

    public void Configure(int? streamWindow, int? frameBytes, IEnumerable<Http2Stream> streams)
    {
        lock (_lock)
        {
            if (streamWindow is { } window)
            {
                int difference = window - _streamWindow;
                _streamWindow = window;
                foreach (Http2Stream stream in streams)
                {
                    stream.SendWindow += difference;
                    Demand(stream.SendWindow);
                    Wake(stream);
                }
            }

            if (frameBytes is { } bytes)
            {
                _frameBytes = Math.Min(bytes, FrameBytesMax);
            }

            PumpBlocked();
            Kick();
        }
    }

    /// <summary>Stops all sending and releases the waiting writers.</summary>
    public void End()
    {
        lock (_lock)
        {
            _isEnded = true;
            _drained?.TrySetResult();
            Release();
        }
    }

    /// <summary>Flushes the buffered frames, waiting at most <paramref name="patience"/>, then stops all sending.</summary>
    public async Task FinishAsync(TimeSpan patience, TimeProvider time)
    {
        TaskCompletionSource drained = new(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_lock)
        {
            if (_isEnded || (!_isFlushing && _frames.Waiting == 0))
            {
                drained.SetResult();
            }

            _drained = drained;
            PutHeld();
            Kick();
        }

        try
        {
            await drained.Task.WaitAsync(patience, time);
        }
        catch (TimeoutException)
        {
            // The client is not reading; close without flushing.
        }

        End();
    }

    void IThreadPoolWorkItem.Execute() => Flush();

    void IDeferred.Run() => Flush();

    /// <summary>
    /// Sends until the buffer is empty. <see cref="_isFlushing"/> allows one flush at a time; it continues asynchronously if the socket is
    /// full.
    /// </summary>
    private async void Flush()
    {
        try
        {
            while (Swap() is { } batch)
            {
                if (!await _sink.SendAsync(batch))
                {
                    End();
                    _ended(null);
                    return;
                }
            }
        }
        catch (Exception e)
        {
            End();
            _ended(e);
        }
    }

    private ReadOnlyMemory<byte>? Swap()
    {
        lock (_lock)
        {
            if (_frames.Waiting == 0 || _isEnded)
            {
                _isFlushing = false;
                _frames.Sent();
                _drained?.TrySetResult();
                Release();
                return null;
            }

            // Piggyback PING acknowledgements that have waited half their maximum delay.
            if (_pongs?.IsHalfDue == true)
            {
                PutHeld();
            }

            ReadOnlyMemory<byte> batch = _frames.Swap();
            Release();
            PumpBlocked();
            return batch;
        }
    }

    private void Kick()
    {
        if (_frames.Waiting > BufferedBytesMax)
        {
            throw new Http2Exception(Http2ErrorCode.EnhanceYourCalm, "the client leaves too much output unread");
        }

        Start();
    }

    private void Start()
    {
        if (!_isFlushing && !_isEnded && _frames.Waiting > 0)
        {
            _isFlushing = true;
            if (!WorkBatch.TakesFlush(this))
            {
                RunQueue.Post(this);
            }
        }
    }

    // Serves the blocked streams round-robin until the buffer or the connection window is full.
    private void PumpBlocked()
    {
        while (_window > 0 && _frames.Waiting <= BufferedBytesFull && _blocked.TryDequeue(out Http2Stream? stream))
        {
            stream.IsQueued = false;
            stream.IsBlocked = false;
            Pump(stream);
        }
    }

    // Requeues a stream that was blocked by its own flow-control window.
    private void Wake(Http2Stream stream)
    {
        if (stream is { IsBlocked: true, IsQueued: false, SendWindow: > 0 })
        {
            stream.IsQueued = true;
            _blocked.Enqueue(stream);
        }
    }

    // The fast path: the message fits into one frame and both windows, and nothing is queued ahead of it.
    private bool CanPutWhole(Http2Stream stream, int bytes) => !stream.IsBlocked && stream.OutgoingIsEmpty && bytes <= _frameBytes
        && bytes <= _window && bytes <= stream.SendWindow && _frames.Waiting <= BufferedBytesFull;

    private void PutWhole(Http2Stream stream, ReadOnlySpan<byte> data, ReadOnlySpan<byte> trailers, bool ends)
    {
        if (data.Length > 0 || (ends && trailers.IsEmpty))
        {
            Put(FrameType.Data, ends && trailers.IsEmpty ? FrameHead.EndStream : (byte)0, stream.Id, data);
            _window -= data.Length;
            stream.SendWindow -= data.Length;
        }

        if (trailers.Length > 0)
        {
            Put(FrameType.Headers, FrameHead.EndHeaders | FrameHead.EndStream, stream.Id, trailers);
        }

        if (ends)
        {
            stream.IsSendClosed = true;
            _closed(stream);
        }
    }

    // Sends as much of a stream as the windows and its turn allow.
    private void Pump(Http2Stream stream)
    {
        int turn = TurnBytes;
        while (!stream.IsBlocked && !stream.OutgoingIsEmpty && stream.Outgoing.TryPeek(out Outgoing? next))
        {
            while (next.Remaining.Length > 0)
            {
                int piece = (int)Math.Min(Math.Min(next.Remaining.Length, Math.Min(turn, _frameBytes)),
                    Math.Min(_window, stream.SendWindow));
                if (piece <= 0 || _frames.Waiting > BufferedBytesFull)
                {
                    stream.IsBlocked = true;
                    Wake(stream);
                    return;
                }

                bool last = next.Ends && next.Trailers.IsEmpty && piece == next.Remaining.Length;
                Put(FrameType.Data, last ? FrameHead.EndStream : (byte)0, stream.Id, next.Remaining.Span[..piece]);
                next.Remaining = next.Remaining[piece..];
                next.IsEnded = last;
                _window -= piece;
                stream.SendWindow -= piece;
                stream.OutgoingBytes -= piece;
                turn -= piece;
            }

            if (next.Ends)
            {
                if (next.Trailers.Length > 0)
                {
                    Put(FrameType.Headers, FrameHead.EndHeaders | FrameHead.EndStream, stream.Id, next.Trailers.Span);
                }
                else if (!next.IsEnded)
                {
                    Put(FrameType.Data, FrameHead.EndStream, stream.Id, default);
                }

                stream.IsSendClosed = true;
                _closed(stream);
            }

            stream.Outgoing.Dequeue();
            _outgoing--;
            next.Owner.GiveBack();
        }
    }

    private void Put(FrameType type, byte flags, int stream, ReadOnlySpan<byte> payload)
    {
        Check.That(payload.Length <= Math.Max(_frameBytes, FrameBytesDefault));
        _frames.Put(type, flags, stream, payload);
        _sentData |= type == FrameType.Data;
    }

    private void PutHeld()
    {
        while (_pongs is not null && _pongs.TryTake(out ReadOnlySpan<byte> data))
        {
            Put(FrameType.Ping, FrameHead.Ack, 0, data);
        }
    }

    private void Drop(Http2Stream stream)
    {
        stream.IsSendClosed = true;
        stream.OutgoingBytes = 0;
        while (!stream.OutgoingIsEmpty && stream.Outgoing.TryDequeue(out Outgoing? dropped))
        {
            _outgoing--;
            dropped.Owner.GiveBack();
        }
    }

    private bool HasRoom(Http2Stream stream) =>
        _isEnded || stream.IsSendClosed
            || (stream.OutgoingBytes + _frames.Waiting < BufferedBytesFull && (QueuesData || stream.OutgoingBytes == 0));

    private void Release()
    {
        for (int i = _roomWaiters.Count; i > 0; i--)
        {
            (Http2Stream stream, TaskCompletionSource room) = _roomWaiters.Dequeue();
            if (HasRoom(stream))
            {
                room.TrySetResult();
            }
            else
            {
                _roomWaiters.Enqueue((stream, room));
            }
        }
    }

    private static void Demand(long window)
    {
        if (window > int.MaxValue)
        {
            throw new Http2Exception(Http2ErrorCode.FlowControlError, "a window larger than 2^31-1");
        }
    }
}
