using System.Threading.Channels;
using Kapell.Base;
using Kapell.Client.Queues;
using Kapell.Machinery;
using Microsoft.Extensions.Logging;

namespace Kapell.Client.Informers;

/// <summary>Keeps a local cache of one resource by list and watch, and notifies handlers of changes.</summary>
/// <remarks>
/// The cache is eventually consistent with the server. Handlers see each object's states in order, never the same resourceVersion twice,
/// and a cache at least as new as the event. <see cref="HasSynced"/> turns true, for good, once the first list is cached and the handlers
/// present then have seen it. Intermediate states may be skipped, and the caches of two informers may disagree. A handler's exception is
/// logged, and the next handler is called. Kubernetes: client-go/tools/cache/reflector.go, shared_informer.go
/// </remarks>
public sealed class Informer
{
    private const int PendingMax = 1024, BytesPerPending = 16 << 10;
    private const int WatchSecondsMin = 300;
    private const int ShrinkFromCount = 2000; // a smaller cache is not worth a timer
    private const int ParsedNewestMax = 256;
    private static readonly TimeSpan ShrinkPeriod = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan SayAgainAfter = TimeSpan.FromMinutes(1); // limits repeated log lines during a long outage
    private readonly KubeClient _client;
    private readonly GroupVersionResource _resource;
    private readonly InformerOptions _options;
    private readonly TimeProvider _time;
    private readonly Prng _random;
    private readonly ILogger _log;
    private readonly Channel<Change> _changes = Channel.CreateBounded<Change>(
        new BoundedChannelOptions(PendingMax) { SingleReader = true });
    private readonly Channel<InformerHandler> _newHandlers = Channel.CreateUnbounded<InformerHandler>();
    private readonly List<InformerHandler> _handlers = []; // used only by the dispatch loop
    private readonly Queue<(ObjectKey Key, string Version)> _newest = new(); // the objects to shrink; used only by the dispatch loop
    private readonly TaskCompletionSource _synced = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private ITimer? _shrinker; // started by the dispatch loop

    /// <summary>
    /// Creates an informer that does nothing before <see cref="RunAsync"/>. <see cref="InformerFactory"/> shares informers.
    /// </summary>
    public Informer(KubeClient client, GroupVersionResource resource, InformerOptions options, TimeProvider time, Prng random, ILogger log)
    {
        _client = client;
        _resource = resource;
        _options = options;
        _time = time;
        _random = random;
        _log = log;
    }

    /// <summary>The cache, for reads by key, namespace or index (a lister in client-go's terms).</summary>
    public ObjectStore Store { get; } = new();

    /// <summary>The resource whose objects are cached.</summary>
    public GroupVersionResource Resource => _resource;

    /// <summary>True once the first list is in the cache and the handlers have seen it.</summary>
    public bool HasSynced => _synced.Task.IsCompleted;

    /// <summary>The newest resourceVersion seen, bookmarks included; empty before the first list.</summary>
    public string LastResourceVersion { get; private set; } = "";

    /// <summary>Returns the cached object with this key, or null.</summary>
    public KubeObject? Get(ObjectKey key) => Store.Get(key);

    /// <summary>Returns all cached objects.</summary>
    public IReadOnlyList<KubeObject> List() => Store.List();

    /// <summary>Waits until the first list is in the cache and the handlers have seen it.</summary>
    public Task WaitForSyncAsync(CancellationToken cancellation) => _synced.Task.WaitAsync(cancellation);

    /// <summary>Adds a handler, at any time. A late handler is first called for every object in the cache.</summary>
    public void AddHandler(InformerHandler handler)
    {
        _newHandlers.Writer.TryWrite(handler);
        // Wakes the dispatch loop. If the channel is full the loop is running anyway, and checks for new handlers at each change.
        _changes.Writer.TryWrite(Change.Wake);
    }

    /// <summary>Adds an index for <see cref="ObjectStore.ByIndex"/>; the function returns an object's index values.</summary>
    public void AddIndex(string name, Func<KubeObject, IEnumerable<string>> values) => Store.AddIndex(name, values);

    /// <summary>Lists, watches and calls the handlers until cancelled. Call it once per informer.</summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task reflect = ReflectAsync(either.Token);
        Task dispatch = DispatchAsync(either.Token);
        // When either loop ends, stop the other too: neither is useful alone.
        await Task.WhenAny(reflect, dispatch).OffContext();
        await either.CancelAsync().OffContext();
        try
        {
            await Task.WhenAll(reflect, dispatch).OffContext();
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
        }
        finally
        {
            _shrinker?.Dispose();
        }
    }

    private async Task ReflectAsync(CancellationToken cancellation)
    {
        // client-go backs off from 800 ms to 30 s. A lower start lets components that start together become ready sooner.
        Backoff backoff = new(TimeSpan.FromMilliseconds(100), 2, TimeSpan.FromSeconds(30), 1.0, _random);
        // An error response may mean overload, so it backs off to 30 s. An unreachable server is retried at least every few seconds, so
        // that a node recovers quickly from a network partition.
        Backoff unreachable = new(TimeSpan.FromMilliseconds(100), 2, TimeSpan.FromSeconds(2), 1.0, _random);
        bool expired = false;
        bool listed = false;
        string said = "";
        long saidAt = 0;
        while (!cancellation.IsCancellationRequested)
        {
            try
            {
                if (!listed)
                {
                    await ListAsync(expired, cancellation).OffContext();
                    listed = true;
                    expired = false;
                }

                long started = _time.GetTimestamp();
                await WatchAsync(cancellation).OffContext();
                if (_time.GetElapsedTime(started) >= TimeSpan.FromSeconds(1))
                {
                    backoff.Reset();
                    unreachable.Reset();
                    continue;
                }

                // A watch that ends within a second suggests a server shutdown: back off instead of spinning.
                await _time.DelayAsync(backoff.Next(), cancellation).OffContext();
            }
            catch (StatusException e) when (e.IsGone || e.Status.Reason is "Expired" or "Gone")
            {
                Log.ReflectorExpired(_log, _resource.ToString(), LastResourceVersion);
                listed = false;
                expired = true;
                await _time.DelayAsync(backoff.Next(), cancellation).OffContext();
            }
            catch (Exception e) when (!cancellation.IsCancellationRequested)
            {
                // Retry after any error, so that the cache never stays stale. A server that answers "too large resource version" (reason
                // Timeout) has restarted at an older revision: the next list asks for its newest state.
                // Kubernetes: client-go/tools/cache/reflector.go isTooLargeResourceVersionError
                expired |= e is StatusException { Status.Reason: "Timeout" };
                listed &= !expired && e is not StatusException { Code: >= 400 and < 500 and not 429 };
                TimeSpan wait = (e is StatusException ? backoff : unreachable).Next();
                if (e.Message != said || _time.GetElapsedTime(saidAt) >= SayAgainAfter)
                {
                    Log.ReflectorFailed(_log, _resource.ToString(), wait.TotalMilliseconds, ExceptionText.Of(e));
                    (said, saidAt) = (e.Message, _time.GetTimestamp());
                }

                await _time.DelayAsync(wait, cancellation).OffContext();
            }
            catch (Exception) when (cancellation.IsCancellationRequested)
            {
                break; // a request that fails just as the informer stops is no failure of the informer
            }
        }

        cancellation.ThrowIfCancellationRequested();
    }

    private async Task ListAsync(bool expired, CancellationToken cancellation)
    {
        // The first list uses resourceVersion=0, which the watch cache may serve. After an expired version, only a consistent read is
        // certain to be newer than this cache.
        ListOptions options = Selection() with { ResourceVersion = expired ? "" : LastResourceVersion.Length > 0 ? LastResourceVersion
            : "0", Limit = expired ? 500 : 0 };
        KubeList list = await _client.ListAsync(_resource, _options.Namespace, options, CachedForm, cancellation).OffContext();
        await _changes.Writer.WriteAsync(new Change(ChangeKind.Replace, null, list.Items), cancellation).OffContext();
        LastResourceVersion = list.ResourceVersion;
    }

    /// <summary>Returns the object that the cache will hold, so that neither a list nor a relist holds a second copy of each.</summary>
    private KubeObject CachedForm(KubeObject listed)
    {
        KubeObject now = Transformed(listed).WithoutManagedFields();
        return Store.Get(now.Key) is { } cached && cached.Utf8.SequenceEqual(now.Utf8) ? cached : now;
    }

    private async Task WatchAsync(CancellationToken cancellation)
    {
        // A random timeout of 5 to 10 minutes, as in client-go, so that the watches of many clients do not end together.
        ListOptions options = Selection() with
        {
            ResourceVersion = LastResourceVersion, Bookmarks = true,
            Timeout = TimeSpan.FromSeconds(_random.NextInt(WatchSecondsMin, 2 * WatchSecondsMin)),
        };
        await foreach (WatchEvent e in _client.WatchAsync(_resource, _options.Namespace, options, cancellation).OffContext())
        {
            if (e.Type != WatchEventType.Bookmark)
            {
                KubeObject changed = Transformed(e.Object);
                int bytes = changed.Utf8.Length;
                await _changes.Writer.WriteAsync(
                    new Change(e.Type == WatchEventType.Deleted ? ChangeKind.Remove : ChangeKind.Put, changed, []), cancellation)
                    .OffContext();

                // A large object takes several places, so that the queue is bounded in bytes.
                for (; bytes > BytesPerPending; bytes -= BytesPerPending)
                {
                    await _changes.Writer.WriteAsync(Change.Wake, cancellation).OffContext();
                }
            }

            LastResourceVersion = e.Object.ResourceVersion;
        }
    }

    private KubeObject Transformed(KubeObject whole) => _options.Transform?.Invoke(whole) ?? whole;

    private ListOptions Selection() => new()
    {
        LabelSelector = _options.LabelSelector, FieldSelector = _options.FieldSelector, MetadataOnly = _options.MetadataOnly,
    };

    private async Task DispatchAsync(CancellationToken cancellation)
    {
        while (true)
        {
            // ReadAllAsync would leave an ISimulationContext.
            Change change = await _changes.Reader.ReadAsync(cancellation).OffContext();
            AcceptHandlers();
            switch (change.Kind)
            {
                case ChangeKind.Put:
                    Put(change.Object!);
                    break;
                case ChangeKind.Remove:
                    Remove(change.Object!);
                    break;
                case ChangeKind.Replace:
                    Replace(change.Items);
                    _synced.TrySetResult();
                    break;
                case ChangeKind.Wake:
                    break;
            }
        }
    }

    private void AcceptHandlers()
    {
        while (_newHandlers.Reader.TryRead(out InformerHandler? handler))
        {
            _handlers.Add(handler);
            foreach (KubeObject o in Store.List())
            {
                Tell(handler, o, h => h.OnAdded?.Invoke(o));
            }
        }
    }

    private void Put(KubeObject whole)
    {
        KubeObject now = whole.WithoutManagedFields();
        KubeObject? old = Store.Put(now);
        if (_shrinker is not null || Store.Count >= ShrinkFromCount)
        {
            ShrinkLater(now);
        }

        if (old is not null && old.Uid != now.Uid)
        {
            // The object was deleted and recreated while the watch was down: report a deletion and an addition.
            TellAll(old, h => h.OnDeleted?.Invoke(old));
            old = null;
        }

        if (old is null)
        {
            TellAll(now, h => h.OnAdded?.Invoke(now));
        }
        else if (old.ResourceVersion != now.ResourceVersion)
        {
            TellAll(now, h => h.OnUpdated?.Invoke(old, now));
        }
    }

    /// <summary>
    /// Shrinks each object soon after its handlers have seen it, before the GC promotes its parsed form. The timer shrinks
    /// those that are read again.
    /// </summary>
    private void ShrinkLater(KubeObject now)
    {
        _shrinker ??= _time.CreateTimer(_ => Store.Shrink(), null, ShrinkPeriod, ShrinkPeriod);
        _newest.Enqueue((now.Key, now.ResourceVersion));
        if (_newest.Count > ParsedNewestMax && _newest.Dequeue() is var (key, version) && Store.Get(key) is { } older
            && older.ResourceVersion == version)
        {
            older.Shrink();
        }
    }

    private void Remove(KubeObject last)
    {
        Store.Remove(last.Key);
        TellAll(last, h => h.OnDeleted?.Invoke(last));
    }

    private void Replace(IReadOnlyList<KubeObject> items)
    {
        HashSet<ObjectKey> present = [.. items.Select(i => i.Key)];
        foreach (KubeObject gone in Store.List().Where(o => !present.Contains(o.Key)))
        {
            Remove(gone);
        }

        foreach (KubeObject item in items)
        {
            Put(item);
        }
    }

    private void TellAll(KubeObject about, Action<InformerHandler> tell)
    {
        foreach (InformerHandler handler in _handlers)
        {
            Tell(handler, about, tell);
        }
    }

    private void Tell(InformerHandler handler, KubeObject about, Action<InformerHandler> tell)
    {
        try
        {
            tell(handler);
        }
        catch (Exception e)
        {
            Failures.Count("informer " + _resource.Resource);
            Log.HandlerFailed(_log, e, _resource.ToString(), about.Key.ToString());
        }
    }

    private enum ChangeKind
    {
        Put,
        Remove,
        Replace,
        Wake,
    }

    private readonly record struct Change(ChangeKind Kind, KubeObject? Object, IReadOnlyList<KubeObject> Items)
    {
        public static readonly Change Wake = new(ChangeKind.Wake, null, []);
    }
}
