namespace Kapell.Etcd.Rpc.Http2;

/// <summary>Settings that the HTTP/2 connections of a port share.</summary>
internal sealed record Http2Options
{
    public int StreamsMax { get; init; } = 100_000;

    /// <summary>Called by the connection's reader for each new request. Returns the receiver of the request's body.</summary>
    public required Func<IHttp2Responder, Http2Stream, IHttp2Request> Begin { get; init; }

    /// <summary>The keepalive policy; null disables keepalive pings.</summary>
    public KeepAlivePolicy? KeepAlive { get; init; }

    /// <summary>The timer for delayed PING acknowledgements; null acknowledges every PING at once.</summary>
    public PingAckTimer? Pongs { get; init; }

    /// <summary>Cancelled on server shutdown; connections then close once their open streams finish.</summary>
    public CancellationToken Stopping { get; init; }
}
