using System.Buffers;
using System.IO.Pipelines;
using Microsoft.AspNetCore.Connections;

namespace Kapell.Transport.Http2;

/// <summary>The send side of a connection's transport. Allows one send at a time.</summary>
internal interface IHttp2Sink
{
    /// <summary>Sends the bytes and completes when their buffer may be reused. Returns false if the peer accepts no more.</summary>
    /// <exception cref="IOException">The connection is broken.</exception>
    /// <exception cref="ObjectDisposedException">The connection was closed.</exception>
    ValueTask<bool> SendAsync(ReadOnlyMemory<byte> bytes);
}

/// <summary>Consumes the bytes that arrive on a connection.</summary>
internal interface IByteConsumer
{
    /// <summary>
    /// Receives all unconsumed bytes and advances <paramref name="bytes"/> past those it consumes. The memory is valid only during the
    /// call. With <paramref name="isWake"/> there may be no new bytes.
    /// </summary>
    /// <returns>False to end the connection.</returns>
    bool Take(ref ReadOnlySequence<byte> bytes, bool isWake);
}

/// <summary>The bidirectional byte transport of an HTTP/2 connection.</summary>
internal interface IHttp2Transport : IHttp2Sink
{
    /// <summary>Passes received bytes to the taker, one call at a time, until it returns false or the peer closes.</summary>
    /// <exception cref="IOException">The connection broke.</exception>
    /// <exception cref="OperationCanceledException">The connection was aborted.</exception>
    /// <exception cref="Exception">Any exception that the taker threw.</exception>
    Task ReadAsync(IByteConsumer taker);

    /// <summary>Calls the taker even if no bytes have arrived.</summary>
    void Wake();
}

/// <summary>The transport of a connection that Kestrel accepted, usually one with TLS.</summary>
internal sealed class PipeTransport(ConnectionContext connection) : IHttp2Transport
{
    private readonly IDuplexPipe _pipe = connection.Transport;

    public async Task ReadAsync(IByteConsumer taker)
    {
        bool goesOn = true;
        while (goesOn)
        {
            ReadResult read = await _pipe.Input.ReadAsync(connection.ConnectionClosed);
            ReadOnlySequence<byte> buffer = read.Buffer;
            goesOn = taker.Take(ref buffer, read.IsCanceled) && !read.IsCompleted;
            _pipe.Input.AdvanceTo(buffer.Start, buffer.End);
        }
    }

    public void Wake() => _pipe.Input.CancelPendingRead();

    public async ValueTask<bool> SendAsync(ReadOnlyMemory<byte> bytes)
    {
        FlushResult result = await _pipe.Output.WriteAsync(bytes);
        return !result.IsCompleted && !result.IsCanceled;
    }
}
