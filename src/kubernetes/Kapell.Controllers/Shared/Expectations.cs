using Kapell.Machinery;

namespace Kapell.Controllers.Shared;

/// <summary>
/// Tracks creations and deletions that a controller requested but its cache does not show yet. Until they are observed, the controller must
/// not scale, or it would repeat them. Expectations expire after five minutes, in case the watch missed an event.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/controller_utils.go UIDTrackingControllerExpectations</remarks>
internal sealed class Expectations(TimeProvider time)
{
    private static readonly TimeSpan Lifetime = TimeSpan.FromMinutes(5);
    private readonly Lock _gate = new(); // guards the map and its entries
    private readonly Dictionary<ObjectKey, Entry> _entries = [];

    public bool Satisfied(ObjectKey key)
    {
        lock (_gate)
        {
            return !_entries.TryGetValue(key, out Entry? e) || (e.Creations <= 0 && e.Deletions.Count == 0)
                || time.GetElapsedTime(e.At) > Lifetime;
        }
    }

    public void ExpectCreations(ObjectKey key, int count)
    {
        lock (_gate)
        {
            Entry e = Fresh(key);
            e.Creations += count;
        }
    }

    public void ExpectDeletions(ObjectKey key, IEnumerable<string> uids)
    {
        lock (_gate)
        {
            Fresh(key).Deletions.UnionWith(uids);
        }
    }

    /// <summary>The uids of the pods that were deleted, and that the cache may still show as active.</summary>
    public IReadOnlySet<string> UnobservedDeletions(ObjectKey key)
    {
        lock (_gate)
        {
            return (HashSet<string>)[.. _entries.GetValueOrDefault(key)?.Deletions ?? []];
        }
    }

    /// <summary>Lowers the expected creations by one, because a creation was observed or has failed.</summary>
    public void CreationObserved(ObjectKey key)
    {
        lock (_gate)
        {
            if (_entries.TryGetValue(key, out Entry? e) && e.Creations > 0)
            {
                e.Creations--;
            }
        }
    }

    public void DeletionObserved(ObjectKey key, string uid)
    {
        lock (_gate)
        {
            if (_entries.TryGetValue(key, out Entry? e))
            {
                e.Deletions.Remove(uid);
            }
        }
    }

    public void Forget(ObjectKey key)
    {
        lock (_gate)
        {
            _entries.Remove(key);
        }
    }

    private Entry Fresh(ObjectKey key)
    {
        if (!_entries.TryGetValue(key, out Entry? e) || time.GetElapsedTime(e.At) > Lifetime)
        {
            _entries[key] = e = new Entry();
        }

        e.At = time.GetTimestamp();
        return e;
    }

    private sealed class Entry
    {
        public int Creations { get; set; }

        public HashSet<string> Deletions { get; } = new(StringComparer.Ordinal);

        public long At { get; set; }
    }
}
