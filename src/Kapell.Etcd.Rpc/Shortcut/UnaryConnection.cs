using System.Buffers;
using System.Buffers.Binary;
using Google.Protobuf;
using Grpc.Core;
using Kapell.Etcd.Rpc.Http2;

namespace Kapell.Etcd.Rpc.Shortcut;

/// <summary>
/// The client's side of an HTTP/2 connection (RFC 9113) for unary gRPC calls that fit into one frame. It queues nothing: a call that a
/// limit or window of the server does not allow now is handed back. Concurrent calls share writes.
/// </summary>
internal sealed class UnaryConnection(Stream stream, Uri server, TimeProvider time)
{
    private const int FrameBytesMax = 16384, DefaultWindow = 65535, HeaderBytesMax = 64 << 10, StreamMax = 1 << 30;
    private const byte EnablePush = 2, MaxConcurrentStreams = 3, InitialWindowSize = 4;

    /// <summary>A connection that was silent for so long gets no more calls, because a firewall may have dropped it.</summary>
    private static readonly TimeSpan SilenceMax = TimeSpan.FromSeconds(15);
    private readonly Lock _gate = new(); // guards all fields
    private readonly Dictionary<int, UnaryCall> _calls = [];
    private readonly Dictionary<string, byte[]> _headersByPath = [];
    private readonly HpackBlocks _hpack = new(new HpackDecoder(4096, HeaderBytesMax));
    private readonly ArrayBufferWriter<byte> _headerBlock = new();
    private ArrayBufferWriter<byte> _filling = new(), _writing = new();
    private long _window = DefaultWindow, _streamWindow = DefaultWindow, _callsMax = int.MaxValue;
    private long _heardAt = time.GetTimestamp();
    private int _lastStream = -1, _unacknowledged;
    private bool _hasSettings, _isRetired, _isWriting, _blockEndsStream;

    /// <returns>The answer's message; null if the server has certainly not processed the call.</returns>
    /// <exception cref="RpcException">The server's error, or a broken or cancelled call, which the server may have processed.</exception>
    public async ValueTask<byte[]?> CallAsync(string path, IMessage request, CancellationToken cancellation)
    {
        (UnaryCall call, int length) = (new UnaryCall(), UnaryCall.PrefixBytes + request.CalculateSize());
        int id = 0;
        bool isAlone;
        lock (_gate)
        {
            _isRetired |= _lastStream > StreamMax || time.GetElapsedTime(_heardAt) > SilenceMax;
            isAlone = _calls.Count == 0;
            if (_hasSettings && !_isRetired && !cancellation.IsCancellationRequested && _calls.Count < _callsMax
                && length <= Math.Min(FrameBytesMax, Math.Min(_window, _streamWindow)))
            {
                _calls[id = _lastStream += 2] = call;
                _window -= length;
                Write(FrameType.Headers, FrameHead.EndHeaders, id, HeadersOf(path));
                Span<byte> data = Reserve(FrameType.Data, FrameHead.EndStream, id, length);
                data[0] = 0; // not compressed
                BinaryPrimitives.WriteInt32BigEndian(data[1..], length - UnaryCall.PrefixBytes);
                request.WriteTo(data[UnaryCall.PrefixBytes..]);
            }
        }

        Flush(gathers: !isAlone);
        if (id == 0)
        {
            return null;
        }

        using CancellationTokenRegistration cancelled = cancellation.UnsafeRegister(_ => Cancel(id), null);
        return await call.Task;
    }

    /// <summary>Reads until the connection ends, and then fails the calls that are under way.</summary>
    public async Task RunAsync()
    {
        lock (_gate)
        {
            _filling.Write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"u8);
            Write(FrameType.Settings, 0, 0, [0, EnablePush, 0, 0, 0, 0, 0, InitialWindowSize, 0x7f, 0xff, 0xff, 0xff]);
            Write(FrameType.WindowUpdate, 0, int.MaxValue - DefaultWindow);
        }

        byte[] buffer = new byte[4 * FrameBytesMax];
        try
        {
            for (int filled = 0; ;)
            {
                Flush(gathers: true);
                filled += await stream.ReadAtLeastAsync(buffer.AsMemory(filled), 1);
                filled = TakeFrames(buffer.AsSpan(0, filled));
            }
        }
        catch (Exception e)
        {
            Break(e);
        }
    }

    private static int Number(ReadOnlySpan<byte> bytes) => (int)Math.Min(BinaryPrimitives.ReadUInt32BigEndian(bytes), int.MaxValue);

    /// <returns>The length of the incomplete last frame, which is moved to the front.</returns>
    private int TakeFrames(Span<byte> bytes)
    {
        Span<byte> rest = bytes;
        lock (_gate)
        {
            _heardAt = time.GetTimestamp();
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
                _calls.GetValueOrDefault(head.Stream)?.Take(payload);
                (head.Has(FrameHead.EndStream) ? Remove(head.Stream) : null)?.End([]);
                break;
            case FrameType.Headers or FrameType.Continuation:
                TakeHeaders(head, payload);
                break;
            case FrameType.ResetStream when Number(payload) == (int)Http2ErrorCode.RefusedStream:
                Remove(head.Stream)?.TrySetResult(null);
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
            case FrameType.GoAway:
                _isRetired = true;
                foreach (int id in _calls.Keys.ToArray())
                {
                    (id > Number(payload) ? Remove(id) : null)?.TrySetResult(null);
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

    private UnaryCall? Remove(int id) => _calls.Remove(id, out UnaryCall? call) ? call : null;

    private void Cancel(int id)
    {
        lock (_gate)
        {
            if (Remove(id) is { } call)
            {
                Write(FrameType.ResetStream, id, (int)Http2ErrorCode.Cancel);
                call.Fail(StatusCode.Cancelled, "the call was cancelled");
            }
        }

        Flush(gathers: true);
    }

    private void Break(Exception cause)
    {
        lock (_gate)
        {
            _isRetired = true;
            Array.ForEach([.. _calls.Keys], id => Remove(id)!.Fail(StatusCode.Unavailable, "the connection broke: " + cause.Message));
        }

        stream.Dispose();
    }

    private byte[] HeadersOf(string path)
    {
        if (!_headersByPath.TryGetValue(path, out byte[]? known))
        {
            ArrayBufferWriter<byte> block = new();
            foreach ((string name, string value) in ((string, string)[])[(":method", "POST"), (":scheme", server.Scheme), (":path", path),
                (":authority", server.Authority), ("content-type", "application/grpc"), ("te", "trailers")])
            {
                HpackWriter.Write(block, name, value);
            }

            _headersByPath[path] = known = block.WrittenSpan.ToArray();
        }

        return known;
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
    /// <param name="gathers">True lets the work that is queued on the thread pool add its calls first.</param>
    private void Flush(bool gathers)
    {
        bool isOver, starts;
        lock (_gate)
        {
            isOver = _isRetired && _calls.Count == 0;
            starts = !_isWriting && _filling.WrittenCount > 0;
            _isWriting |= starts;
        }

        if (isOver)
        {
            stream.Dispose();
        }
        else if (starts)
        {
            _ = WriteAsync(gathers);
        }
    }

    private async Task WriteAsync(bool gathers)
    {
        try
        {
            if (gathers)
            {
                await Task.Yield();
            }

            while (Swap())
            {
                await stream.WriteAsync(_writing.WrittenMemory);
            }
        }
        catch (Exception e)
        {
            Break(e);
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
