namespace Kapell.Autoscaler.Groups;

/// <summary>Tracks whether requested nodes register in time, and puts a group into exponential back-off if they do not.</summary>
/// <param name="first">The initial back-off.</param>
/// <param name="last">The maximum back-off.</param>
/// <param name="forget">The time without a failure after which the back-off is reset.</param>
internal sealed class NodeGroupBackoff(TimeSpan first, TimeSpan last, TimeSpan forget)
{
    private readonly Dictionary<string, (int Missing, DateTimeOffset Since)> _awaited = new(StringComparer.Ordinal);
    private readonly Dictionary<string, (DateTimeOffset At, TimeSpan Pause)> _failed = new(StringComparer.Ordinal);

    public bool IsBackedOff(string group, DateTimeOffset now) =>
        _failed.TryGetValue(group, out (DateTimeOffset At, TimeSpan Pause) failure) && now < failure.At + failure.Pause;

    /// <summary>Records a failed scale-up, which starts or doubles the group's back-off.</summary>
    public void Fail(string group, DateTimeOffset now)
    {
        TimeSpan pause = _failed.TryGetValue(group, out (DateTimeOffset At, TimeSpan Pause) before) && now - before.At < forget
            ? before.Pause * 2 : first;
        _failed[group] = (now, pause < last ? pause : last);
        _awaited.Remove(group);
    }

    /// <summary>Checks whether a group's scale-up has timed out.</summary>
    /// <param name="missing">The number of requested nodes that have not registered.</param>
    /// <param name="patience">How long to wait for the next node to register.</param>
    /// <returns>The number of nodes that timed out.</returns>
    public int Look(string group, int missing, TimeSpan patience, DateTimeOffset now)
    {
        if (missing == 0)
        {
            _awaited.Remove(group);
            return 0;
        }

        if (!_awaited.TryGetValue(group, out (int Missing, DateTimeOffset Since) before) || missing < before.Missing)
        {
            _awaited[group] = (missing, now); // every node that registers restarts the timeout
            return 0;
        }

        if (now - before.Since < patience)
        {
            return 0;
        }

        Fail(group, now);
        return missing;
    }
}
