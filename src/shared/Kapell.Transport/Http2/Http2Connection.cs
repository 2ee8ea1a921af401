using System.Buffers;
using System.Buffers.Binary;
using System.Collections.Concurrent;
using Microsoft.AspNetCore.Connections;

namespace Kapell.Transport.Http2;

/// <summary>
/// The server's side of one HTTP/2 connection (RFC 9113), written for small gRPC calls, because Kestrel with Grpc.AspNetCore costs twice
/// the CPU for them. A complete request is handled on the reader's thread up to its first wait, and its whole response goes out in one
/// piece. It takes any <c>:authority</c>, as Go's server does: clients such as etcdctl put URLs there, which Kestrel refuses.
/// </summary>
internal sealed class Http2Connection : IHttp2Responder, IByteConsumer
{
    // Budget for frames that do no work (resets, pings, settings), against floods such as Rapid Reset (CVE-2023-44487).
    private const int NuisanceMax = 20_000;
    private static readonly TimeSpan FloodWithin = TimeSpan.FromMinutes(1); // a client that pings now and then gets a new budget
    private static readonly TimeSpan LastWordsPatience = TimeSpan.FromSeconds(2);

    private readonly ConnectionContext _connection;
    private readonly IHttp2Transport _transport;
    private readonly Http2Options _options;
    private readonly Http2Output _output;
    private readonly GracefulGoAway _farewell;
    private readonly Http2KeepAlive? _keepAlive;
    private readonly StreamDeadlines _deadlines;
    private readonly ConcurrentDictionary<int, Http2Stream> _streams = new();
    private readonly HpackBlocks _hpack;
    private readonly ReceiveWindows _windows;
    private readonly TimeProvider _time;
    private ArrayBufferWriter<byte>? _headerBlock;
    private FrameHead _headersHead;
    private int _lastStream;
    private int _nuisance;
    private long _budgetSince;
    private bool _prefaceSeen;
    private bool _settingsSeen;
    private volatile bool _clientLeaves;

    public Http2Connection(ConnectionContext connection, Http2Options options, TimeProvider time, IHttp2Transport? transport = null)
    {
        (_connection, _options, _time, _budgetSince) = (connection, options, time, time.GetTimestamp());
        _transport = transport ?? connection as IHttp2Transport ?? new PipeTransport(connection);
        _output = new Http2Output(_transport, Finished, _ => connection.Abort(), options.Pongs)
        {
            QueuesData = !options.HasBackpressure,
        };
        _hpack = new HpackBlocks(new HpackDecoder(4096, options.HeaderBytesMax));
        _windows = new ReceiveWindows(_output, options);
        _farewell = new GracefulGoAway(_output, time, _transport.Wake);
        _deadlines = new StreamDeadlines(_streams, time);
        _keepAlive = options.KeepAlive is not { } policy ? null
            : new Http2KeepAlive(policy, () => _output.Frame(FrameType.Ping, 0, 0, Http2KeepAlive.Ping), time, () => connection.Abort());
    }

    public ConnectionContext Connection => _connection;

    public TimeProvider Time => _time;

    private bool TakesNothingNew => _clientLeaves || _farewell.IsFinal;

    public async Task RunAsync()
    {
        Http2ErrorCode code = Http2ErrorCode.NoError;
        using CancellationTokenRegistration stopping = _options.Stopping.Register(_farewell.Begin);
        try
        {
            SendSettings();
            await _transport.ReadAsync(this);
        }
        catch (Http2Exception e)
        {
            code = e.Code;
        }
        catch (HpackException)
        {
            code = Http2ErrorCode.CompressionError;
        }
        catch (Exception e) when (e is IOException or OperationCanceledException or InvalidOperationException)
        {
            // The client has disconnected.
        }
        finally
        {
            foreach ((_, Http2Stream stream) in _streams)
            {
                Over(stream);
            }

            await _deadlines.DisposeAsync();
            if (_keepAlive is not null)
            {
                await _keepAlive.DisposeAsync();
            }

            await _farewell.DisposeAsync();
            await SayGoodbyeAsync(code);
        }
    }

    public bool Respond(Http2Stream stream, ReadOnlySpan<byte> headers, ReadOnlyMemory<byte> data, ReadOnlyMemory<byte> trailers,
        MessageMemory owner, bool ends)
    {
        try
        {
            return _output.Send(stream, headers, data, trailers, owner, ends);
        }
        catch (Http2Exception)
        {
            _connection.Abort();
            return true;
        }
    }

    public Task RoomAsync(Http2Stream stream) => _output.RoomAsync(stream);

    public void Reset(Http2Stream stream, Http2ErrorCode code)
    {
        stream.IsReceiveClosed = true;
        _output.Close(stream);
        _output.Reset(stream.Id, code);
        Finished(stream);
    }

    /// <summary>Lets the client send more, after a request has read or dropped bytes. Thread-safe.</summary>
    public void Release(Http2Stream? stream, int bytes)
    {
        try
        {
            _windows.Release(stream, bytes);
        }
        catch (Http2Exception)
        {
            _connection.Abort();
        }
    }

    /// <summary>Resets a stream whose response cannot be completed. Thread-safe.</summary>
    public void Abort(Http2Stream stream)
    {
        try
        {
            Reset(stream, Http2ErrorCode.InternalError);
        }
        catch (Http2Exception)
        {
            _connection.Abort();
        }
    }

    /// <summary>Cancels the stream when the client's timeout expires.</summary>
    public void SetDeadline(Http2Stream stream, TimeSpan timeout) => _deadlines.Set(stream, timeout);

    public bool Take(ref ReadOnlySequence<byte> bytes, bool isWake)
    {
        if (!isWake)
        {
            _keepAlive?.Heard();
        }

        _prefaceSeen = _prefaceSeen || FrameReader.TryPreface(ref bytes);
        TakeFrames(ref bytes);
        if (_farewell.Step(_lastStream))
        {
            TellStreams();
        }

        return !TakesNothingNew || !_streams.IsEmpty || !_farewell.HasWaited();
    }

    private void SendSettings()
    {
        Span<byte> settings = stackalloc byte[Http2Settings.Bytes];
        Http2Settings.Write(settings, _options.StreamsMax, _options.StreamWindow, _options.HeaderBytesMax);
        _output.Frame(FrameType.Settings, 0, 0, settings);
        _output.WindowUpdate(0, _options.ConnectionWindow - Http2Output.WindowDefault);
    }

    // Requests that arrive in one read are handled and answered as one batch.
    private void TakeFrames(ref ReadOnlySequence<byte> buffer)
    {
        bool batch = WorkBatch.TryBegin();
        try
        {
            while (_prefaceSeen && FrameReader.TryFrame(ref buffer, out FrameHead head, out ReadOnlySequence<byte> payload))
            {
                Take(head, payload);
            }
        }
        finally
        {
            if (batch)
            {
                WorkBatch.End();
            }
        }
    }

    private void Take(FrameHead head, ReadOnlySequence<byte> payload)
    {
        if (_headerBlock is not null && (head.Type != FrameType.Continuation || head.Stream != _headersHead.Stream))
        {
            throw new Http2Exception(Http2ErrorCode.ProtocolError, "a header block was interrupted");
        }

        if (!_settingsSeen && head.Type != FrameType.Settings)
        {
            throw new Http2Exception(Http2ErrorCode.ProtocolError, "the first frame must be settings");
        }

        FrameReader.CheckShape(head);
        switch (head.Type)
        {
            case FrameType.Data: TakeData(head, payload); break;
            case FrameType.Headers: TakeHeaders(head, payload); break;
            case FrameType.Continuation: TakeContinuation(head, payload); break;
            case FrameType.ResetStream: TakeReset(head); break;
            case FrameType.Settings: TakeSettings(head, payload); break;
            case FrameType.Ping: TakePing(head, payload); break;
            case FrameType.WindowUpdate: TakeWindowUpdate(head, payload); break;
            case FrameType.GoAway: _clientLeaves = true; break;
            case FrameType.PushPromise: throw new Http2Exception(Http2ErrorCode.ProtocolError, "clients do not push");
            default: break; // PRIORITY and unknown frame types are ignored.
        }
    }

    private void TakeData(FrameHead head, ReadOnlySequence<byte> payload)
    {
        _windows.Take(head.Length);
        if (!_streams.TryGetValue(head.Stream, out Http2Stream? stream) || stream.IsReceiveClosed)
        {
            if (IsIdle(head.Stream))
            {
                throw new Http2Exception(Http2ErrorCode.ProtocolError, "data on a stream that is not open");
            }

            _windows.Release(null, head.Length); // late data for a closed stream
            if (stream is not null && _streams.TryRemove(head.Stream, out _))
            {
                Nuisance();
                Over(stream);
                _output.Reset(head.Stream, Http2ErrorCode.StreamClosed);
            }

            return;
        }

        payload = FrameReader.Unpad(head, payload);
        bool isOpen = payload.Length == 0 || stream.Request!.Data(payload);
        stream.IsReceiveClosed |= head.Has(FrameHead.EndStream);
        _windows.Release(isOpen ? stream : null, head.Length - (isOpen && _options.HasBackpressure ? (int)payload.Length : 0));
        if (isOpen && head.Has(FrameHead.EndStream))
        {
            stream.Request!.End();
        }
    }

    private void TakeHeaders(FrameHead head, ReadOnlySequence<byte> payload)
    {
        payload = FrameReader.Unpad(head, payload);
        if (head.Has(FrameHead.Prioritized))
        {
            payload = payload.Length >= 5 ? payload.Slice(5) : throw new Http2Exception(Http2ErrorCode.FrameSizeError, "headers too short");
        }

        _headersHead = head;
        if (head.Has(FrameHead.EndHeaders))
        {
            BlockComplete(payload.IsSingleSegment ? payload.FirstSpan : payload.ToArray());
            return;
        }

        _headerBlock = new ArrayBufferWriter<byte>();
        Append(payload);
    }

    private void TakeContinuation(FrameHead head, ReadOnlySequence<byte> payload)
    {
        if (_headerBlock is null)
        {
            throw new Http2Exception(Http2ErrorCode.ProtocolError, "a CONTINUATION frame without a header block");
        }

        Append(payload);
        if (head.Has(FrameHead.EndHeaders))
        {
            ArrayBufferWriter<byte> block = _headerBlock;
            _headerBlock = null;
            BlockComplete(block.WrittenSpan);
        }
    }

    private void Append(ReadOnlySequence<byte> payload)
    {
        if (_headerBlock!.WrittenCount + payload.Length > _options.HeaderBytesMax || (payload.Length == 0 && ++_nuisance > NuisanceMax))
        {
            throw new Http2Exception(Http2ErrorCode.EnhanceYourCalm, "the header block is too large or has too many empty frames");
        }

        foreach (ReadOnlyMemory<byte> segment in payload)
        {
            _headerBlock.Write(segment.Span);
        }
    }

    private void BlockComplete(ReadOnlySpan<byte> block)
    {
        List<HpackHeader> headers = _hpack.Decode(block);
        int id = _headersHead.Stream;
        bool ends = _headersHead.Has(FrameHead.EndStream);
        if (_streams.TryGetValue(id, out Http2Stream? open))
        {
            // gRPC requests have no trailers, but HTTP/2 allows them, and they end the request.
            if (!ends || open.IsReceiveClosed || headers.Exists(static field => field.Kind != FieldKind.Regular))
            {
                throw new Http2Exception(Http2ErrorCode.ProtocolError, "headers in the middle of a stream, or malformed trailers");
            }

            open.IsReceiveClosed = true;
            open.Request!.End();
            return;
        }

        if (id <= _lastStream && (id & 1) == 1)
        {
            // Ignore late headers for a closed stream.
            return;
        }

        if ((id & 1) == 0)
        {
            throw new Http2Exception(Http2ErrorCode.ProtocolError, "a stream with an even number");
        }

        _lastStream = id;
        if (!RequestFields.AreWellFormed(headers))
        {
            Nuisance();
            _output.Reset(id, Http2ErrorCode.ProtocolError);
            return;
        }

        if (TakesNothingNew || _streams.Count >= _options.StreamsMax)
        {
            _output.Reset(id, Http2ErrorCode.RefusedStream);
            return;
        }

        Http2Stream stream = new(id, _output.StreamWindow, headers) { IsReceiveClosed = ends };
        _streams[id] = stream;
        stream.Request = _options.Begin(this, stream);
        if (ends)
        {
            stream.Request.End();
        }
    }

    private void TakeReset(FrameHead head)
    {
        if (IsIdle(head.Stream))
        {
            throw new Http2Exception(Http2ErrorCode.ProtocolError, "RST_STREAM on an idle stream");
        }

        if (_streams.TryRemove(head.Stream, out Http2Stream? stream))
        {
            Nuisance();
            Over(stream);
        }
    }

    private void TakeSettings(FrameHead head, ReadOnlySequence<byte> payload)
    {
        _settingsSeen = true;
        if (head.Has(FrameHead.Ack))
        {
            return;
        }

        Nuisance();
        (int? window, int? frame) = Http2Settings.Read(payload.ToArray());
        _output.Configure(window, frame, _streams.Values);
        _output.Frame(FrameType.Settings, FrameHead.Ack, 0, default);
    }

    private void TakePing(FrameHead head, ReadOnlySequence<byte> payload)
    {
        if (head.Has(FrameHead.Ack))
        {
            _farewell.Answered(payload);
            return;
        }

        Nuisance();
        Span<byte> data = stackalloc byte[8];
        payload.CopyTo(data);
        _output.Pong(data);
    }

    private void TakeWindowUpdate(FrameHead head, ReadOnlySequence<byte> payload)
    {
        Span<byte> bytes = stackalloc byte[4];
        payload.CopyTo(bytes);
        int more = BinaryPrimitives.ReadInt32BigEndian(bytes) & int.MaxValue;
        if (more == 0)
        {
            throw new Http2Exception(Http2ErrorCode.ProtocolError, "WINDOW_UPDATE with an increment of zero");
        }

        if (head.Stream == 0)
        {
            _output.Allow(null, more);
        }
        else if (IsIdle(head.Stream))
        {
            throw new Http2Exception(Http2ErrorCode.ProtocolError, "WINDOW_UPDATE on an idle stream");
        }
        else if (_streams.TryGetValue(head.Stream, out Http2Stream? stream) && !_output.Allow(stream, more)
            && _streams.TryRemove(head.Stream, out _))
        {
            Nuisance();
            Over(stream);
        }
    }

    // Even numbers belong to the server, which opens no stream (RFC 9113 §5.1.1).
    private bool IsIdle(int stream) => stream > _lastStream || (stream & 1) == 0;

    // Charges one frame to the flood budget. Each completed request refunds one.
    private void Nuisance()
    {
        if (_time.GetElapsedTime(_budgetSince) > FloodWithin)
        {
            (_nuisance, _budgetSince) = (0, _time.GetTimestamp());
        }

        if (Interlocked.Increment(ref _nuisance) > NuisanceMax)
        {
            throw new Http2Exception(Http2ErrorCode.EnhanceYourCalm, "too many control frames without a request");
        }
    }

    private void Finished(Http2Stream stream)
    {
        if (!_streams.TryRemove(stream.Id, out _))
        {
            return;
        }

        if (!stream.IsReceiveClosed)
        {
            // The response is complete, so ask the client to stop sending the request (RFC 9113 §8.1).
            _output.Reset(stream.Id, Http2ErrorCode.NoError);
        }

        if (Volatile.Read(ref _nuisance) > 0)
        {
            Interlocked.Decrement(ref _nuisance);
        }

        if (TakesNothingNew && _streams.IsEmpty)
        {
            // Wake the reader from the thread pool, because this thread holds the output's lock.
            ThreadPool.UnsafeQueueUserWorkItem(static transport => transport.Wake(), _transport, preferLocal: false);
        }
    }

    private void Over(Http2Stream stream)
    {
        _output.Close(stream);
        stream.Cancel();
        stream.Request?.Abort();
    }

    private void TellStreams()
    {
        foreach ((_, Http2Stream stream) in _streams)
        {
            stream.Request?.ServerStops();
        }
    }

    private async Task SayGoodbyeAsync(Http2ErrorCode code)
    {
        if (code != Http2ErrorCode.NoError)
        {
            _output.GoAway(code, _lastStream);
        }

        try
        {
            await _output.FinishAsync(LastWordsPatience, _time);
        }
        catch (Exception e) when (e is IOException or InvalidOperationException or OperationCanceledException)
        {
            // The client has disconnected.
        }
    }
}
