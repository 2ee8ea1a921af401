namespace Kapell.Base;

/// <summary>A token bucket that starts full. The caller passes the time, as the distance from any fixed moment. Not thread-safe.</summary>
/// <remarks>.NET's TokenBucketRateLimiter reads the real clock, so no test or simulation could step it.</remarks>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class TokenBucket(double perSecond, double burst)
{
    private double _taken;
    private TimeSpan _refilledAt;

    /// <summary>Takes a token if there is one.</summary>
    public bool TryTake(TimeSpan now)
    {
        Refill(now);
        if (_taken + 1 > burst)
        {
            return false;
        }

        _taken++;
        return true;
    }

    /// <summary>Takes the next token, and returns how long the caller must wait until that token exists.</summary>
    public TimeSpan Reserve(TimeSpan now)
    {
        Refill(now);
        _taken++;
        return _taken <= burst ? TimeSpan.Zero : TimeSpan.FromSeconds((_taken - burst) / perSecond);
    }

    private void Refill(TimeSpan now)
    {
        double seconds = Math.Max(0, (now - _refilledAt).TotalSeconds); // a clock that is set back takes no tokens
        _taken = Math.Max(0, _taken - (seconds * perSecond));
        _refilledAt = now;
    }
}
