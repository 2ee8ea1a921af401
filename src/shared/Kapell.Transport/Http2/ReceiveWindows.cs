namespace Kapell.Transport.Http2;

/// <summary>The flow control of one connection's request bodies (RFC 9113 §6.9). Safe for concurrent use.</summary>
internal sealed class ReceiveWindows(Http2Output output, Http2Options options)
{
    private readonly Lock _lock = new(); // guards the fields below; never held while the output's lock is taken
    private int _used; // received bytes that no WINDOW_UPDATE has given back
    private int _released; // those of them that no request holds

    /// <summary>Counts a DATA frame.</summary>
    /// <exception cref="Http2Exception">The client has sent more than the connection's window allows.</exception>
    public void Take(int bytes)
    {
        lock (_lock)
        {
            if ((_used += bytes) > options.ConnectionWindow)
            {
                throw new Http2Exception(Http2ErrorCode.FlowControlError, "more data than the connection's window allows");
            }
        }
    }

    /// <summary>Gives bytes back to the windows. Updates are sent in steps of one quarter of a stream's window.</summary>
    /// <param name="stream">Null if the bytes belong to a stream that is closed.</param>
    public void Release(Http2Stream? stream, int bytes)
    {
        int step = options.StreamWindow / 4, ofConnection = 0, ofStream = 0;
        lock (_lock)
        {
            if ((_released += bytes) >= step)
            {
                (ofConnection, _used, _released) = (_released, _used - _released, 0);
            }

            if (stream is { IsReceiveClosed: false } && (stream.Unacknowledged += bytes) >= step)
            {
                (ofStream, stream.Unacknowledged) = (stream.Unacknowledged, 0);
            }
        }

        if (ofConnection > 0)
        {
            output.WindowUpdate(0, ofConnection);
        }

        if (ofStream > 0)
        {
            output.WindowUpdate(stream!.Id, ofStream);
        }
    }
}
