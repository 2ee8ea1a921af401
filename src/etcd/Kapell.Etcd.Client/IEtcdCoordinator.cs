namespace Kapell.Etcd.Client;

/// <summary>The locks, elections and caches of an <see cref="EtcdClient"/> as interfaces, which tests can replace.</summary>
public interface IEtcdCoordinator
{
    /// <summary>Waits for a lock, however long others hold it. The lock outlives a dead holder by at most 15 seconds.</summary>
    Task<IEtcdLock> AcquireLockAsync(string name, CancellationToken cancellation = default);

    /// <summary>Acquires a lock if it is free or becomes free in time. Returns null if it is still held by another owner.</summary>
    /// <param name="wait">How long to wait for the holders before this one; may be zero or infinite.</param>
    /// <param name="timeToLive">How long the lock outlives a dead holder, in whole seconds.</param>
    Task<IEtcdLock?> TryAcquireLockAsync(string name, TimeSpan wait, TimeSpan timeToLive, CancellationToken cancellation = default);

    /// <inheritdoc cref="EtcdCache.StartAsync"/>
    Task<IEtcdCache> StartCacheAsync(string prefix, CancellationToken cancellation = default);

    /// <summary>Returns the election of this name, without taking part in it.</summary>
    IEtcdElection Election(string name);
}

/// <summary>A held distributed lock, or the leadership of an election. Disposing releases it. See <see cref="EtcdLock"/>.</summary>
public interface IEtcdLock : IAsyncDisposable, IDisposable
{
    /// <inheritdoc cref="EtcdLock.Key"/>
    string Key { get; }

    /// <inheritdoc cref="EtcdLock.FencingToken"/>
    long FencingToken { get; }

    /// <inheritdoc cref="EtcdLock.Lost"/>
    CancellationToken Lost { get; }

    /// <inheritdoc cref="EtcdLock.LostReason"/>
    Exception? LostReason { get; }

    /// <inheritdoc cref="EtcdLock.IsHeld"/>
    EtcdCompare IsHeld();
}

/// <summary>A leader election among all processes that use the same name. See <see cref="EtcdElection"/>.</summary>
public interface IEtcdElection
{
    /// <inheritdoc cref="EtcdElection.CampaignAsync"/>
    Task<IEtcdLock> CampaignAsync(string candidate, CancellationToken cancellation = default);

    /// <inheritdoc cref="EtcdElection.RunAsync"/>
    Task RunAsync(string candidate, Func<IEtcdLock, CancellationToken, Task> lead, CancellationToken stopping);

    /// <inheritdoc cref="EtcdElection.GetLeaderAsync"/>
    Task<string?> GetLeaderAsync(CancellationToken cancellation = default);

    /// <inheritdoc cref="EtcdElection.ObserveAsync"/>
    IAsyncEnumerable<string?> ObserveAsync(CancellationToken cancellation = default);
}

/// <summary>A copy in memory of all keys below a prefix. See <see cref="EtcdCache"/>.</summary>
public interface IEtcdCache : IAsyncDisposable, IDisposable
{
    /// <inheritdoc cref="EtcdCache.Current"/>
    EtcdSnapshot Current { get; }

    /// <inheritdoc cref="EtcdCache.ReadAllAsync"/>
    IAsyncEnumerable<EtcdSnapshot> ReadAllAsync(CancellationToken cancellation = default);

    /// <inheritdoc cref="EtcdCache.WaitUntilAsync"/>
    Task<EtcdSnapshot> WaitUntilAsync(Func<EtcdSnapshot, bool> holds, CancellationToken cancellation = default);
}
