using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Kapell.Transport.Traffic;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Kapell.Traffic.Ingress;

/// <summary>
/// Charges a connection's lease for what Kestrel keeps of its input: unfinished heads, the headers of earlier requests, which it reuses,
/// and the streams of HTTP/2. Without room the connection is aborted.
/// </summary>
/// <param name="http2">Null for HTTP/1.</param>
internal sealed class ConnectionMeter(ConnectionContext connection, TrafficBudget.Lease lease, Http2Usage? http2) : PipeReader, IDuplexPipe
{
    /// <summary>A byte of a head is held in a buffer, and as two bytes of a string.</summary>
    private const int HeadFactor = 3;

    private const int HeadBytesMax = IngressPort.HeaderBytesMax + IngressPort.LineBytesMax;
    private readonly PipeReader _input = connection.Transport.Input;
    private readonly PipeWriter _output = connection.Transport.Output;
    private readonly Lock _gate = new(); // guards http2 and the next two fields
    private long _charged, _longestHead;
    private ReadOnlySequence<byte> _read; // used only by the reader, like the next two
    private long _unconsumed, _head;

    public PipeReader Input => this;

    public PipeWriter Output => field ??= http2 is null ? _output : new ScannedWriter(_output, this);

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

    /// <summary>Keeps the connection from eviction until <see cref="EndRequest"/>.</summary>
    public void BeginRequest(HttpRequest request)
    {
        lease.Enter();
        if (http2 is null)
        {
            _head = 0;
            return;
        }

        lock (_gate)
        {
            http2.NoteHead(HeadBytesOf(request));
        }

        Charge();
    }

    public void EndRequest() => lease.Leave();

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public override async ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
    {
        ReadResult result = await _input.ReadAsync(cancellationToken);
        Count(result.Buffer);
        return result;
    }

    public override bool TryRead(out ReadResult result)
    {
        bool hasRead = _input.TryRead(out result);
        if (hasRead)
        {
            Count(result.Buffer);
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
    private void Count(ReadOnlySequence<byte> read)
    {
        _read = read;
        ReadOnlySequence<byte> fresh = read.Slice(Math.Min(_unconsumed, read.Length));
        if (http2 is not null)
        {
            foreach (ReadOnlyMemory<byte> piece in fresh)
            {
                Scan(piece.Span, isReceived: true);
            }

            Charge();
        }
        else if (lease.IsIdle)
        {
            _head += fresh.Length;
            Charge();
        }
    }

    private void Scan(ReadOnlySpan<byte> bytes, bool isReceived)
    {
        lock (_gate)
        {
            http2?.Scan(bytes, isReceived);
        }
    }

    private void Charge()
    {
        long more;
        lock (_gate)
        {
            _longestHead = Math.Clamp(http2?.HadSplitHead == true ? HeadBytesMax : _head, _longestHead, HeadBytesMax);
            more = (HeadFactor * _longestHead) + (http2?.Bytes ?? 0) - _charged;
            if (more < 0)
            {
                lease.Shrink(-more);
                _charged += more;
            }
        }

        // Growing may abort other connections, so it happens outside of the lock. The next call returns what two have charged at once.
        if (more > 0 && !lease.TryGrow(more))
        {
            connection.Abort();
        }
        else if (more > 0)
        {
            lock (_gate)
            {
                _charged += more;
            }
        }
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
