namespace Kapell.Etcd.Server.Services;

/// <summary>Counts what the watch streams do, for the metrics.</summary>
public sealed class WatchCounts
{
    private int _streams;
    private int _slow;
    private long _events;

    /// <summary>The number of open watch streams.</summary>
    public int Streams => Volatile.Read(ref _streams);

    /// <summary>The number of unsynced watchers, which read history because they fell behind or started in the past.</summary>
    public int Slow => Volatile.Read(ref _slow);

    /// <summary>The total number of events sent.</summary>
    public long Events => Interlocked.Read(ref _events);

    /// <summary>Adjusts the number of open watch streams.</summary>
    public void Stream(int change) => Interlocked.Add(ref _streams, change);

    /// <summary>Adjusts the number of unsynced watchers.</summary>
    public void Lagging(int change) => Interlocked.Add(ref _slow, change);

    /// <summary>Adds to the number of events sent.</summary>
    public void Sent(int events) => Interlocked.Add(ref _events, events);
}
