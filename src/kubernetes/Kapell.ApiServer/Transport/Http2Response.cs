using System.Buffers;
using System.IO.Pipelines;
using Kapell.Transport.Http2;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Kapell.ApiServer.Transport;

/// <summary>
/// The response on one HTTP/2 stream, for one writer. A flush waits while the client does not read. Up to one frame that completes a
/// Content-Length goes with the end of the stream, when the handler has returned, so a small response is one piece.
/// </summary>
internal sealed class Http2Response(Http2Connection connection, Http2Stream stream, TimeProvider time)
    : PipeWriter, IHttpResponseFeature, IHttpResponseBodyFeature
{
    private const int BufferBytesMin = 4096, HeldBytesMax = 16 << 10;
    private readonly HeaderDictionary _headers = new(8);
    private byte[] _buffer = []; // rented
    private int _written;
    private long _sent;
    private long? _length;
    private bool _hasSentHead, _isReleased;

    /// <summary>True for the response to HEAD, whose body is dropped.</summary>
    public bool HasNoBody { get; set; }

    public int StatusCode { get; set; } = StatusCodes.Status200OK;

    public string? ReasonPhrase { get; set; }

    public IHeaderDictionary Headers { get => _headers; set => throw new NotSupportedException("change the headers instead"); }

    public bool HasStarted => _headers.IsReadOnly;

    public Stream Stream => field ??= AsStream(leaveOpen: true);

    public PipeWriter Writer => this;

    public override bool CanGetUnflushedBytes => true;

    public override long UnflushedBytes => _written;

    Stream IHttpResponseFeature.Body { get => Stream; set => throw new NotSupportedException("replace the body's feature instead"); }

    public override void Advance(int bytes) => _written += bytes;

    public override Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

    public override Memory<byte> GetMemory(int sizeHint = 0)
    {
        ObjectDisposedException.ThrowIf(_isReleased, this);
        if (_buffer.Length - _written < Math.Max(1, sizeHint))
        {
            byte[] larger = ArrayPool<byte>.Shared.Rent(Math.Max(BufferBytesMin, _written + Math.Max(1, sizeHint)));
            _buffer.AsSpan(0, _written).CopyTo(larger);
            ReturnBuffer();
            _buffer = larger;
        }

        return _buffer.AsMemory(_written);
    }

    public override ValueTask<FlushResult> WriteAsync(ReadOnlyMemory<byte> source, CancellationToken cancellationToken = default)
    {
        source.CopyTo(GetMemory(source.Length));
        Advance(source.Length);
        return FlushAsync(cancellationToken);
    }

    public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default)
    {
        if (cancellationToken.IsCancellationRequested)
        {
            _written = HasStarted ? _written : 0; // so that an error can be sent instead
            cancellationToken.ThrowIfCancellationRequested();
        }

        Start();
        bool goesWithEnd = _sent + _written == _length && _written <= HeldBytesMax;
        if (goesWithEnd || Send(ends: false))
        {
            return new(new FlushResult(isCanceled: false, stream.IsOver));
        }

        return WaitForRoomAsync(cancellationToken);
    }

    public Task StartAsync(CancellationToken cancellationToken = default) => FlushAsync(cancellationToken).AsTask();

    /// <summary>Sends the interim response 100, for which a client waits before it sends its body.</summary>
    public void Continue()
    {
        if (!HasStarted)
        {
            connection.Respond(stream, ResponseHeaders.Continue, default, default, default, ends: false);
        }
    }

    /// <summary>Answers 500 without a body; false if the response has begun.</summary>
    public bool TryFail()
    {
        if (HasStarted)
        {
            return false;
        }

        _headers.Clear();
        (StatusCode, _written) = (StatusCodes.Status500InternalServerError, 0);
        End();
        return true;
    }

    /// <summary>Sends the rest, and ends the stream.</summary>
    /// <exception cref="InvalidOperationException">The body contradicts its Content-Length.</exception>
    public void End()
    {
        Start();
        if (!HasNoBody && _sent + _written < _length && !stream.IsOver)
        {
            throw new InvalidOperationException($"the response has {_sent + _written} of the {_length} bytes of its Content-Length");
        }

        Send(ends: true);
    }

    public void Release()
    {
        ReturnBuffer();
        (_written, _isReleased) = (0, true);
    }

    public override void Complete(Exception? exception = null)
    {
        // The stream ends when the handler returns.
    }

    public void DisableBuffering()
    {
        // Each flush sends.
    }

    public override void CancelPendingFlush() => throw new NotSupportedException("pass a cancellation token to FlushAsync");

    Task IHttpResponseBodyFeature.CompleteAsync() => StartAsync();

    Task IHttpResponseBodyFeature.SendFileAsync(string path, long offset, long? count, CancellationToken cancellationToken) =>
        SendFileFallback.SendFileAsync(Stream, path, offset, count, cancellationToken);

    void IHttpResponseFeature.OnStarting(Func<object, Task> callback, object state) => throw new NotSupportedException("no callbacks");

    void IHttpResponseFeature.OnCompleted(Func<object, Task> callback, object state) => throw new NotSupportedException("no callbacks");

    private void Start()
    {
        if (!HasStarted)
        {
            ResponseHeaders.Check(_headers);
            HasNoBody |= StatusCode is StatusCodes.Status204NoContent or StatusCodes.Status304NotModified;
            (_length, _headers.IsReadOnly) = (_headers.ContentLength, true);
        }

        if (_sent + _written > _length)
        {
            throw new InvalidOperationException($"the response has more than the {_length} bytes of its Content-Length");
        }
    }

    /// <returns>True if the stream has room for more.</returns>
    private bool Send(bool ends)
    {
        ReadOnlySpan<byte> head = _hasSentHead ? default : ResponseHeaders.Encode(StatusCode, _headers, time.GetUtcNow());
        (byte[] bytes, int count) = (_buffer, HasNoBody ? 0 : _written);
        (_sent, _buffer, _written, _hasSentHead) = (_sent + _written, [], 0, true);
        return connection.Respond(stream, head, bytes.AsMemory(0, count), default, new MessageMemory(bytes.Length > 0 ? bytes : null),
            ends);
    }

    private async ValueTask<FlushResult> WaitForRoomAsync(CancellationToken cancellation)
    {
        await connection.RoomAsync(stream).WaitAsync(cancellation);
        return new FlushResult(isCanceled: false, stream.IsOver);
    }

    private void ReturnBuffer()
    {
        if (_buffer.Length > 0)
        {
            ArrayPool<byte>.Shared.Return(_buffer);
        }

        _buffer = [];
    }
}
