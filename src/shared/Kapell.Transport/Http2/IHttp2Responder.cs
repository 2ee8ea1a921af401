using Microsoft.AspNetCore.Connections;

namespace Kapell.Transport.Http2;

/// <summary>The interface through which a request handler responds on its HTTP/2 connection.</summary>
internal interface IHttp2Responder
{
    TimeProvider Time { get; }

    ConnectionContext Connection { get; }

    /// <inheritdoc cref="Http2Output.Send"/>
    bool Respond(
        Http2Stream stream, ReadOnlySpan<byte> headers, ReadOnlyMemory<byte> data, ReadOnlyMemory<byte> trailers, MessageMemory owner,
        bool ends = false);

    /// <inheritdoc cref="Http2Output.RoomAsync"/>
    Task RoomAsync(Http2Stream stream);

    void Reset(Http2Stream stream, Http2ErrorCode code);

    void SetDeadline(Http2Stream stream, TimeSpan timeout);
}
