using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Kapell.Transport.Traffic;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;
using Microsoft.Extensions.Primitives;

namespace Kapell.Traffic.Ingress;

/// <summary>
/// Charges a connection's lease for what Kestrel keeps of its input: unfinished heads, the headers of earlier requests, which it reuses,
/// and the streams of HTTP/2. Without room an idle connection is aborted, and a busy one is not read until there is some.
/// </summary>
/// <remarks>The budget may abort other connections under the lock of this meter. That is safe: an abort only queues work.</remarks>
/// <param name="http2">Null for HTTP/1.</param>
internal sealed class ConnectionMeter(ConnectionContext connection, TrafficBudget.Lease lease, Http2Usage? http2, TimeProvider time)
    : PipeReader, IDuplexPipe, IDisposable
{
    /// <summary>A byte of a head is held in a buffer, and as two bytes of a string.</summary>
    private const int HeadFactor = 3;

    /// <summary>One frame of a body is part of the connection's own memory, so a handler that reads always gets more.</summary>
    private const int FrameBytes = 16 << 10;

    /// <summary>The heads of a page's requests differ by less. Without room, such a difference goes uncharged.</summary>
    private const int HeadSlackBytes = 2 << 10;

    private const int HeadBytesMax = IngressPort.HeaderBytesMax + IngressPort.LineBytesMax;

    /// <summary>A response may wait for a WINDOW_UPDATE among the unread input, and so for ever. An abort ends such a deadlock.</summary>
    private static readonly TimeSpan AnswerWaitMax = TimeSpan.FromSeconds(30);

    private readonly PipeReader _input = connection.Transport.Input;
    private readonly PipeWriter _output = connection.Transport.Output;
    private readonly Lock _gate = new(); // guards http2 and the next two lines
    private long _charged, _longestHead, _buffered;
    private TrafficBudget.Lease? _bodies = http2 is null ? null : lease.Sibling(); // pays for the unread bodies of HTTP/2
    private volatile TaskCompletionSource? _hasRoom;
    private ReadOnlySequence<byte> _read; // used only by the reader, like the next two
    private long _unconsumed, _head;

    public PipeReader Input => this;

    public PipeWriter Output => field ??= http2 is null ? _output : new ScannedWriter(_output, this);

    /// <summary>Null for HTTP/1.</summary>
    public RequestTurns? Turns { get; } = http2 is null ? null : new RequestTurns(time);

    private bool IsClosed => connection.ConnectionClosed.IsCancellationRequested;

    /// <summary>Returns the memory of a request's line and headers, as strings.</summary>
    public static long HeadBytesOf(HttpRequest request)
    {
        const int OfHeader = 32;
        long length = 2 * ((request.Path.Value?.Length ?? 0) + (request.QueryString.Value?.Length ?? 0));
        foreach ((string name, StringValues values) in request.Headers)
        {
            for (int i = 0; i < values.Count; i++)
            {
                length += OfHeader + name.Length + (values[i]?.Length ?? 0);
            }
        }

        return sizeof(char) * length;
    }

    /// <summary>Keeps the connection from eviction until <see cref="EndRequest"/>, which must follow in any case.</summary>
    /// <returns>False if there is no room for the request's head. The caller must refuse it.</returns>
    public bool TryBeginRequest(HttpRequest request)
    {
        lease.Enter();
        if (http2 is null)
        {
            _head = 0;
            return true;
        }

        long bytes = HeadBytesOf(request), charged;
        lock (_gate)
        {
            charged = http2.LargestHead;
            http2.LargestHead = Math.Max(charged, bytes);
            if (bytes <= charged || TryChargeHeads())
            {
                return true;
            }

            http2.LargestHead = charged;
        }

        if (bytes <= charged + HeadSlackBytes)
        {
            return true;
        }

        // HPACK has already expanded the head, so waiting would not keep it out of memory. Kestrel keeps the path in any case.
        lease.NoteRefusal();
        request.Headers.Clear();
        if (HeadBytesOf(request) > charged + HeadSlackBytes)
        {
            connection.Abort();
        }

        return false;
    }

    /// <summary>Charges the unread bodies of HTTP/2 to an admitted request's site, if that has room for those so far.</summary>
    /// <returns>The action that takes the count of bytes that are read from this request's body; null for HTTP/1.</returns>
    public Action<int>? BeginBody(HttpContext context, TrafficBudget.Lease ofRequest)
    {
        if (http2 is null)
        {
            return null;
        }

        lock (_gate)
        {
            TrafficBudget.Lease? other = ofRequest.Sibling();
            if (_bodies is not null && (_buffered == 0 || other.TryGrow(_buffered)))
            {
                (_bodies, other) = (other, _bodies);
            }

            other.Dispose();
        }

        int stream = context.Features.GetRequiredFeature<IHttp2StreamIdFeature>().StreamId;
        return bytes =>
        {
            lock (_gate)
            {
                http2.NoteRead(stream, bytes);
            }

            if (TryChargeBodies())
            {
                _hasRoom?.TrySetResult();
            }
        };
    }

    public void EndRequest() => lease.Leave();

    public void Dispose()
    {
        lock (_gate)
        {
            _bodies?.Dispose();
            _bodies = null;
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public override async ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
    {
        // Kestrel takes a read in several steps, and the handlers need all of it to go on.
        if (_unconsumed == 0 && !TryChargeBodies())
        {
            await WaitForRoomAsync(TryChargeBodies);
        }

        ReadResult result = await _input.ReadAsync(cancellationToken);
        if (Count(result.Buffer) && !TryChargeHeads())
        {
            await WaitForRoomAsync(TryChargeHeads);
        }

        return result;
    }

    public override bool TryRead(out ReadResult result)
    {
        bool hasRead = _input.TryRead(out result);
        if (hasRead && Count(result.Buffer) && !TryChargeHeads())
        {
            Refuse();
        }

        return hasRead;
    }

    public override void AdvanceTo(SequencePosition consumed) => AdvanceTo(consumed, consumed);

    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined)
    {
        _unconsumed = _read.IsEmpty ? 0 : _read.Slice(consumed).Length;
        _read = default;
        _input.AdvanceTo(consumed, examined);
    }

    public override void CancelPendingRead() => _input.CancelPendingRead();

    public override void Complete(Exception? exception = null) => _input.Complete(exception);

    /// <summary>Counts the new bytes, before Kestrel acts on them.</summary>
    /// <returns>False if they belong to the body of an HTTP/1 request, which costs nothing here.</returns>
    private bool Count(ReadOnlySequence<byte> read)
    {
        _read = read;
        ReadOnlySequence<byte> fresh = read.Slice(Math.Min(_unconsumed, read.Length));
        if (http2 is null)
        {
            _head += lease.IsIdle ? fresh.Length : 0;
            return lease.IsIdle;
        }

        foreach (ReadOnlyMemory<byte> piece in fresh)
        {
            Scan(piece.Span, isReceived: true);
        }

        return true;
    }

    /// <summary>Keeps Kestrel from the connection's input until there is room, or no request is left that a refusal would cut.</summary>
    private async Task WaitForRoomAsync(Func<bool> tryCharge)
    {
        long began = time.GetTimestamp();
        while (true)
        {
            _hasRoom = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            if (tryCharge() || IsClosed)
            {
                return;
            }

            if (lease.IsIdle || (time.GetElapsedTime(began) > AnswerWaitMax && IsAnswering()))
            {
                Refuse();
                return;
            }

            await _hasRoom.Task.WaitAsync(TrafficBudget.PauseMax, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private bool IsAnswering()
    {
        lock (_gate)
        {
            return http2?.IsAnswering == true;
        }
    }

    private void Refuse()
    {
        lease.NoteRefusal();
        connection.Abort();
    }

    private void Scan(ReadOnlySpan<byte> bytes, bool isReceived)
    {
        lock (_gate)
        {
            http2?.Scan(bytes, isReceived);
        }
    }

    // Unread bodies are charged to the budget of requests. Downloads can use up that of buffers, and no control frame would then be read.
    private bool TryChargeBodies()
    {
        if (http2 is null)
        {
            return true;
        }

        lock (_gate)
        {
            return _bodies is null || TryResize(_bodies, ref _buffered, Math.Max(0, http2.UnreadBytes - FrameBytes));
        }
    }

    private bool TryChargeHeads()
    {
        lock (_gate)
        {
            _longestHead = Math.Clamp(http2?.HadSplitHead == true ? HeadBytesMax : _head, _longestHead, HeadBytesMax);
            return TryResize(lease, ref _charged, (HeadFactor * _longestHead) + (http2?.MeasureStreams() ?? 0));
        }
    }

    private static bool TryResize(TrafficBudget.Lease payer, ref long charged, long wanted)
    {
        if (wanted > charged && !payer.TryGrow(wanted - charged))
        {
            return false;
        }

        if (wanted < charged)
        {
            payer.Shrink(charged - wanted);
        }

        charged = wanted;
        return true;
    }

    /// <summary>Shows the meter the frames that Kestrel sends.</summary>
    private sealed class ScannedWriter(PipeWriter inner, ConnectionMeter meter) : PipeWriter
    {
        private Memory<byte> _room;

        public override Memory<byte> GetMemory(int sizeHint = 0) => _room = inner.GetMemory(sizeHint);

        public override Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

        public override void Advance(int bytes)
        {
            meter.Scan(_room.Span[..bytes], isReceived: false);
            _room = _room[bytes..];
            inner.Advance(bytes);
        }

        public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default)
        {
            _room = default;
            return inner.FlushAsync(cancellationToken);
        }

        public override void CancelPendingFlush() => inner.CancelPendingFlush();

        public override void Complete(Exception? exception = null) => inner.Complete(exception);
    }
}
