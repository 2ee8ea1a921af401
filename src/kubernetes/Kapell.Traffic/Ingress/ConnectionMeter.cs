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
/// and the unread bodies of HTTP/2. Each charge is a high-water mark. Without room the connection is aborted.
/// </summary>
internal sealed class ConnectionMeter(ConnectionContext connection, TrafficBudget.Lease lease, bool isHttp2) : PipeReader, IDuplexPipe
{
    /// <summary>A byte of a head is held in a buffer, and as two bytes of a string.</summary>
    private const int HeadFactor = 3;

    private const int HeadBytesMax = IngressPort.HeaderBytesMax + IngressPort.LineBytesMax;
    private const int StreamBytes = 6 << 10, StreamsMax = 100, WindowBytes = 1 << 20; // the last two are Kestrel's defaults
    private const int PrefaceBytes = 24, FrameHeaderBytes = 9, DataFrame = 0, HeadersFrame = 1, EndHeaders = 4; // RFC 9113
    private readonly PipeReader _input = connection.Transport.Input;
    private readonly Lock _gate = new(); // guards the following fields
    private long _charged, _largestHead, _unfinishedHead, _data, _requests;
    private ReadOnlySequence<byte> _read; // used only by the reader, like the next two
    private long _consumedOfHead, _untilFrame = PrefaceBytes;

    public PipeReader Input => this;

    public PipeWriter Output { get; } = connection.Transport.Output;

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
        if (!isHttp2)
        {
            _consumedOfHead = 0;
            return;
        }

        lock (_gate)
        {
            _requests++;
            _largestHead = Math.Max(_largestHead, HeadBytesOf(request));
        }

        Charge(unfinishedHead: 0, data: 0);
    }

    public void EndRequest() => lease.Leave();

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public override async ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
    {
        ReadResult result = await _input.ReadAsync(cancellationToken);
        _read = result.Buffer;
        return result;
    }

    public override bool TryRead(out ReadResult result)
    {
        bool hasRead = _input.TryRead(out result);
        _read = hasRead ? result.Buffer : _read;
        return hasRead;
    }

    public override void AdvanceTo(SequencePosition consumed) => AdvanceTo(consumed, consumed);

    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined)
    {
        if (isHttp2 && !_read.IsEmpty)
        {
            CountFrames(_read.Slice(0, consumed));
        }
        else if (lease.IsIdle && !_read.IsEmpty)
        {
            Charge(_consumedOfHead + _read.Length, data: 0);
            _consumedOfHead += _read.Slice(0, consumed).Length;
        }

        _read = default;
        _input.AdvanceTo(consumed, examined);
    }

    public override void CancelPendingRead() => _input.CancelPendingRead();

    public override void Complete(Exception? exception = null) => _input.Complete(exception);

    /// <param name="consumed">Kestrel consumes only whole frames.</param>
    private void CountFrames(ReadOnlySequence<byte> consumed)
    {
        Span<byte> header = stackalloc byte[FrameHeaderBytes];
        (long data, bool hasUnfinishedHead) = (0, false);
        while (_untilFrame + FrameHeaderBytes <= consumed.Length)
        {
            consumed = consumed.Slice(_untilFrame);
            consumed.Slice(0, FrameHeaderBytes).CopyTo(header);
            int length = (header[0] << 16) | (header[1] << 8) | header[2];
            data += header[3] == DataFrame ? length : 0;
            hasUnfinishedHead |= header[3] == HeadersFrame && (header[4] & EndHeaders) == 0;
            _untilFrame = FrameHeaderBytes + length;
        }

        _untilFrame = Math.Max(0, _untilFrame - consumed.Length);
        Charge(hasUnfinishedHead ? HeadBytesMax : 0, data); // HPACK expands a few bytes into the largest head.
    }

    private void Charge(long unfinishedHead, long data)
    {
        long more;
        lock (_gate)
        {
            _unfinishedHead = Math.Clamp(unfinishedHead, _unfinishedHead, HeadBytesMax);
            _data = Math.Min(WindowBytes, _data + data);
            more = (HeadFactor * _unfinishedHead) + _data + (Math.Min(_requests, StreamsMax) * (StreamBytes + _largestHead)) - _charged;
            _charged += more;
        }

        if (more > 0 && !lease.TryGrow(more))
        {
            connection.Abort();
        }
    }
}
