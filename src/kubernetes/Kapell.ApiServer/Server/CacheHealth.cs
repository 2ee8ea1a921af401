using System.Collections.Concurrent;
using Kapell.ApiServer.Authorization;
using Kapell.ApiServer.Storage;
using Kapell.Machinery;

namespace Kapell.ApiServer.Server;

/// <summary>
/// The health check <c>watch-cache</c>: fails if a cache has been behind a store that answers, and has not moved, for a minute. It never
/// waits for a cache, so a busy server passes.
/// </summary>
/// <param name="copies">The objects that authorizers and admission read, which follow the watch caches.</param>
internal sealed class CacheHealth(StoreMirror mirror, IReadOnlyList<ObjectMirror> copies, TimeProvider time)
{
    private static readonly TimeSpan StandstillMax = TimeSpan.FromMinutes(1);

    // Below a probe's default timeout, so that /livez?exclude=etcd passes while the store hangs.
    private static readonly TimeSpan StorePatience = TimeSpan.FromMilliseconds(500);
    private readonly ConcurrentDictionary<object, (long Position, long Since)> _behind = new();

    /// <returns>The failure, or null.</returns>
    public async Task<string?> CheckAsync(CancellationToken cancellation)
    {
        using CancellationTokenSource late = new(StorePatience, time);
        using CancellationTokenSource either = CancellationTokenSource.CreateLinkedTokenSource(cancellation, late.Token);
        try
        {
            foreach (StoreMirror caches in (mirror.Others?.Values ?? []).Prepend(mirror).Distinct())
            {
                if (StandsStill(caches, await caches.IsBehindAsync(either.Token), caches.Revision))
                {
                    return $"the watch cache stands still at revision {caches.Revision}, behind the store";
                }
            }
        }
        catch (Exception e) when (e is StatusException or OperationCanceledException && !cancellation.IsCancellationRequested)
        {
            return null; // The check "etcd" reports a store that does not answer.
        }

        ObjectMirror? frozen = copies.FirstOrDefault(copy => StandsStill(copy, mirror.IsReady && copy.IsBehind, copy.Steps));
        return frozen is null ? null : $"the cached {frozen.Resource.Plural} of authorization and admission stand still";
    }

    private bool StandsStill(object cache, bool isBehind, long position)
    {
        if (!isBehind)
        {
            _behind.TryRemove(cache, out _);
            return false;
        }

        if (_behind.TryGetValue(cache, out (long Position, long Since) seen) && seen.Position == position)
        {
            return time.GetElapsedTime(seen.Since) > StandstillMax;
        }

        _behind[cache] = (position, time.GetTimestamp());
        return false;
    }
}
