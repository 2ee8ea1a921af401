using Kapell.Client;

namespace Kapell.Controllers.DaemonSets;

/// <summary>
/// The back-off for replacing failed daemon pods, per DaemonSet and node: none at first, then 1 s, doubling up to 15 minutes. It is reset
/// after 30 minutes without a failure. Thread-safe.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/daemon/daemon_controller.go failedPodsBackoff</remarks>
internal sealed class FailureBackoff(TimeProvider time)
{
    private static readonly TimeSpan First = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Max = TimeSpan.FromMinutes(15);
    private readonly Lock _gate = new(); // guards the map
    private readonly Dictionary<string, Entry> _entries = new(StringComparer.Ordinal);

    /// <summary>Returns the remaining back-off for this pod. When it returns zero, the pod's failure is recorded, once per pod.</summary>
    public TimeSpan Next(string key, string podUid)
    {
        DateTimeOffset now = time.GetSteadyNow();
        lock (_gate)
        {
            if (!_entries.TryGetValue(key, out Entry entry) || now - entry.At > Max * 2)
            {
                Prune(now);
                _entries[key] = new Entry(First, now, podUid);
                return TimeSpan.Zero;
            }

            TimeSpan left = entry.At + entry.Wait - now;
            if (left > TimeSpan.Zero && entry.PodUid != podUid)
            {
                return left;
            }

            if (entry.PodUid != podUid)
            {
                TimeSpan wait = entry.Wait * 2;
                _entries[key] = new Entry(wait < Max ? wait : Max, now, podUid);
            }

            return TimeSpan.Zero;
        }
    }

    private void Prune(DateTimeOffset now)
    {
        foreach (string old in _entries.Where(e => now - e.Value.At > Max * 2).Select(e => e.Key).ToArray())
        {
            _entries.Remove(old);
        }
    }

    private readonly record struct Entry(TimeSpan Wait, DateTimeOffset At, string PodUid);
}
