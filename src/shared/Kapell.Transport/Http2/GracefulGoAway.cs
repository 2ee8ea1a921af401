using System.Buffers;

namespace Kapell.Transport.Http2;

/// <summary>
/// Graceful shutdown of a connection with two GOAWAY frames (RFC 9113 §6.8). The first, followed by a PING, asks for no new streams;
/// streams already in flight are still served. After the PING's acknowledgement, or one second, the second names the last stream. Once all
/// streams are answered the client closes, or the server does after another second. Owned by the connection's reader.
/// </summary>
internal sealed class GracefulGoAway(Http2Output output, TimeProvider time, Action wakeReader) : IAsyncDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(1);

    private ITimer? _timer;
    private volatile bool _isAsked;
    private volatile bool _isHeard;
    private volatile bool _isFinal;
    private volatile bool _isLate;
    private bool _isWaiting;

    private static ReadOnlySpan<byte> Ping => "farewell"u8;

    /// <summary>True once the second GOAWAY was sent and new streams are refused. Readable from any thread.</summary>
    public bool IsFinal => _isFinal;

    /// <summary>Starts the shutdown. Callable from any thread.</summary>
    public void Begin()
    {
        _isAsked = true;
        wakeReader();
    }

    /// <summary>Sends the next GOAWAY if it is due. Returns true if the streams must be notified of the shutdown.</summary>
    /// <param name="lastStream">The highest stream ID that the client has opened.</param>
    public bool Step(int lastStream)
    {
        if (!_isAsked || _isFinal || (_timer is not null && !_isHeard))
        {
            return false;
        }

        if (_timer is null)
        {
            output.GoAway(Http2ErrorCode.NoError, int.MaxValue);
            output.Frame(FrameType.Ping, 0, 0, Ping);
            _timer = time.CreateTimer(_ => PatienceEnds(), null, Patience, Timeout.InfiniteTimeSpan);
        }
        else
        {
            _isFinal = true;
            output.GoAway(Http2ErrorCode.NoError, lastStream);
        }

        return true;
    }

    /// <summary>Handles a PING acknowledgement; only that of the shutdown PING has an effect.</summary>
    public void Answered(ReadOnlySequence<byte> ping)
    {
        Span<byte> bytes = stackalloc byte[8];
        ping.CopyTo(bytes);
        _isHeard |= _timer is not null && bytes.SequenceEqual(Ping);
    }

    /// <summary>
    /// True once the client has had time to read the last response and close. Some clients discard unread responses if the server closes
    /// first.
    /// </summary>
    public bool HasWaited()
    {
        if (!_isWaiting)
        {
            _isWaiting = true;
            _isLate = false;
            _timer?.Change(Patience, Timeout.InfiniteTimeSpan);
        }

        return _isLate || _timer is null;
    }

    public ValueTask DisposeAsync() => _timer?.DisposeAsync() ?? ValueTask.CompletedTask;

    private void PatienceEnds()
    {
        _isLate = _isHeard;
        _isHeard = true;
        wakeReader();
    }
}
