using System.Buffers;
using System.Buffers.Binary;
using Google.Protobuf;
using Grpc.Core;
using Kapell.Transport;
using Kapell.Transport.Http2;

namespace Kapell.Etcd.Rpc.Shortcut;

/// <summary>
/// The client's side of an HTTP/2 connection (RFC 9113) for gRPC calls whose requests fit into one frame. It queues nothing: a call that a
/// limit or window of the server does not allow now is handed back. Concurrent calls share writes.
/// </summary>
internal sealed class ShortcutConnection(Stream stream, Uri server, TimeProvider time) : IThreadPoolWorkItem
{
    private const int FrameBytesMax = 16384, DefaultWindow = 65535, HeaderBytesMax = 64 << 10, StreamMax = 1 << 30;
    private const int ReceiveWindow = 4 << 20; // for each call
    private const int WindowKept = 1024; // of the server's window, for the requests of streaming calls, which cannot be handed back
    private const byte EnablePush = 2, MaxConcurrentStreams = 3, InitialWindowSize = 4;

    /// <summary>A connection that was silent for so long gets no calls, because a firewall may have dropped it.</summary>
    private static readonly TimeSpan SilenceMax = TimeSpan.FromSeconds(15);

    // Kubernetes: apiserver/pkg/storage/storagebackend/factory/etcd3.go keepaliveTime, keepaliveTimeout
    private static readonly KeepAlivePolicy Pings = new(TimeSpan.FromSeconds(30), TimeSpan.FromSeconds(10));
    private readonly Lock _gate = new(); // guards all fields, and the calls
    private readonly Dictionary<int, ShortcutCall> _calls = [];
    private readonly Dictionary<string, byte[]> _headersByPath = [];
    private readonly HpackBlocks _hpack = new(new HpackDecoder(4096, HeaderBytesMax));
    private readonly ArrayBufferWriter<byte> _headerBlock = new();
    private ArrayBufferWriter<byte> _filling = new(), _writing = new();
    private Http2KeepAlive? _keepAlive;
    private long _window = DefaultWindow, _streamWindow = DefaultWindow, _callsMax = int.MaxValue;
    private long _heardAt = time.GetTimestamp();
    private int _lastStream = -1, _unacknowledged, _streamingCalls;
    private bool _hasSettings, _isWriting, _blockEndsStream;

    /// <summary>True once the connection takes no more calls.</summary>
    public bool IsRetired { get; private set; }

    /// <returns>The answer's message; null if the server has certainly not processed the call.</returns>
    /// <exception cref="RpcException">The server's error, or a broken or cancelled call, which the server may have processed.</exception>
    public async ValueTask<byte[]?> CallAsync(string path, IMessage request, CancellationToken cancellation)
    {
        (UnaryCall call, int length) = (new UnaryCall(), ShortcutCall.PrefixBytes + request.CalculateSize());
        bool isAlone;
        lock (_gate)
        {
            isAlone = _calls.Count == _streamingCalls;
            if (TakesCall() && !cancellation.IsCancellationRequested && Fits(call, length, WindowKept))
            {
                Begin(call, _headersByPath.GetValueOrDefault(path) ?? (_headersByPath[path] = HeadersOf(path, [])));
                Write(call, request, length, FrameHead.EndStream);
            }
        }

        Flush(gathers: !isAlone || RunQueue.IsDraining);
        if (call.Id == 0)
        {
            return null;
        }

        using CancellationTokenRegistration cancelled = cancellation.UnsafeRegister(_ => Cancel(call), null);
        return await call.Answer.WaitAsync();
    }

    /// <summary>Begins a streaming call. While one is open, pings tell whether the server is alive.</summary>
    /// <param name="headers">Text values only.</param>
    /// <returns>False if the connection does not take the call.</returns>
    public bool TryOpen(StreamingCall call, string path, Metadata headers)
    {
        lock (_gate)
        {
            if (TakesCall())
            {
                Begin(call, HeadersOf(path, headers));
                _streamingCalls++;
                _keepAlive ??= new Http2KeepAlive(Pings, Ping, time, () => Break("the server does not answer a ping"));
            }
        }

        Flush(gathers: true);
        return call.Id != 0;
    }

    /// <summary>Sends a request of a streaming call. If the server has no room for it, the call fails, as its reader will see.</summary>
    public void Send(StreamingCall call, IMessage request)
    {
        int length = ShortcutCall.PrefixBytes + request.CalculateSize();
        lock (_gate)
        {
            if (!Fits(call, length, 0))
            {
                Reset(call, StatusCode.Unavailable, "the server does not read the call's requests");
            }
            else if (_calls.ContainsKey(call.Id))
            {
                Write(call, request, length, 0);
            }
        }

        Flush(gathers: true);
    }

    /// <inheritdoc cref="StreamingCall.NextAsync"/>
    /// <exception cref="RpcException">The server's error, or a broken or cancelled call.</exception>
    public ValueTask<byte[]?> ReadAsync(StreamingCall call)
    {
        ValueTask<byte[]?> next;
        lock (_gate)
        {
#pragma warning disable CA2012 // The caller awaits it once.
            next = call.NextAsync();
#pragma warning restore CA2012
            Acknowledge(call);
        }

        Flush(gathers: true);
        return next;
    }

    public void Cancel(ShortcutCall call)
    {
        lock (_gate)
        {
            Reset(call, StatusCode.Cancelled, "the call was cancelled");
        }

        Flush(gathers: true);
    }

    /// <summary>Reads until the connection ends, and then fails the calls that are under way.</summary>
    /// <param name="ready">Called once, when the connection begins to take calls.</param>
    public async Task RunAsync(Action? ready = null)
    {
        lock (_gate)
        {
            _filling.Write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"u8);
            Write(FrameType.Settings, 0, 0, [0, EnablePush, 0, 0, 0, 0, 0, InitialWindowSize, 0, ReceiveWindow >> 16, 0, 0]);
            Write(FrameType.WindowUpdate, 0, int.MaxValue - DefaultWindow);
        }

        byte[] buffer = new byte[4 * FrameBytesMax];
        try
        {
            for (int filled = 0; ;)
            {
                Flush(gathers: true);
                int count = await stream.ReadAsync(buffer.AsMemory(filled));
                filled = TakeFrames(buffer.AsSpan(0, count > 0 ? filled + count : throw new IOException("the server has closed it")));
                if (_hasSettings)
                {
                    ready?.Invoke();
                    ready = null;
                }
            }
        }
        catch (Exception e)
        {
            Break(e.Message);
        }

        await (_keepAlive?.DisposeAsync() ?? default);
    }

    void IThreadPoolWorkItem.Execute() => _ = WriteAsync();

    private static int Number(ReadOnlySpan<byte> bytes) => (int)Math.Min(BinaryPrimitives.ReadUInt32BigEndian(bytes), int.MaxValue);

    private bool TakesCall()
    {
        // A streaming call keeps a silent connection: the next ping decides about it.
        bool isSilent = time.GetElapsedTime(_heardAt) > SilenceMax;
        if (_lastStream > StreamMax || (isSilent && _streamingCalls == 0))
        {
            Retire();
        }

        return _hasSettings && !IsRetired && !isSilent && _calls.Count < _callsMax;
    }

    /// <summary>Ends the streaming calls, which would keep the connection for ever. It closes after the other calls.</summary>
    private void Retire()
    {
        IsRetired = true;
        foreach (StreamingCall call in _calls.Values.OfType<StreamingCall>().ToArray())
        {
            Reset(call, StatusCode.Unavailable, "the connection is being closed");
        }
    }

    /// <param name="kept">The bytes of the connection's window that must remain.</param>
    private bool Fits(ShortcutCall call, int length, int kept) =>
        length <= Math.Min(FrameBytesMax, Math.Min(_window - kept, _streamWindow - call.Sent));

    private void Begin(ShortcutCall call, byte[] headers)
    {
        _calls[call.Id = _lastStream += 2] = call;
        Write(FrameType.Headers, FrameHead.EndHeaders, call.Id, headers);
    }

    private void Acknowledge(ShortcutCall call)
    {
        if (call.Unacknowledged >= ReceiveWindow / 4 && !call.IsBehind && _calls.ContainsKey(call.Id))
        {
            Write(FrameType.WindowUpdate, call.Id, call.Unacknowledged);
            call.Unacknowledged = 0;
        }
    }

    private void Ping()
    {
        lock (_gate)
        {
            IsRetired |= _streamingCalls == 0; // etcd punishes pings on a connection without a stream
            if (!IsRetired)
            {
                Write(FrameType.Ping, 0, 0, Http2KeepAlive.Ping);
            }
        }

        Flush(gathers: false);
    }

    /// <returns>The length of the incomplete last frame, which is moved to the front.</returns>
    private int TakeFrames(Span<byte> bytes)
    {
        Span<byte> rest = bytes;
        lock (_gate)
        {
            _heardAt = time.GetTimestamp();
            _keepAlive?.Heard();
            while (rest.Length >= FrameHead.Bytes && FrameHead.Read(rest) is var head)
            {
                if (head.Length > FrameBytesMax || _headerBlock.WrittenCount > HeaderBytesMax)
                {
                    throw new IOException("the server sent too large a frame or header block");
                }

                if (rest.Length < FrameHead.Bytes + head.Length)
                {
                    break;
                }

                Take(head, rest.Slice(FrameHead.Bytes, head.Length));
                rest = rest[(FrameHead.Bytes + head.Length)..];
            }

            if (_unacknowledged > int.MaxValue / 2)
            {
                Write(FrameType.WindowUpdate, 0, _unacknowledged);
                _unacknowledged = 0;
            }
        }

        rest.CopyTo(bytes);
        return rest.Length;
    }

    private void Take(FrameHead head, ReadOnlySpan<byte> payload)
    {
        payload = head.Type is FrameType.Data or FrameType.Headers && head.Has(FrameHead.Padded) ? payload[1..^payload[0]] : payload;
        switch (head.Type)
        {
            case FrameType.Data:
                _unacknowledged += head.Length;
                if (_calls.TryGetValue(head.Stream, out ShortcutCall? call))
                {
                    call.Take(payload);
                    call.Unacknowledged += head.Length;
                    Acknowledge(call);
                }

                (head.Has(FrameHead.EndStream) ? Remove(head.Stream) : null)?.End([]);
                break;
            case FrameType.Headers or FrameType.Continuation:
                TakeHeaders(head, payload);
                break;
            case FrameType.ResetStream when Number(payload) == (int)Http2ErrorCode.RefusedStream:
                Remove(head.Stream)?.HandBack();
                break;
            case FrameType.ResetStream:
                Remove(head.Stream)?.Fail(StatusCode.Unavailable, $"the server reset the stream with error {Number(payload)}");
                break;
            case FrameType.Settings when !head.Has(FrameHead.Ack):
                for (_hasSettings = true; !payload.IsEmpty; payload = payload[6..])
                {
                    _callsMax = payload is [0, MaxConcurrentStreams, ..] ? Number(payload[2..]) : _callsMax;
                    _streamWindow = payload is [0, InitialWindowSize, ..] ? Number(payload[2..]) : _streamWindow;
                }

                Write(FrameType.Settings, FrameHead.Ack, 0, []);
                break;
            case FrameType.Ping when !head.Has(FrameHead.Ack):
                Write(FrameType.Ping, FrameHead.Ack, 0, payload);
                break;
            case FrameType.WindowUpdate when head.Stream == 0:
                _window += Number(payload);
                break;
            case FrameType.WindowUpdate:
                _calls.GetValueOrDefault(head.Stream)?.Sent -= Number(payload);
                break;
            case FrameType.GoAway:
                Retire();
                foreach (int id in _calls.Keys.ToArray())
                {
                    (id > Number(payload) ? Remove(id) : null)?.HandBack();
                }

                break;
        }
    }

    private void TakeHeaders(FrameHead head, ReadOnlySpan<byte> payload)
    {
        if (head.Type == FrameType.Headers)
        {
            _blockEndsStream = head.Has(FrameHead.EndStream);
            payload = head.Has(FrameHead.Prioritized) ? payload[5..] : payload;
        }

        _headerBlock.Write(payload);
        if (head.Has(FrameHead.EndHeaders))
        {
            List<HpackHeader> fields = _hpack.Decode(_headerBlock.WrittenSpan); // also for a cancelled call: it may change the table
            _headerBlock.ResetWrittenCount();
            (_blockEndsStream ? Remove(head.Stream) : null)?.End(fields);
        }
    }

    private ShortcutCall? Remove(int id)
    {
        _calls.Remove(id, out ShortcutCall? call);
        _streamingCalls -= call is StreamingCall ? 1 : 0;
        return call;
    }

    private void Reset(ShortcutCall call, StatusCode code, string why)
    {
        if (Remove(call.Id) is not null)
        {
            Write(FrameType.ResetStream, call.Id, (int)Http2ErrorCode.Cancel);
            call.Fail(code, why);
        }
    }

    private void Break(string why)
    {
        lock (_gate)
        {
            IsRetired = true;
            Array.ForEach([.. _calls.Keys], id => Remove(id)!.Fail(StatusCode.Unavailable, "the connection broke: " + why));
        }

        stream.Dispose();
    }

    private byte[] HeadersOf(string path, Metadata more)
    {
        ArrayBufferWriter<byte> block = new();
        foreach ((string name, string value) in ((string, string)[])[(":method", "POST"), (":scheme", server.Scheme), (":path", path),
            (":authority", server.Authority), ("content-type", "application/grpc"), ("te", "trailers"),
            .. more.Select(static h => (h.Key, h.Value))])
        {
            HpackWriter.Write(block, name, value);
        }

        return block.WrittenSpan.ToArray();
    }

    private void Write(ShortcutCall call, IMessage request, int length, byte flags)
    {
        (_window, call.Sent) = (_window - length, call.Sent + length);
        Span<byte> data = Reserve(FrameType.Data, flags, call.Id, length);
        data[0] = 0; // not compressed
        BinaryPrimitives.WriteInt32BigEndian(data[1..], length - ShortcutCall.PrefixBytes);
        request.WriteTo(data[ShortcutCall.PrefixBytes..]);
    }

    private Span<byte> Reserve(FrameType type, byte flags, int id, int length)
    {
        Span<byte> frame = _filling.GetSpan(FrameHead.Bytes + length);
        new FrameHead(length, type, flags, id).Write(frame);
        _filling.Advance(FrameHead.Bytes + length);
        return frame.Slice(FrameHead.Bytes, length);
    }

    private void Write(FrameType type, byte flags, int id, ReadOnlySpan<byte> payload) =>
        payload.CopyTo(Reserve(type, flags, id, payload.Length));

    private void Write(FrameType type, int id, int number) => BinaryPrimitives.WriteInt32BigEndian(Reserve(type, 0, id, 4), number);

    /// <summary>Starts writing the frames, or closes a retired connection after its last call.</summary>
    /// <param name="gathers">True lets the work that is queued already add its calls first.</param>
    private void Flush(bool gathers)
    {
        bool isOver, starts;
        lock (_gate)
        {
            isOver = IsRetired && _calls.Count == 0;
            starts = !_isWriting && _filling.WrittenCount > 0;
            _isWriting |= starts;
        }

        if (isOver)
        {
            stream.Dispose();
        }
        else if (starts && gathers)
        {
            RunQueue.Post(this);
        }
        else if (starts)
        {
            _ = WriteAsync();
        }
    }

    private async Task WriteAsync()
    {
        try
        {
            while (Swap())
            {
                await stream.WriteAsync(_writing.WrittenMemory);
            }
        }
        catch (Exception e)
        {
            Break(e.Message);
        }
    }

    private bool Swap()
    {
        lock (_gate)
        {
            (_filling, _writing) = (_writing, _filling);
            _filling.ResetWrittenCount();
            return _isWriting = _writing.WrittenCount > 0;
        }
    }
}
