namespace Kapell.Client.Queues;

/// <summary>
/// The clock of a queue's delays: the monotonic clock, plus the wall clock's forward jumps. A CronJob is then on time after a suspend, and
/// a retry does not wait for hours after the date was set back. Not thread-safe.
/// </summary>
internal sealed class ForwardClock(TimeProvider time)
{
    /// <summary>Smaller differences come from reading the two clocks one after the other.</summary>
    private static readonly TimeSpan JumpMin = TimeSpan.FromSeconds(1);
    private TimeSpan? _wallLead;
    private TimeSpan _jumped;

    public DateTimeOffset Now()
    {
        DateTimeOffset steady = time.GetSteadyNow();
        TimeSpan lead = time.GetUtcNow() - steady;
        if (lead - _wallLead is { } jump && jump > JumpMin)
        {
            _jumped += jump;
        }

        _wallLead = lead;
        return steady + _jumped;
    }
}
