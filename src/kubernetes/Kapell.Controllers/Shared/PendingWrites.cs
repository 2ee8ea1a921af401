using System.Collections.Concurrent;
using System.Globalization;
using Kapell.Client;
using Kapell.Client.Informers;
using Kapell.Client.Queues;
using Kapell.Machinery;

namespace Kapell.Controllers.Shared;

/// <summary>
/// The writes to an owner's children that the cache may not show yet. A sync on such a cache would spend maxUnavailable or maxSurge twice.
/// Writes are recorded before they are sent, because a request whose response is lost may have succeeded. Thread-safe.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/util/consistency</remarks>
internal sealed class PendingWrites(KubeClient client, Informer children)
{
    /// <summary>The result of a sync that waits for the cache. The watch usually requeues the owner sooner.</summary>
    public static readonly ReconcileResult Wait = new(TimeSpan.FromSeconds(1));

    private readonly ConcurrentDictionary<ObjectKey, ConcurrentQueue<(ObjectKey Child, long? Before)>> _byOwner = new();
    private readonly ConcurrentDictionary<ObjectKey, bool> _waiting = new();

    public void Creating(KubeObject owner, string name) => Add(owner, new ObjectKey(owner.Namespace, name), null);

    public void Changing(KubeObject owner, KubeObject child) => Add(owner, child.Key, VersionOf(child));

    /// <summary>True from a sync's question about the owner's writes until the cache shows them.</summary>
    public bool IsWaiting(ObjectKey owner) => _waiting.ContainsKey(owner);

    public void Forget(ObjectKey owner)
    {
        _byOwner.TryRemove(owner, out _);
        _waiting.TryRemove(owner, out _);
    }

    /// <summary>True if the cache lacks a write. The API server is asked only about a child that the cache shows unchanged.</summary>
    public async Task<bool> IsCacheBehindAsync(ObjectKey owner, CancellationToken cancellation)
    {
        if (!_byOwner.TryGetValue(owner, out ConcurrentQueue<(ObjectKey, long?)>? writes))
        {
            return false;
        }

        _waiting[owner] = true;
        while (writes.TryPeek(out (ObjectKey Child, long? Before) write))
        {
            long? cached = VersionOf(children.Get(write.Child));
            bool isUnchanged = cached == write.Before || cached < write.Before;
            if (isUnchanged && VersionOf(await client.FindAsync(children.Resource, write.Child, cancellation)) != cached)
            {
                return true;
            }

            writes.TryDequeue(out _);
        }

        Forget(owner);
        return false;
    }

    private void Add(KubeObject owner, ObjectKey child, long? before) =>
        _byOwner.GetOrAdd(owner.Key, static _ => new()).Enqueue((child, before));

    private static long? VersionOf(KubeObject? child) =>
        child is null ? null : long.Parse(child.ResourceVersion, CultureInfo.InvariantCulture);
}
