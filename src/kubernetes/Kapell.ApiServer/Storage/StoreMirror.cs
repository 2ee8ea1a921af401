using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Client;
using Kapell.Etcd.Client;
using Kapell.Machinery;
using Kapell.Storage.Memory;
using Microsoft.Extensions.Logging;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// Updates every <see cref="ResourceCache"/> through one list and one watch over all of this server's keys. That watch sees every write, so
/// its revision is the progress of all resources: a consistent list waits for this one number.
/// </summary>
internal sealed class StoreMirror
{
    private const int PageSize = 1000, PagesAtOnce = 3, FailuresPerLogLine = 120;

    /// <summary>
    /// How long to wait for a watch event before requesting a progress notification. Writes outside the prefix raise etcd's revision
    /// without an event.
    /// </summary>
    private static readonly TimeSpan FirstQuestion = TimeSpan.FromMilliseconds(2);
    private static readonly TimeSpan NextQuestion = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan RetryPauseMin = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan RetryPauseMax = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan BrokenMax = TimeSpan.FromSeconds(8); // outlasts an election
    private static readonly TimeSpan SteadyAfter = TimeSpan.FromSeconds(1); // a watch that ends sooner has not ended the outage
    private readonly RecentKeys _recent; // used only by RunAsync
    private readonly HistoryShare _history; // likewise
    private readonly EtcdStorage _storage;
    private readonly TimeProvider _time;
    private readonly ILogger _log;

    // The cache of a custom resource is created when its first object or its CRD is seen, whichever comes first.
    private readonly ConcurrentDictionary<string, ResourceCache> _byKey = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, ResourceCache>.AlternateLookup<ReadOnlySpan<char>> _bySpan;

    // Guards _progress, and additions to the caches' unreadable keys.
    private readonly Lock _lock = new();
    private TaskCompletionSource _progress = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private long _revision;
    private long _evictableBytes; // of the cached objects of the resources that ColdBody is for
    private long _lostRevision; // the highest revision that this server had seen or written before the store went back
    private volatile bool _isFollowing;
    private long _followingSince, _brokenSince; // timestamps
    private int _failures; // the attempts to watch that failed in this outage
    private bool _isOutageLogged;
    private volatile IEtcdWatch? _watch; // null without a watch, or if etcd's progress notifications are unordered

    public StoreMirror(EtcdStorage storage, ResourceSet resources, TimeProvider time, ILogger log)
    {
        _storage = storage;
        _recent = new RecentKeys(storage.Etcd, Encoding.UTF8.GetBytes(storage.Prefix));
        (_time, _brokenSince) = (time, time.GetTimestamp());
        _log = log;
        Repairs = new RepairedKeys(storage.Etcd, time);
        storage.IntactCopy = (definition, key) => Checked(definition) is { } cache && !cache.Unreadable.ContainsKey(key)
            ? cache.Get(key) : null;
        _history = new HistoryShare(MemoryBudget.OfProcess.Share(12), () => _byKey.Values);
        foreach (ResourceDefinition definition in resources.All)
        {
            _byKey.TryAdd(definition.StorageKey, new ResourceCache(time, 0));
        }

        _bySpan = _byKey.GetAlternateLookup<ReadOnlySpan<char>>();
    }

    /// <summary>The revision up to which all changes are in the caches; 0 until the first list has loaded, and after a restore.</summary>
    public long Revision => Volatile.Read(ref _revision);

    /// <summary>The bytes of Secrets and ConfigMaps beyond which the caches keep only the outlines of large ones.</summary>
    public long WholeBytesMax { get; set; } = MemoryBudget.OfProcess.Share(16, 256 << 20);

    /// <summary>The revision of the last change of anything but Leases and Nodes, which heartbeats rewrite.</summary>
    public long LastChange { get; private set; }

    public bool IsReady => Revision > 0;

    public RepairedKeys Repairs { get; }

    /// <summary>False while the store may be a restored one: from a lost connection until its content has been checked.</summary>
    public bool IsFollowing => _isFollowing;

    /// <summary>The reason why the caches of any store cannot be trusted, for <c>/readyz</c>; null if they can.</summary>
    public string? Fault => !IsReady ? "the caches are not filled yet"
        : !_isFollowing && _time.GetElapsedTime(Volatile.Read(ref _brokenSince)) > BrokenMax ? "the watch on the store is not running"
        : Others?.Values.Select(static other => other.Fault).FirstOrDefault(static fault => fault is not null);

    /// <summary>The mirrors of resources that other stores keep, by storage key; set before the first request.</summary>
    public IReadOnlyDictionary<string, StoreMirror>? Others { get; set; }

    /// <summary>The storage keys of all resources that this server has cached since its start.</summary>
    public IEnumerable<string> StorageKeys => _byKey.Keys;

    /// <summary>The mirror of the store that holds the resource.</summary>
    public StoreMirror Of(ResourceDefinition definition) => Others?.GetValueOrDefault(definition.StorageKey) ?? this;

    public ResourceCache For(ResourceDefinition definition) => Of(definition).For(definition.StorageKey);

    /// <summary>The resource's cache; null until the store has been checked for a restore.</summary>
    public ResourceCache? Checked(ResourceDefinition definition) => Of(definition).IsFollowing ? For(definition) : null;

    /// <summary>Trims all caches with <see cref="ResourceCache.Trim"/>, and returns the number of evicted events.</summary>
    public long Trim() => _byKey.Values.Sum(static c => c.Trim()) + (Others?.Values.Distinct().Sum(static m => m.Trim()) ?? 0);

    /// <summary>True for a revision ahead of the store that clients may know from before it was restored.</summary>
    public bool IsLost(long revision) => revision > Revision && revision <= Volatile.Read(ref _lostRevision);

    /// <summary>Waits until the caches have reached a revision; false on timeout.</summary>
    public Task<bool> WaitForAsync(long revision, TimeSpan atMost, CancellationToken cancellation) =>
        WaitForAsync(revision, isConsistent: false, atMost, cancellation);

    /// <summary>Waits until the caches have all that the store has now; false on timeout.</summary>
    /// <exception cref="StatusException">The store did not answer.</exception>
    public async Task<bool> CatchUpAsync(TimeSpan atMost, CancellationToken cancellation)
    {
        (long cached, long current) = (Revision, await _storage.CurrentRevisionAsync(cancellation));
        if (current < cached && cached <= Revision)
        {
            // The store went back, and the watch has not noticed its lost connection yet.
            StopFollowing();
            await (_watch?.RequestProgressAsync(cancellation) ?? Task.CompletedTask);
        }

        return await WaitForAsync(current, isConsistent: true, atMost, cancellation);
    }

    /// <summary>True if the filled caches lack a revision that the store has. A working watch then advances soon.</summary>
    /// <exception cref="StatusException">The store did not answer.</exception>
    public async Task<bool> IsBehindAsync(CancellationToken cancellation)
    {
        if (!IsReady || await _storage.CurrentRevisionAsync(cancellation) <= Revision)
        {
            return false;
        }

        if (_watch is { } watch)
        {
            await watch.RequestProgressAsync(cancellation);
            return true;
        }

        // Without progress notifications, a write outside the prefix never arrives. This server's own writes must.
        return !_isFollowing || _storage.LastWrite > Revision;
    }

    private async Task<bool> WaitForAsync(long revision, bool isConsistent, TimeSpan atMost, CancellationToken cancellation)
    {
        bool IsReached() => (_isFollowing || !isConsistent) && Revision >= Math.Max(1, revision);
        if (IsReached())
        {
            return true;
        }

        using CancellationTokenSource timeout = new(atMost, _time);
        using CancellationTokenSource both = CancellationTokenSource.CreateLinkedTokenSource(cancellation, timeout.Token);
        TimeSpan pause = FirstQuestion;
        try
        {
            while (true)
            {
                Task progress;
                lock (_lock)
                {
                    progress = _progress.Task;
                }

                if (IsReached())
                {
                    return true;
                }

                if (_watch is not { } watch)
                {
                    await progress.WaitAsync(both.Token);
                }
                else if (await Task.WhenAny(progress, _time.DelayAsync(pause, both.Token)) != progress)
                {
                    both.Token.ThrowIfCancellationRequested();
                    await watch.RequestProgressAsync(both.Token);
                    pause = NextQuestion;
                }
            }
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            return false;
        }
    }

    /// <summary>Lists and watches until stopped. Relists if the store was restored, or has compacted the next revision.</summary>
    public async Task RunAsync(CancellationToken stopping)
    {
        bool mayResume = false;
        while (true)
        {
            try
            {
                if (!mayResume || !await IsSameStoreAsync(stopping))
                {
                    mayResume = false;
                    await LoadAsync(stopping);
                    mayResume = true;
                }

                await FollowAsync(stopping);
                mayResume = false;
            }
            catch (EtcdException e)
            {
                mayResume &= e.Kind != EtcdErrorKind.Compacted;
                int failures = ++_failures;
                if (failures % FailuresPerLogLine == 1)
                {
                    _isOutageLogged = true;
                    StoreLog.MirrorBroken(_log, e.Message);
                }

                await _time.DelayAsync(failures < RetryPauseMax / RetryPauseMin ? RetryPauseMin * failures : RetryPauseMax, stopping);
            }
        }
    }

    /// <summary>Checks that the store still has the history that the caches come from. If not, the mirror is not ready any more.</summary>
    private async Task<bool> IsSameStoreAsync(CancellationToken stopping)
    {
        if (await _recent.MatchesStoreAsync(Revision, stopping))
        {
            return true;
        }

        WentBack();
        return false;
    }

    private void WentBack()
    {
        StoreLog.StoreWentBack(_log, Revision);
        Volatile.Write(ref _lostRevision, Math.Max(_lostRevision, Math.Max(Revision, _storage.LastWrite)));
        Volatile.Write(ref _revision, 0);
        _storage.ForgetLastWrite();
    }

    // A new cache's resource has no objects yet, so the cache is complete from the mirror's current revision.
    private ResourceCache For(string storageKey) => _byKey.GetOrAdd(storageKey, _ => new ResourceCache(_time, Revision));

    private async Task LoadAsync(CancellationToken stopping)
    {
        List<Task<List<(ResourceCache Cache, StoredObject Item)>>> pages = [];
        byte[] prefix = Encoding.UTF8.GetBytes(_storage.Prefix);
        EtcdRange page = EtcdRange.Prefix(prefix) with { Limit = PageSize, PageBytes = MemoryBudget.OfProcess.PageBytes };
        long revision = 0;
        EtcdEntry newest = default;
        _evictableBytes = 0;
        foreach (ResourceCache cache in _byKey.Values)
        {
            cache.Unreadable = cache.Unreadable.Clear();
        }

        try
        {
            while (true)
            {
                EtcdRangeResult result = await ReadPageAsync(page, stopping);
                revision = revision == 0 ? result.Revision : revision;
                newest = result.Entries.Append(newest).MaxBy(static e => e.ModRevision);
                await _storage.PrepareAsync(result.Entries, isPatient: true, stopping);
                if (!result.More || result.Entries.Count == 0)
                {
                    pages.Add(Task.FromResult(Decode(result.Entries)));
                    break;
                }

                // Other threads decode while the next page is fetched.
                await (pages.Count < PagesAtOnce ? Task.CompletedTask : pages[^PagesAtOnce]);
                pages.Add(Task.Run(() => Decode(result.Entries), CancellationToken.None));
                page = page with { Key = (byte[])[.. result.Entries[^1].Key.Span, 0], Revision = revision };
            }
        }
        finally
        {
            await Task.WhenAll(pages); // no page of a failed load may mark keys as unreadable during the next
        }

        if (revision < Revision)
        {
            WentBack();
        }

        _recent.Clear();
        if (newest.ModRevision > 0)
        {
            _recent.Add(newest, isDelete: false);
        }

        ILookup<ResourceCache, StoredObject> loaded = pages.SelectMany(static p => p.Result)
            .ToLookup(static o => o.Cache, static o => o.Item);
        foreach (ResourceCache cache in _byKey.Values)
        {
            cache.Reset([.. loaded[cache]], revision);
        }

        Advance(revision);
    }

    /// <summary>Reads a page. It ends before a value that the store has lost; that one comes alone and empty, and is unreadable.</summary>
    private async Task<EtcdRangeResult> ReadPageAsync(EtcdRange page, CancellationToken stopping)
    {
        while (true)
        {
            try
            {
                EtcdRangeResult result = await _storage.Etcd.RangeAsync(page, stopping);
                if (page.KeysOnly && result.Entries is [var damaged])
                {
                    Repairs.AddDamaged(damaged);
                }

                return result;
            }
            catch (EtcdException e) when (e.IsOfDamagedValue && !page.KeysOnly)
            {
                page = page.Limit > 1 ? page with { Limit = page.Limit / 2 } : page with { KeysOnly = true };
            }
        }
    }

    private List<(ResourceCache Cache, StoredObject Item)> Decode(IReadOnlyList<EtcdEntry> entries)
    {
        List<(ResourceCache, StoredObject)> items = new(entries.Count);
        JsonShape shape = new();
        ResourceCache? previous = null;
        foreach (EtcdEntry entry in entries)
        {
            ResourceCache? cache = Locate(entry, out string storageKey, out string key);
            if (cache != previous)
            {
                shape.Forget(); // zeros depend on the resource's schema
                previous = cache;
            }

            if (cache is not null && ReadOrSkip(cache, storageKey, key, entry, shape) is { } item)
            {
                items.Add((cache, item));
            }
        }

        return items;
    }

    /// <summary>Applies the changes after <see cref="Revision"/>. Returns only if the store turns out to be restored.</summary>
    private async Task FollowAsync(CancellationToken stopping)
    {
        await using IEtcdWatch watch = _storage.Etcd.Watch(Encoding.UTF8.GetBytes(_storage.Prefix), Revision + 1, progressNotify: true);
        (watch as EtcdWatch)?.Resumes = false; // the next connection may reach a restored store
        _watch = await _storage.Etcd.HasOrderedProgressAsync(stopping) ? watch : null;
        try
        {
            await foreach (EtcdWatchBatch batch in watch.ReadAllAsync(stopping))
            {
                if (!_isFollowing)
                {
                    // The store may have been replaced before this watch was created. A later replacement ends the watch.
                    if (!await IsSameStoreAsync(stopping))
                    {
                        return;
                    }

                    _followingSince = _time.GetTimestamp();
                    _isFollowing = true;
                    WakeWaiters();
                    if (_isOutageLogged)
                    {
                        _isOutageLogged = false;
                        StoreLog.MirrorBack(_log, Revision);
                    }
                }

                await _storage.PrepareAsync(batch.Events.Where(static e => !e.IsDelete).Select(static e => e.Entry), isPatient: true,
                    stopping);
                foreach (EtcdEvent e in batch.Events)
                {
                    _recent.Add(e.Entry, e.IsDelete);
                    if (Locate(e.Entry, out string storageKey, out string key) is not { } cache)
                    {
                        continue;
                    }

                    cache.Unreadable = cache.Unreadable.IsEmpty ? cache.Unreadable : cache.Unreadable.Remove(key);
                    LastChange = storageKey is "leases" or "minions" ? LastChange : e.Entry.ModRevision;
                    long historyBefore = cache.HistoryBytes;
                    if (e.IsDelete)
                    {
                        Uncount(storageKey, cache.Delete(key, e.Entry.ModRevision));
                    }
                    else if (ReadOrSkip(cache, storageKey, key, e.Entry) is { } stored)
                    {
                        Uncount(storageKey, cache.Put(stored));
                    }

                    _history.Grown(cache.HistoryBytes - historyBefore);
                }

                Advance(batch.Revision);
            }
        }
        finally
        {
            _watch = null;
            StopFollowing();
        }
    }

    private void StopFollowing()
    {
        if (_isFollowing && _time.GetElapsedTime(_followingSince) > SteadyAfter)
        {
            Volatile.Write(ref _brokenSince, _time.GetTimestamp());
            _failures = 0;
        }

        _isFollowing = false;
    }

    private void Advance(long revision)
    {
        if (revision > Revision)
        {
            Volatile.Write(ref _revision, revision);
            WakeWaiters();
        }
    }

    private void WakeWaiters()
    {
        TaskCompletionSource old;
        lock (_lock)
        {
            old = _progress;
            _progress = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        }

        old.SetResult();
    }

    /// <summary>The cache of an etcd entry; null if its resource is unknown or belongs to another store.</summary>
    private ResourceCache? Locate(EtcdEntry entry, out string storageKey, out string key) =>
        CacheOf(entry, out storageKey, out key) is { } cache && _storage.Keeps(storageKey) ? cache : null;

    private ResourceCache? CacheOf(EtcdEntry entry, out string storageKey, out string key)
    {
        string path = Encoding.UTF8.GetString(entry.Key.Span[_storage.Prefix.Length..]);
        (storageKey, key) = ("", "");
        int slash = path.IndexOf('/', StringComparison.Ordinal);
        if (slash < 0)
        {
            return null;
        }

        // The storage keys services/specs and services/endpoints have two path segments.
        int second = path.IndexOf('/', slash + 1);
        if (second > 0 && _bySpan.TryGetValue(path.AsSpan(0, second), out ResourceCache? two))
        {
            (storageKey, key) = (path[..second], path[(second + 1)..]);
            return two;
        }

        if (second > 0 && path.AsSpan(0, slash).Contains('.'))
        {
            // A first segment with a dot is the group of a custom resource, whose storage key is GROUP/PLURAL.
            (storageKey, key) = (path[..second], path[(second + 1)..]);
            return For(storageKey);
        }

        (storageKey, key) = (path[..slash], path[(slash + 1)..]);
        return _bySpan.TryGetValue(path.AsSpan(0, slash), out ResourceCache? one) ? one : null;
    }

    private StoredObject EvictIfFull(string storageKey, StoredObject whole) =>
        Volatile.Read(ref _evictableBytes) < WholeBytesMax ? whole : ColdBody.Evict(_storage, storageKey, whole, () => Revision);

    private void Uncount(string storageKey, StoredObject? replaced) =>
        _evictableBytes -= replaced is not null && ColdBody.IsFor(storageKey) ? replaced.Outline.OwnBytes : 0;

    private StoredObject? ReadOrSkip(ResourceCache cache, string storageKey, string key, EtcdEntry entry, JsonShape? shape = null)
    {
        try
        {
            StoredObject read = _storage.Open(storageKey, key, entry, shape);

            // A relist keeps the unchanged objects, instead of holding all twice. A restored store may reuse a revision for other content.
            StoredObject? known = cache.Get(key);
            read = !_isFollowing && known?.IsSameAs(read) == true ? known : EvictIfFull(storageKey, read).Pack(known);
            Interlocked.Add(ref _evictableBytes, ColdBody.IsFor(storageKey) ? read.Outline.OwnBytes : 0);
            return read;
        }
        catch (Exception e) when (e is JsonException or CryptographicException)
        {
            bool isDamaged = entry.Value.IsEmpty; // see ReadPageAsync
            string why = isDamaged ? ResourceCache.IsDamaged : e.Message;
            StoreLog.Unreadable(_log, $"{storageKey}/{key}", why);
            lock (_lock)
            {
                cache.Unreadable = cache.Unreadable.SetItem(key, why);
            }

            return isDamaged && storageKey == "networkpolicies" ? IsolatingPolicy(key, entry.ModRevision) : null;
        }
    }

    /// <summary>The stand-in for a damaged NetworkPolicy, whose absence would open its pods. It selects all, and allows nothing.</summary>
    private static StoredObject IsolatingPolicy(string key, long revision)
    {
        string[] names = key.Split('/');
        JsonObject policy = new()
        {
            ["kind"] = "NetworkPolicy",
            ["apiVersion"] = "networking.k8s.io/v1",
            ["metadata"] = new JsonObject { ["name"] = names[^1], ["namespace"] = names[0] },
            ["spec"] = new JsonObject { ["podSelector"] = new JsonObject(), ["policyTypes"] = new JsonArray("Ingress", "Egress") },
        };
        return StoredObject.Read(key, JsonBytes.Of(policy), revision);
    }
}
