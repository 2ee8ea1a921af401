namespace Kapell.Kubelet.Model;

/// <summary>
/// Exponential back-off per key: 10 s, 20 s, ... up to five minutes by default, reset after ten minutes without a failure. Not thread-safe.
/// </summary>
/// <remarks>Kubernetes: staging/src/k8s.io/client-go/util/flowcontrol/backoff.go, pkg/kubelet MaxContainerBackOff</remarks>
internal sealed class BackOff(TimeSpan initial, TimeSpan max)
{
    private readonly Dictionary<string, Entry> _entries = new(StringComparer.Ordinal);

    public static BackOff ForContainers() => ForContainers(TimeSpan.FromMinutes(5));

    public static BackOff ForContainers(TimeSpan max) => new(max.TotalSeconds < 10 ? max : TimeSpan.FromSeconds(10), max);

    public TimeSpan Get(string key) => _entries.TryGetValue(key, out Entry entry) ? entry.Wait : TimeSpan.Zero;

    /// <summary>The time of the last attempt; the earliest time if there was none.</summary>
    public DateTimeOffset LastAttempt(string key) => _entries.GetValueOrDefault(key).UpdatedAt;

    /// <summary>
    /// Whether the back-off that began at <paramref name="eventTime"/> (the last failure) still lasts at <paramref name="now"/>.
    /// </summary>
    public bool IsInBackOffSince(string key, DateTimeOffset eventTime, DateTimeOffset now) =>
        _entries.TryGetValue(key, out Entry entry) && !Expired(eventTime, entry) && now - eventTime < entry.Wait;

    /// <summary>The time at which the back-off ends.</summary>
    public DateTimeOffset EndsAt(string key, DateTimeOffset eventTime) => eventTime + Get(key);

    /// <summary>Records another attempt: doubles the back-off, or resets it after ten minutes without a failure.</summary>
    public void Next(string key, DateTimeOffset eventTime, DateTimeOffset now)
    {
        TimeSpan wait = _entries.TryGetValue(key, out Entry entry) && !Expired(eventTime, entry)
            ? TimeSpan.FromTicks(Math.Min(entry.Wait.Ticks * 2, max.Ticks))
            : initial;
        _entries[key] = new Entry(wait, now);
    }

    public void Forget(string key) => _entries.Remove(key);

    private bool Expired(DateTimeOffset eventTime, Entry entry) => eventTime - entry.UpdatedAt > TimeSpan.FromMinutes(10);

    private readonly record struct Entry(TimeSpan Wait, DateTimeOffset UpdatedAt);
}
