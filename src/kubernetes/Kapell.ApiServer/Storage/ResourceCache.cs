using System.Collections.Immutable;
using System.Runtime.InteropServices;
using Kapell.ApiServer.Http;
using Kapell.Machinery;
using Kapell.Transport;

namespace Kapell.ApiServer.Storage;

/// <summary>A watch cache event. For a deletion, <see cref="Object"/> is the last state, with the deletion's revision.</summary>
internal sealed record CacheEvent(ObjectEventType Type, StoredObject Object, StoredObject? Previous, long Revision)
{
    /// <summary>The memory that the event is charged. A deletion alone keeps both of its objects alive.</summary>
    public int Bytes => Object.Outline.OwnBytes + (Type == ObjectEventType.Deleted ? Previous!.Outline.OwnBytes : 0);
}

/// <summary>All objects of one storage prefix at one revision.</summary>
internal readonly record struct CacheSnapshot(SortedObjects Items, long Revision);

/// <summary>
/// The watch cache of one storage prefix: its objects and a ring buffer of recent events. Only the <see cref="StoreMirror"/> writes it. A
/// watcher is just a cursor into the ring; one that falls behind the ring gets 410.
/// </summary>
/// <param name="since">The revision after which the cache has seen every change.</param>
internal sealed class ResourceCache(TimeProvider time, long since)
{
    // The ring keeps enough events for a client that relists a large cluster to start its watch. The limits follow upstream's.
    // Kubernetes: apiserver/pkg/storage/cacher/watch_cache.go
    private const int CapacityMin = 128;
    private const int CapacityMax = 131_072;
    private static readonly TimeSpan Keep = TimeSpan.FromSeconds(75);

    /// <summary>The most bytes of object versions in the ring. Upstream has no such limit.</summary>
    internal const long RingBytesMax = 128 << 20;

    /// <summary>
    /// The maximum number of snapshots kept for paginated lists. Each retains the old versions of objects that changed since.
    /// </summary>
    private const int PagedMax = 4;

    /// <summary>So many watchers of all objects are woken at most once in <see cref="CrowdPace"/>, so that events share packets.</summary>
    private const int CrowdMin = 32;
    private static readonly TimeSpan CrowdPace = TimeSpan.FromMilliseconds(10);

    // Guards all fields below; never held across an await.
    private readonly Lock _lock = new();
    private SortedObjects _items = new();
    private (CacheEvent Event, long Timestamp)[] _ring = new (CacheEvent, long)[CapacityMin];
    private ITimer? _crowdTimer;
    private long _wokenAt;
    private long _ringBytes;
    private long _first;
    private long _next;
    private long _revision = since;
    private long _horizon = since;
    private readonly Queue<(CacheSnapshot Snapshot, long Timestamp)> _paged = new();
    private readonly Dictionary<string, HashSet<CacheReader>> _waiting = new(StringComparer.Ordinal) { [""] = [] }; // by topic

    /// <summary>The reason in <see cref="Unreadable"/> for an object whose value the store has lost.</summary>
    public const string IsDamaged = "it is damaged in the store";

    /// <summary>The stored objects that cannot be decrypted or decoded, by key, each with the reason.</summary>
    public ImmutableSortedDictionary<string, string> Unreadable { get; set; } = ImmutableSortedDictionary<string, string>.Empty;

    public IEnumerable<string> DamagedKeys =>
        Unreadable.IsEmpty ? [] : Unreadable.Where(static u => u.Value == IsDamaged).Select(static u => u.Key);

    /// <summary>The bytes of the events in the ring.</summary>
    public long HistoryBytes => Volatile.Read(ref _ringBytes);

    /// <summary>
    /// Returns the current objects. The snapshot's revision is raised to <paramref name="atLeast"/>, which is usually
    /// <see cref="StoreMirror.Revision"/>, because this cache sees only its own resource's writes.
    /// </summary>
    public CacheSnapshot Snapshot(long atLeast)
    {
        lock (_lock)
        {
            return new CacheSnapshot(_items.Freeze(), Math.Max(_revision, atLeast));
        }
    }

    /// <summary>Returns a whole object; null if only the store can tell.</summary>
    public StoredObject? Get(string key)
    {
        lock (_lock)
        {
            return _items.Find(key) is { Cold: null } whole ? whole : null;
        }
    }

    /// <summary>The cursor of the first event after <paramref name="revision"/>.</summary>
    /// <exception cref="StatusException">410: events after that revision were already evicted.</exception>
    public long CursorAfter(long revision)
    {
        lock (_lock)
        {
            if (revision < _horizon)
            {
                throw new StatusException(Status.Expired($"too old resource version: {revision} ({_horizon})"));
            }

            long low = _first;
            long high = _next;
            while (low < high)
            {
                long middle = low + ((high - low) / 2);
                if (At(middle).Event.Revision <= revision)
                {
                    low = middle + 1;
                }
                else
                {
                    high = middle;
                }
            }

            return low;
        }
    }

    /// <summary>Keeps a snapshot for the next pages of a list, so that <see cref="Paged"/> finds it for a limited time.</summary>
    public void KeepForPages(CacheSnapshot snapshot)
    {
        lock (_lock)
        {
            if (!_paged.Any(p => p.Snapshot.Revision == snapshot.Revision))
            {
                _paged.Enqueue((snapshot, time.GetTimestamp()));
                ForgetPages();
            }
        }
    }

    public CacheSnapshot? Paged(long revision)
    {
        lock (_lock)
        {
            ForgetPages();
            foreach ((CacheSnapshot snapshot, _) in _paged)
            {
                if (snapshot.Revision == revision)
                {
                    return snapshot;
                }
            }

            return null;
        }
    }

    /// <summary>Returns a snapshot and, atomically, the cursor of the first event after it.</summary>
    public (CacheSnapshot Snapshot, long Cursor) SnapshotWithCursor(long atLeast)
    {
        lock (_lock)
        {
            return (new CacheSnapshot(_items.Freeze(), Math.Max(_revision, atLeast)), _next);
        }
    }

    /// <summary>Reads up to <paramref name="max"/> events. False if the cursor's event was already evicted from the ring.</summary>
    public bool TryRead(CacheReader reader, List<CacheEvent> into, int max)
    {
        lock (_lock)
        {
            if (reader.Cursor < _first)
            {
                return false;
            }

            while (reader.Cursor < _next && into.Count < max)
            {
                into.Add(At(reader.Cursor++).Event);
            }

            return true;
        }
    }

    /// <summary>True if the reader has not read the newest event.</summary>
    public bool HasMore(CacheReader reader) => reader.Cursor < Volatile.Read(ref _next);

    /// <summary>Waits for an event of the reader's topic or for <see cref="Interrupt"/>, and skips the events before.</summary>
    public ValueTask<bool> WaitAsync(CacheReader reader)
    {
        lock (_lock)
        {
            if (reader.Cursor != _next || reader.IsInterrupted)
            {
                reader.IsInterrupted = false;
                return default;
            }

            (CollectionsMarshal.GetValueRefOrAddDefault(_waiting, reader.Topic, out _) ??= []).Add(reader);
            return (reader.Signal = new Completion<bool>()).WaitAsync();
        }
    }

    /// <summary>Ends the reader's current wait, or else its next one.</summary>
    public void Interrupt(CacheReader reader)
    {
        lock (_lock)
        {
            reader.IsInterrupted = reader.Signal is null;
            if (!reader.IsInterrupted)
            {
                HashSet<CacheReader> readers = _waiting[reader.Topic];
                readers.Remove(reader);
                _ = readers.Count == 0 && reader.Topic.Length > 0 && _waiting.Remove(reader.Topic);
                Wake(reader);
            }
        }
    }

    /// <summary>Replaces the content after a relist. Events may have been missed, so all cursors become invalid.</summary>
    internal void Reset(IEnumerable<StoredObject> items, long revision)
    {
        SortedObjects sorted = new();
        foreach (StoredObject item in items)
        {
            sorted.Put(item);
        }

        lock (_lock)
        {
            _items = sorted;
            _paged.Clear();
            WakeWithoutTopic();
            Array.ForEach([.. _waiting.Keys], Wake);
            (_ring, _ringBytes) = (new (CacheEvent, long)[CapacityMin], 0);
            // Skip one position, so that even the cursor of a fully caught-up watcher becomes invalid.
            _first = _next = _next + 1;
            _revision = revision;
            _horizon = revision;
        }
    }

    /// <returns>The replaced object.</returns>
    internal StoredObject? Put(StoredObject stored)
    {
        lock (_lock)
        {
            StoredObject? previous = _items.Put(stored);
            previous?.Cold?.Replaced(stored.Revision);
            Append(new CacheEvent(previous is null ? ObjectEventType.Added : ObjectEventType.Modified, stored, previous, stored.Revision));
            return previous;
        }
    }

    /// <returns>The deleted object.</returns>
    internal StoredObject? Delete(string key, long revision)
    {
        lock (_lock)
        {
            StoredObject? previous = _items.Remove(key);
            if (previous is not null)
            {
                previous.Cold?.Replaced(revision);
                Append(new CacheEvent(ObjectEventType.Deleted, previous.At(revision).Pack(previous), previous, revision));
            }

            return previous;
        }
    }

    /// <summary>
    /// Evicts expired events and list snapshots. Each write does this too, but an idle resource would keep its last burst forever.
    /// </summary>
    /// <returns>The number of evicted events.</returns>
    public long Trim()
    {
        lock (_lock)
        {
            long first = _first;
            ForgetOld();
            while (_ring.Length > CapacityMin && _next - _first < _ring.Length / 4)
            {
                Resize(_ring.Length / 2);
            }

            return _first - first;
        }
    }

    /// <summary>Evicts the oldest events, until at most this many bytes remain.</summary>
    internal void ShrinkHistory(long bytesMax)
    {
        lock (_lock)
        {
            while (_ringBytes > bytesMax && _first < _next)
            {
                Forget();
            }
        }
    }

    private ref (CacheEvent Event, long Timestamp) At(long sequence) => ref _ring[(int)(sequence % _ring.Length)];

    private void Wake(CacheReader reader, bool isInCrowd = false)
    {
        if (isInCrowd)
        {
            reader.Signal!.SetOnPool(true);
        }
        else
        {
            reader.Signal!.Set(true);
        }

        (reader.Cursor, reader.Signal) = (reader.Topic.Length == 0 ? reader.Cursor : _next, null);
    }

    private void Wake(HashSet<CacheReader> readers)
    {
        foreach (CacheReader reader in readers)
        {
            Wake(reader, isInCrowd: readers.Count >= CrowdMin);
        }

        readers.Clear();
    }

    private void Wake(string topic)
    {
        if (topic.Length > 0 && _waiting.Remove(topic, out HashSet<CacheReader>? readers))
        {
            Wake(readers);
        }
    }

    private void WakeWithoutTopic()
    {
        lock (_lock)
        {
            _crowdTimer?.Dispose();
            (_crowdTimer, _wokenAt) = (null, time.GetTimestamp());
            Wake(_waiting[""]);
        }
    }

    private void ForgetPages()
    {
        while (_paged.TryPeek(out (CacheSnapshot, long Timestamp) oldest)
            && (_paged.Count > PagedMax || time.GetElapsedTime(oldest.Timestamp) > Keep))
        {
            _paged.Dequeue();
        }
    }

    private void ForgetOld()
    {
        ForgetPages();
        // An empty resource keeps no minimum of old events, because its CRD may have been deleted.
        while (_next - _first >= (_items.Count == 0 ? 1 : CapacityMin) && time.GetElapsedTime(At(_first).Timestamp) > Keep)
        {
            Forget();
        }
    }

    private void Append(CacheEvent e)
    {
        ForgetOld();
        _ringBytes += e.Bytes;
        while (_ringBytes > RingBytesMax && _first < _next)
        {
            Forget();
        }

        if (_next - _first == _ring.Length && _ring.Length < CapacityMax)
        {
            Resize(_ring.Length * 2);
        }
        else if (_next - _first == _ring.Length)
        {
            Forget();
        }
        else if (_ring.Length > CapacityMin && _next - _first < _ring.Length / 4)
        {
            Resize(_ring.Length / 2);
        }

        Wake(CacheReader.OwnTopic);
        if (_waiting[""].Count < CrowdMin || time.GetElapsedTime(_wokenAt) >= CrowdPace)
        {
            WakeWithoutTopic();
        }
        else
        {
            _crowdTimer ??= time.CreateTimer(_ => WakeWithoutTopic(), null, CrowdPace, Timeout.InfiniteTimeSpan);
        }

        if (_waiting.Count > 1)
        {
            Wake(e.Object.Name);
            Wake(e.Object.NodeName);
            Wake(e.Previous?.NodeName ?? "");
        }

        _next++;
        At(_next - 1) = (e, time.GetTimestamp());
        _revision = e.Revision;
    }

    private void Forget()
    {
        ref (CacheEvent Event, long Timestamp) oldest = ref At(_first++);
        _horizon = oldest.Event.Revision;
        _ringBytes -= oldest.Event.Bytes;
        oldest = default;
    }

    private void Resize(int length)
    {
        var ring = new (CacheEvent, long)[length];
        for (long i = _first; i < _next; i++)
        {
            ring[(int)(i % length)] = At(i);
        }

        _ring = ring;
    }
}
