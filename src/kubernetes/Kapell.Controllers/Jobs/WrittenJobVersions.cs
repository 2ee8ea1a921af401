using System.Collections.Concurrent;
using System.Globalization;
using Kapell.Machinery;

namespace Kapell.Controllers.Jobs;

/// <summary>
/// The resource version of this process's last write to each Job or CronJob. A stale cached Job shows too few finished pods and would cause
/// extra pods. Entries expire after a minute, because versions can go back when the store is restored from a backup. Thread-safe.
/// </summary>
internal sealed class WrittenJobVersions(TimeProvider time)
{
    private static readonly TimeSpan Lifetime = TimeSpan.FromMinutes(1);
    private readonly ConcurrentDictionary<ObjectKey, (long Version, long At)> _written = new();

    public void Add(KubeObject job) => _written[job.Key] = (VersionOf(job), time.GetTimestamp());

    /// <summary>True if the cached object is older than the last write.</summary>
    /// <param name="cached">The Job or CronJob from the informer cache.</param>
    public bool IsBehind(KubeObject cached)
    {
        if (!_written.TryGetValue(cached.Key, out (long Version, long At) last))
        {
            return false;
        }

        if (VersionOf(cached) < last.Version && time.GetElapsedTime(last.At) < Lifetime)
        {
            return true;
        }

        _written.TryRemove(KeyValuePair.Create(cached.Key, last));
        return false;
    }

    public void Forget(ObjectKey job) => _written.TryRemove(job, out _);

    private static long VersionOf(KubeObject job) =>
        long.TryParse(job.ResourceVersion, NumberStyles.None, CultureInfo.InvariantCulture, out long version) ? version : 0;
}
