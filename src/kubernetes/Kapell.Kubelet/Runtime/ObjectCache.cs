using Kapell.Client;
using Kapell.Machinery;

namespace Kapell.Kubelet.Runtime;

/// <summary>
/// The objects that this node's pods use. Callers within two seconds share one request. While the API server fails or is silent, they get
/// its last answer, so that containers restart and volumes keep their files. Thread-safe.
/// </summary>
internal sealed class ObjectCache(KubeClient client, TimeProvider time)
{
    private static readonly TimeSpan FreshFor = TimeSpan.FromSeconds(2), Patience = TimeSpan.FromSeconds(10);

    /// <summary>The time after which an unused object is dropped. A running pod uses its objects about once a minute.</summary>
    private static readonly TimeSpan UnusedMax = TimeSpan.FromMinutes(5);
    private readonly Lock _lock = new(); // guards _entries and _prunedAt
    private readonly Dictionary<(GroupVersionResource, ObjectKey), Entry> _entries = [];
    private long _prunedAt = time.GetTimestamp();

    /// <summary>True after a request has timed out, until the next answer. Meanwhile callers get the last answer without waiting.</summary>
    private volatile bool _isSilent;

    /// <returns>Null if the object does not exist.</returns>
    public async Task<KubeObject?> GetAsync(GroupVersionResource resource, ObjectKey key, CancellationToken cancellation)
    {
        Entry entry = Use(resource, key, isPrefetch: false);
        if (entry.Answered is not { } former)
        {
            return await entry.Request.WaitAsync(cancellation);
        }

        try
        {
            return await entry.Request.WaitAsync(_isSilent ? TimeSpan.Zero : Patience, time, cancellation);
        }
        catch (Exception e) when (e is HttpRequestException or TimeoutException or IOException or StatusException { Code: not 403 })
        {
            _isSilent |= !entry.Request.IsCompleted;
            return await former;
        }
    }

    /// <summary>Refreshes the answer for a later outage. No caller shares this request, which may precede a change.</summary>
    public void Prefetch(GroupVersionResource resource, ObjectKey key) => Use(resource, key, isPrefetch: true);

    /// <summary>Marks an object as used, and requests it unless a request is under way or has just been answered.</summary>
    private Entry Use(GroupVersionResource resource, ObjectKey key, bool isPrefetch)
    {
        lock (_lock)
        {
            long now = time.GetTimestamp();
            Entry? entry = _entries.GetValueOrDefault((resource, key));
            bool isAnswered = entry is { Request.IsCompletedSuccessfully: true };
            bool isFresh = isAnswered && time.GetElapsedTime(entry!.AskedAt, now) < FreshFor;
            if (entry is null || (entry.Request.IsCompleted && !isFresh) || (entry.IsPrefetch && !isPrefetch))
            {
                Task<KubeObject?>? answered = isAnswered ? entry!.Request : entry?.Answered;
                entry = new Entry(RequestAsync(resource, key), isPrefetch, answered, AskedAt: now, UsedAt: now);
            }

            return _entries[(resource, key)] = entry with { UsedAt = now };
        }
    }

    private async Task<KubeObject?> RequestAsync(GroupVersionResource resource, ObjectKey key)
    {
        KubeObject? found;
        try
        {
            found = await client.GetAsync(resource, key, CancellationToken.None); // shared by callers; the client has a deadline
        }
        catch (StatusException e) when (e.IsNotFound)
        {
            found = null;
        }

        _isSilent = false;
        lock (_lock)
        {
            Prune(); // only beside a server that can give the objects again
        }

        return found;
    }

    private void Prune()
    {
        if (time.GetElapsedTime(_prunedAt) < UnusedMax / 5)
        {
            return;
        }

        _prunedAt = time.GetTimestamp();
        foreach ((GroupVersionResource, ObjectKey) unused in _entries.Where(e => time.GetElapsedTime(e.Value.UsedAt) > UnusedMax)
            .Select(static e => e.Key).ToArray())
        {
            _entries.Remove(unused);
        }
    }

    /// <param name="Request">The newest request.</param>
    /// <param name="Answered">The last request before it that succeeded; null if none did.</param>
    private sealed record Entry(Task<KubeObject?> Request, bool IsPrefetch, Task<KubeObject?>? Answered, long AskedAt, long UsedAt);
}
