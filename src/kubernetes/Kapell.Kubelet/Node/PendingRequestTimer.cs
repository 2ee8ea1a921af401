namespace Kapell.Kubelet.Node;

/// <summary>
/// Measures how long a repeated request has gone unanswered. Time without a pending request is not counted, so a suspended machine does not
/// look like an unresponsive runtime after it resumes.
/// </summary>
internal sealed class PendingRequestTimer(TimeProvider time)
{
    private readonly Lock _gate = new(); // guards _since
    private long? _since;

    public TimeSpan Open
    {
        get
        {
            lock (_gate)
            {
                return _since is { } since ? time.GetElapsedTime(since) : TimeSpan.Zero;
            }
        }
    }

    /// <summary>Starts the clock, unless an earlier request is still unanswered.</summary>
    public void Ask()
    {
        lock (_gate)
        {
            _since ??= time.GetTimestamp();
        }
    }

    public void Answered()
    {
        lock (_gate)
        {
            _since = null;
        }
    }
}
