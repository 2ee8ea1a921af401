using Kapell.Base;

namespace Kapell.Etcd.Replica.Times;

/// <summary>Histograms of the duration of compactions, and of the pause that each step causes. Updated within the replica's turn.</summary>
internal sealed class CompactionTimes(TimeProvider time)
{
    private long _began;
    private bool _isUnderWay;
    private long _lastSeconds;

    /// <summary>The duration of each step, in milliseconds.</summary>
    public Histogram Pauses { get; } = Histogram.Exponential(1, 2, 13);

    /// <summary>The time from a compaction's first step to its last, in milliseconds.</summary>
    public Histogram Totals { get; } = Histogram.Exponential(100, 2, 14);

    /// <summary>The Unix time in seconds at which the last compaction ended; 0 for none.</summary>
    public long LastSeconds => Interlocked.Read(ref _lastSeconds);

    /// <summary>
    /// Records a step from <paramref name="began"/> until now; <paramref name="ended"/> is true for a compaction's last step.
    /// </summary>
    public void Step(long began, bool ended)
    {
        Pauses.Observe(time.GetElapsedTime(began).TotalMilliseconds);
        if (!_isUnderWay)
        {
            (_isUnderWay, _began) = (true, began);
        }

        if (ended)
        {
            _isUnderWay = false;
            Totals.Observe(time.GetElapsedTime(_began).TotalMilliseconds);
            Interlocked.Exchange(ref _lastSeconds, time.GetUtcNow().ToUnixTimeSeconds());
        }
    }
}
