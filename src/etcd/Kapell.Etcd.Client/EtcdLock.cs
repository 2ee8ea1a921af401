using System.Runtime.CompilerServices;
using System.Text;

namespace Kapell.Etcd.Client;

/// <summary>
/// A held distributed lock, or the leadership of an election. Disposing releases it. Waiters get the lock in the order of their arrival,
/// and it excludes those of <c>etcdctl lock</c> and etcd's Go client. The lock is not reentrant.
/// </summary>
/// <remarks>
/// Each waiter writes <c>NAME/LEASE</c>, and the oldest key below <c>NAME/</c> holds the lock. Keep other keys, and the names of other
/// locks, out of that prefix.
/// </remarks>
/// <example>
/// <code>
/// await using EtcdLock held = await EtcdLock.AcquireAsync(etcd, "locks/report");
/// await WriteReportAsync(held.Lost);
/// </code>
/// </example>
public sealed class EtcdLock : IEtcdLock
{
    private readonly EtcdSession _session;
    private readonly Task _guarding;

    private EtcdLock(EtcdClient client, EtcdSession session, string key, long created)
    {
        (_session, Key, FencingToken) = (session, key, created);
        _guarding = GuardAsync(client);
    }

    /// <summary>The key in the store that represents this holder.</summary>
    public string Key { get; }

    /// <summary>A number that is greater for each later holder of the lock. Other systems can refuse writes with an older one.</summary>
    public long FencingToken { get; }

    /// <summary>
    /// Cancelled when the lock is released or lost: its key or lease was deleted, or the store was unreachable for nine tenths of the time
    /// to live. A paused process notices late, so guard writes with <see cref="IsHeld"/>.
    /// </summary>
    public CancellationToken Lost => _session.Lost;

    /// <summary>Why <see cref="Lost"/> is cancelled. Null while the lock is held.</summary>
    public Exception? LostReason => _session.LostReason;

    /// <inheritdoc cref="AcquireAsync(EtcdClient, string, TimeSpan?, CancellationToken)"/>
    [OverloadResolutionPriority(-1)]
    public static Task<EtcdLock> AcquireAsync(EtcdClient client, string name, CancellationToken cancellation) =>
        AcquireAsync(client, name, null, cancellation);

    /// <summary>Waits for a lock, however long others hold it.</summary>
    /// <param name="timeToLive">How long the lock outlives a dead holder, in whole seconds. The default is 15 seconds.</param>
    /// <exception cref="EtcdException">The store refused, or was unreachable for so long that the place in the queue is lost.</exception>
    public static async Task<EtcdLock> AcquireAsync(EtcdClient client, string name, TimeSpan? timeToLive = null,
        CancellationToken cancellation = default) =>
        (await QueueAsync(client, name, "", timeToLive, Timeout.InfiniteTimeSpan, cancellation).ConfigureAwait(false))!;

    /// <summary>Acquires a lock if it is free. Returns null if it is held by another owner.</summary>
    [OverloadResolutionPriority(-1)]
    public static Task<EtcdLock?> TryAcquireAsync(EtcdClient client, string name, CancellationToken cancellation) =>
        TryAcquireAsync(client, name, TimeSpan.Zero, null, cancellation);

    /// <summary>Acquires a lock if it is free or becomes free in time. Returns null if it is still held by another owner.</summary>
    /// <param name="wait">How long to wait for the holders before this one. The default, zero, does not wait.</param>
    /// <param name="timeToLive">How long the lock outlives a dead holder, in whole seconds. The default is 15 seconds.</param>
    /// <exception cref="EtcdException">The store refused, or was unreachable for so long that the place in the queue is lost.</exception>
    public static Task<EtcdLock?> TryAcquireAsync(EtcdClient client, string name, TimeSpan wait = default, TimeSpan? timeToLive = null,
        CancellationToken cancellation = default) => QueueAsync(client, name, "", timeToLive, wait, cancellation);

    /// <summary>The condition for a transaction that this holder still has the lock, which the store checks with the write.</summary>
    public EtcdCompare IsHeld() => new(EtcdCompareTarget.CreateRevision, Encoding.UTF8.GetBytes(Key), FencingToken);

    /// <summary>Cancels <see cref="Lost"/> and releases the lock. If the store is unreachable, the lock is left to expire.</summary>
    public async ValueTask DisposeAsync()
    {
        await _session.DisposeAsync().ConfigureAwait(false);
        await _guarding.ConfigureAwait(false);
    }

    /// <inheritdoc cref="DisposeAsync"/>
    public void Dispose() => _session.Dispose();

    internal static async Task<EtcdLock?> QueueAsync(EtcdClient client, string name, string value, TimeSpan? timeToLive, TimeSpan wait,
        CancellationToken cancellation)
    {
        ArgumentNullException.ThrowIfNull(client);
        ArgumentException.ThrowIfNullOrEmpty(name);
        using CancellationTokenSource patience = new(wait, client.Time);
        EtcdSession session = await EtcdSession.StartAsync(client, timeToLive, cancellation).ConfigureAwait(false);
        EtcdLock? held = null;
        try
        {
            using CancellationTokenSource alive = CancellationTokenSource.CreateLinkedTokenSource(cancellation, session.Lost);
            string key = $"{name}/{session.Lease:x}";
            long created = await client.PutAsync(key, value, session.Lease, alive.Token).ConfigureAwait(false);
            if (await WaitForTurnAsync(client, name, created, patience.Token, alive.Token).ConfigureAwait(false))
            {
                held = new EtcdLock(client, session, key, created);
            }

            return held;
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested && session.LostReason is { } reason)
        {
            throw PlaceLost(name, reason);
        }
        finally
        {
            if (held is null)
            {
                await session.DisposeAsync().ConfigureAwait(false);
            }
        }
    }

    /// <summary>Each waiter watches only its predecessor, so a release wakes one of them.</summary>
    private static async Task<bool> WaitForTurnAsync(EtcdClient client, string name, long created, CancellationToken patience,
        CancellationToken alive)
    {
        using CancellationTokenSource waiting = CancellationTokenSource.CreateLinkedTokenSource(alive, patience);
        EtcdRange all = new EtcdKey(name + "/").GetPrefix().Range with { KeysOnly = true };
        while (true)
        {
            EtcdRangeResult queue = await client.RangeAsync(all, alive).ConfigureAwait(false);
            if (!queue.Entries.Any(e => e.CreateRevision == created))
            {
                throw PlaceLost(name, null);
            }

            EtcdEntry[] ahead = [.. queue.Entries.Where(e => e.CreateRevision < created)];
            if (ahead.Length == 0)
            {
                return true;
            }

            try
            {
                EtcdEntry predecessor = ahead.MaxBy(static e => e.CreateRevision);
                await UntilDeletedAsync(client, predecessor.KeyText(), predecessor.CreateRevision, waiting.Token).ConfigureAwait(false);
            }
            catch (OperationCanceledException) when (!alive.IsCancellationRequested)
            {
                return false;
            }
        }
    }

    private static async Task UntilDeletedAsync(EtcdClient client, string key, long created, CancellationToken cancellation)
    {
        while (true)
        {
            try
            {
                await PrefixFollower.FollowAsync(client, key, cancellation)
                    .UntilAsync(s => s.Entries.GetValueOrDefault(key).CreateRevision != created).ConfigureAwait(false);
                return;
            }
            catch (EtcdException e) when (e.IsOfMember)
            {
                // The session decides how long an outage may last: its end cancels this wait.
                await Task.Delay(TimeSpan.FromMilliseconds(100), client.Time, cancellation).ConfigureAwait(false);
            }
        }
    }

    private static EtcdException PlaceLost(string name, Exception? reason) => new(EtcdErrorKind.LeaseNotFound,
        $"the place in the queue for {name} is lost: {reason?.Message ?? "its key was deleted"}; queue again", reason);

    private async Task GuardAsync(EtcdClient client)
    {
        Exception reason;
        try
        {
            await UntilDeletedAsync(client, Key, FencingToken, Lost).ConfigureAwait(false);
            reason = new EtcdException(EtcdErrorKind.LeaseNotFound, $"the key {Key} was deleted, or its lease has ended");
        }
        catch (Exception e)
        {
            // A deletion would go unnoticed once the watch has failed, so treat the lock as lost. The session keeps an earlier reason.
            reason = e;
        }

        await _session.LoseAsync(reason).ConfigureAwait(false);
    }
}
