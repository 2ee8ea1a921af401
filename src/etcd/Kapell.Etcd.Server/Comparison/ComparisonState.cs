namespace Kapell.Etcd.Server.Comparison;

/// <summary>The results of corruption checks since the process started, for metrics and status. Thread-safe.</summary>
public sealed class ComparisonState
{
    private const int DifferencesKept = 16;
    private readonly Lock _lock = new(); // Guards the list.
    private readonly List<Difference> _differences = [];
    private long _stretches;
    private long _alone;
    private long _rounds;
    private long _lastRound;

    /// <summary>The number of key ranges compared with at least one other member.</summary>
    public long Stretches => Interlocked.Read(ref _stretches);

    /// <summary>The number of key ranges for which no other member responded.</summary>
    public long Alone => Interlocked.Read(ref _alone);

    /// <summary>The number of complete rounds over all keys with all members.</summary>
    public long Rounds => Interlocked.Read(ref _rounds);

    /// <summary>When the last complete round ended, in Unix seconds; 0 if none has.</summary>
    public long LastRoundSeconds => Interlocked.Read(ref _lastRound);

    /// <summary>The differences found, the newest last; only a few are kept.</summary>
    internal IReadOnlyList<Difference> Differences
    {
        get
        {
            lock (_lock)
            {
                return [.. _differences];
            }
        }
    }

    internal void Compared(bool withOthers) => Interlocked.Increment(ref withOthers ? ref _stretches : ref _alone);

    internal void WholeRound(DateTimeOffset now)
    {
        Interlocked.Increment(ref _rounds);
        Interlocked.Exchange(ref _lastRound, now.ToUnixTimeSeconds());
    }

    /// <summary>Records a difference; returns false if it was already recorded.</summary>
    internal bool Found(Difference difference)
    {
        lock (_lock)
        {
            if (_differences.Exists(d => d.ToString() == difference.ToString()))
            {
                return false;
            }

            if (_differences.Count == DifferencesKept)
            {
                _differences.RemoveAt(0);
            }

            _differences.Add(difference);
            return true;
        }
    }

    /// <summary>Clears the recorded differences, once no CORRUPT alarm is active.</summary>
    internal void Forget()
    {
        lock (_lock)
        {
            _differences.Clear();
        }
    }
}
