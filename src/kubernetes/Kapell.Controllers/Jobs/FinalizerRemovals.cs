using System.Collections.Concurrent;
using Kapell.Machinery;

namespace Kapell.Controllers.Jobs;

/// <summary>
/// Pods whose tracking finalizer was removed while the cache still shows it. The pod cache can lag seconds behind the Job cache, and such
/// pods would be counted repeatedly. Thread-safe.
/// </summary>
/// <remarks>Kubernetes: pkg/controller/job/tracking_utils.go</remarks>
internal sealed class FinalizerRemovals
{
    private readonly ConcurrentDictionary<string, bool> _uids = new(StringComparer.Ordinal);

    /// <summary>Records a pod. Call it before removing the finalizer, because the cache may see the removal at once.</summary>
    public void Add(string uid) => _uids[uid] = true;

    /// <summary>Forgets a pod, for example because removing its finalizer failed.</summary>
    public void Remove(string uid) => _uids.TryRemove(uid, out _);

    /// <summary>
    /// Returns the recorded UIDs. Call it before listing the pods: an entry can be dropped between listing and counting, while the list
    /// still shows the finalizer.
    /// </summary>
    public IReadOnlySet<string> Snapshot() => _uids.Keys.ToHashSet(StringComparer.Ordinal);

    /// <summary>Forgets a pod once the cache shows it deleted or without the finalizer.</summary>
    public void Seen(KubeObject pod, bool isGone)
    {
        if (isGone || !pod.HasTracking())
        {
            Remove(pod.Uid);
        }
    }
}
