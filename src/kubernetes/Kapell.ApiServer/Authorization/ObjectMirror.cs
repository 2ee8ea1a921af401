using System.Collections.Concurrent;
using Kapell.ApiServer.Http;
using Kapell.ApiServer.Registry;
using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.ApiServer.Authorization;

/// <summary>
/// An in-memory copy of one resource's objects, maintained by list and watch like an informer. It can lag behind the store, so
/// <see cref="FindAsync"/> reads the store on a miss. Listeners are called in order, from one task.
/// </summary>
/// <param name="only">The one object to mirror; null for all.</param>
internal sealed class ObjectMirror(ResourceDefinition resource, IObjectStore store, TimeProvider time, ObjectKey? only = null)
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan CatchUpPause = TimeSpan.FromMilliseconds(10);

    // Held while a change is applied and the listeners are notified.
    private readonly Lock _telling = new();
    private readonly ConcurrentDictionary<ObjectKey, KubeObject> _objects = new();
    private readonly TaskCompletionSource _synced = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly List<(Action<KubeObject> Set, Action<ObjectKey> Remove)> _listeners = [];
    private volatile bool _isBehind;
    private volatile int _steps;

    public ResourceDefinition Resource => resource;

    /// <summary>Completes when the initial list has been loaded.</summary>
    public Task Synced => _synced.Task;

    /// <summary>True while a change is being applied, and from a broken watch until the next list is applied.</summary>
    public bool IsBehind => _isBehind;

    /// <summary>Changes with each applied list or event.</summary>
    public int Steps => _steps;

    public IEnumerable<KubeObject> All => _objects.Values;

    /// <summary>Registers a listener. Must be called before <see cref="RunAsync"/>.</summary>
    public void Listen(Action<KubeObject> set, Action<ObjectKey> remove) => _listeners.Add((set, remove));

    public KubeObject? Find(ObjectKey key) => _objects.GetValueOrDefault(key);

    /// <summary>Finds an object in memory, or reads it from the store on a miss.</summary>
    public async ValueTask<KubeObject?> FindAsync(ObjectKey key, CancellationToken cancellation) =>
        Find(key) ?? await store.GetAsync(resource, key, cancellation);

    /// <summary>Waits until the mirror and its listeners have seen every object that is in the store now.</summary>
    public async Task CatchUpAsync(CancellationToken cancellation)
    {
        while (!Has((await store.ListAsync(resource, "", IsWanted, cancellation)).Items.Where(IsWanted)))
        {
            await time.DelayAsync(CatchUpPause, cancellation);
        }
    }

    /// <summary>Lists and watches for ever; returns only by cancellation.</summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        while (true)
        {
            cancellation.ThrowIfCancellationRequested();
            try
            {
                ObjectList list = await store.ListAsync(resource, only?.Namespace ?? "", IsWanted, cancellation);
                Replace([.. list.Items.Where(IsWanted)]);
                _synced.TrySetResult();
                (_isBehind, _steps) = (false, _steps + 1);
                await foreach (ObjectEvent change in store.WatchAsync(resource, only?.Namespace ?? "", list.ResourceVersion, cancellation))
                {
                    _isBehind = true;
                    Apply(change);
                    (_isBehind, _steps) = (false, _steps + 1);
                }
            }
            catch (StatusException)
            {
                // The revision was compacted (410) or the store is unavailable: relist after a pause. The cached objects stay usable.
            }
            finally
            {
                _isBehind = Synced.IsCompleted;
            }

            await time.DelayAsync(RetryPause, cancellation);
        }
    }

    private bool IsWanted(KubeObject o) => only is null || o.Key == only;

    private bool Has(IEnumerable<KubeObject> items)
    {
        lock (_telling)
        {
            return items.All(i => Find(i.Key)?.ResourceVersion == i.ResourceVersion);
        }
    }

    private void Replace(IReadOnlyList<KubeObject> items)
    {
        HashSet<ObjectKey> alive = [.. items.Select(i => i.Key)];
        foreach (ObjectKey gone in _objects.Keys.Where(k => !alive.Contains(k)).ToArray())
        {
            Remove(gone);
        }

        // An equal resourceVersion proves nothing: a restored store reuses revisions.
        foreach (KubeObject item in items)
        {
            Set(item);
        }
    }

    private void Apply(ObjectEvent change)
    {
        switch (change.Type)
        {
            case ObjectEventType.Added or ObjectEventType.Modified when change.Object is { } there && IsWanted(there):
                Set(there);
                break;
            case ObjectEventType.Deleted when change.Object is { } gone && IsWanted(gone):
                Remove(gone.Key);
                break;
        }
    }

    private void Set(KubeObject whole)
    {
        // Few pods are ever parsed, and until then they share their bytes with the watch cache.
        KubeObject obj = resource.StorageKey == "pods" ? whole : whole.WithoutManagedFields();
        lock (_telling)
        {
            _objects[obj.Key] = obj;
            _listeners.ForEach(l => l.Set(obj));
        }
    }

    private void Remove(ObjectKey key)
    {
        lock (_telling)
        {
            _objects.TryRemove(key, out _);
            _listeners.ForEach(l => l.Remove(key));
        }
    }
}
