namespace Kapell.Etcd.Replica.Host;

/// <summary>Limits the share of the replica's time that is spent freeing compacted history.</summary>
internal static class MaintenancePace
{
    /// <summary>
    /// The time limit of one step. It is checked every few records, because in a large store their cost varies thirtyfold.
    /// </summary>
    public static readonly TimeSpan StepTime = TimeSpan.FromMilliseconds(1);

    /// <summary>The longest pause between two steps, so that a compaction finishes even if its steps are slow.</summary>
    public static readonly TimeSpan RestMax = TimeSpan.FromMilliseconds(100);

    private const int RestPerSlowStep = 4;
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(1);
    private static readonly TimeSpan TidyingPause = TimeSpan.FromMilliseconds(5);

    /// <summary>
    /// The pause before the next step. A slow step indicates memory or CPU pressure on the machine, which also delays writes, so the pause
    /// grows with it.
    /// </summary>
    /// <param name="took">The duration of the last step.</param>
    /// <param name="tidying">True if the step only defragments mostly live pages, which is not urgent.</param>
    public static TimeSpan RestAfter(TimeSpan took, bool tidying)
    {
        TimeSpan pause = tidying ? TidyingPause : Pause;
        return took < StepTime * 2 ? pause : new TimeSpan(Math.Clamp(took.Ticks * RestPerSlowStep, pause.Ticks, RestMax.Ticks));
    }
}
