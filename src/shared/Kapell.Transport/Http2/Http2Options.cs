namespace Kapell.Transport.Http2;

/// <summary>Settings that the HTTP/2 connections of a port share.</summary>
internal sealed record Http2Options
{
    public int StreamsMax { get; init; } = 100_000;

    /// <summary>The size limit of a request's header block, as sent and as decoded. A larger one ends the connection.</summary>
    public int HeaderBytesMax { get; init; } = 64 << 10;

    /// <summary>The flow-control window for one request's body.</summary>
    public int StreamWindow { get; init; } = 4 << 20;

    /// <summary>The flow-control window for all request bodies of a connection.</summary>
    public int ConnectionWindow { get; init; } = 16 << 20;

    /// <summary>
    /// True if the windows bound the memory of a connection. A request then holds the bytes that it receives until it calls
    /// <see cref="Http2Connection.Release"/>, and a response has no room while any of its data waits.
    /// </summary>
    public bool HasBackpressure { get; init; }

    /// <summary>Called by the connection's reader for each new request. Returns the receiver of the request's body.</summary>
    public required Func<IHttp2Responder, Http2Stream, IHttp2Request> Begin { get; init; }

    /// <summary>The keepalive policy; null disables keepalive pings.</summary>
    public KeepAlivePolicy? KeepAlive { get; init; }

    /// <summary>The timer for delayed PING acknowledgements; null acknowledges every PING at once.</summary>
    public PingAckTimer? Pongs { get; init; }

    /// <summary>Cancelled on server shutdown; connections then close once their open streams finish.</summary>
    public CancellationToken Stopping { get; init; }
}
