using System.Collections.Concurrent;

namespace Kapell.ApiServer.Http;

/// <summary>A cache with a TTL per entry. When it is full, expired entries are evicted; if that frees nothing, it is cleared.</summary>
internal sealed class TimedCache<T>(TimeProvider time)
{
    private const int EntriesMax = 10_000;
    private readonly ConcurrentDictionary<string, (T Value, long Until)> _entries = new(StringComparer.Ordinal);

    public bool TryGet(string key, out T value)
    {
        bool isThere = _entries.TryGetValue(key, out (T Value, long Until) entry) && time.GetTimestamp() < entry.Until;
        value = entry.Value;
        return isThere;
    }

    /// <summary>Caches a value for <paramref name="life"/>; zero disables caching. Callers should hash long keys.</summary>
    public void Set(string key, T value, TimeSpan life)
    {
        if (life <= TimeSpan.Zero)
        {
            return;
        }

        long now = time.GetTimestamp();
        if (_entries.Count >= EntriesMax)
        {
            DropOld(now);
        }

        _entries[key] = (value, now + (long)(life.TotalSeconds * time.TimestampFrequency));
    }

    public void Remove(string key) => _entries.TryRemove(key, out _);

    private void DropOld(long now)
    {
        foreach ((string key, (T Value, long Until) entry) in _entries)
        {
            if (now >= entry.Until)
            {
                _entries.TryRemove(key, out _);
            }
        }

        if (_entries.Count >= EntriesMax)
        {
            _entries.Clear();
        }
    }
}
