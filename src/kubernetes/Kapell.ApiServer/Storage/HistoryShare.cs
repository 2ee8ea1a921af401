namespace Kapell.ApiServer.Storage;

/// <summary>
/// Keeps the events of all watch caches within one share of the memory. The largest history shrinks first, so that a flood of one
/// resource does not expire the watches of the others. Not thread-safe.
/// </summary>
internal sealed class HistoryShare(long bytesMax, Func<ICollection<ResourceCache>> caches)
{
    private const int Steps = 32; // The caches are added up, and shrunk, in this many parts of the share.

    private long _grown;

    /// <summary>Reports by how much an event has changed a cache's <see cref="ResourceCache.HistoryBytes"/>.</summary>
    public void Grown(long bytes)
    {
        long step = bytesMax / Steps;
        _grown += Math.Max(0, bytes);
        if (_grown < step)
        {
            return;
        }

        _grown = 0;
        ICollection<ResourceCache> all = caches();
        while (all.Sum(static cache => cache.HistoryBytes) > bytesMax - step)
        {
            ResourceCache largest = all.MaxBy(static cache => cache.HistoryBytes)!;
            largest.ShrinkHistory(largest.HistoryBytes - step);
        }
    }
}
