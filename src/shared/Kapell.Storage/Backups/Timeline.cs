namespace Kapell.Storage.Backups;

/// <summary>Finds a moment among records whose order is known, and whose times come from a clock that may have jumped.</summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class Timeline
{
    /// <summary>The moment after all records, whatever their times.</summary>
    public static DateTimeOffset End => DateTimeOffset.MaxValue;

    /// <summary>The longest time between two records of a running writer. A longer step is a downtime, or a jump of the clock.</summary>
    public static TimeSpan StepMax => TimeSpan.FromMinutes(1);

    /// <summary>
    /// Returns the index of the last record that was written by a moment; -1 if all are later. If the clock has passed the moment more
    /// than once, the longest steady run through it counts. If it has only jumped over it, the nearest earlier time counts.
    /// </summary>
    /// <param name="times">The records' times, in the order in which they were written.</param>
    /// <param name="moment">The moment to find.</param>
    public static int Find(IReadOnlyList<DateTimeOffset> times, DateTimeOffset moment)
    {
        int best = -1;
        (TimeSpan Run, DateTimeOffset Time) bestRank = (TimeSpan.MinValue, default);
        for (int i = 0; i < times.Count; i++)
        {
            bool isLast = i == times.Count - 1;
            bool isPassed = !isLast && times[i + 1] <= moment;
            bool isSetBack = isPassed && times[i] - times[i + 1] > StepMax && IsSteady(times[i], moment);
            if (times[i] > moment || (isPassed && !isSetBack))
            {
                continue;
            }

            bool runsThrough = IsSteady(times[i], isLast ? moment : times[i + 1]);
            (TimeSpan, DateTimeOffset) rank = (runsThrough ? SteadyRunAround(times, i) : TimeSpan.MinValue, times[i]);
            if (rank.CompareTo(bestRank) >= 0)
            {
                (best, bestRank) = (i, rank);
            }
        }

        return best;
    }

    private static bool IsSteady(DateTimeOffset earlier, DateTimeOffset later) => (later - earlier).Duration() <= StepMax;

    private static TimeSpan SteadyRunAround(IReadOnlyList<DateTimeOffset> times, int index)
    {
        int first = index;
        while (first > 0 && IsSteady(times[first - 1], times[first]))
        {
            first--;
        }

        int last = index;
        while (last + 1 < times.Count && IsSteady(times[last], times[last + 1]))
        {
            last++;
        }

        return times[last] - times[first];
    }
}
