using Kapell.Base;

namespace Kapell.Transport.Http2;

/// <summary>
/// The delayed PING acknowledgements of one connection, waiting to go out with other frames. Guarded by the output's lock.
/// </summary>
internal sealed class DelayedPingAcks(Http2Output output, PingAckTimer all)
{
    private const int PongBytes = 8;
    private const int Most = 4;
    private readonly byte[] _data = new byte[Most * PongBytes];
    private int _count;
    private int _taken;
    private long _since;

    /// <summary>True while the connection is registered with the timer that flushes the acknowledgements.</summary>
    public bool IsListed { get; set; }

    /// <summary>True if the oldest acknowledgement has waited half the maximum delay.</summary>
    public bool IsHalfDue => _count > 0 && all.Time.GetElapsedTime(_since) >= PingAckTimer.LongestWait / 2;

    /// <summary>Delays one acknowledgement; returns false if too many are delayed already.</summary>
    public bool TryAdd(ReadOnlySpan<byte> data)
    {
        Check.That(data.Length == PongBytes);
        if (_count == Most)
        {
            return false;
        }

        data.CopyTo(_data.AsSpan(_count * PongBytes));
        if (_count++ == 0)
        {
            _since = all.Time.GetTimestamp();
        }

        if (!IsListed)
        {
            IsListed = true;
            all.Add(output);
        }

        return true;
    }

    /// <summary>Takes the next PING payload, valid until another is added. Returns false and resets the buffer when none is left.</summary>
    public bool TryTake(out ReadOnlySpan<byte> data)
    {
        if (_taken == _count)
        {
            (_count, _taken) = (0, 0);
            data = default;
            return false;
        }

        data = _data.AsSpan(_taken++ * PongBytes, PongBytes);
        return true;
    }
}
