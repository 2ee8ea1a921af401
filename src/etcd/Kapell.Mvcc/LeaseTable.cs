using Kapell.Base;

namespace Kapell.Mvcc;

/// <summary>The replicated state of a lease: its ID and granted TTL in seconds. Only the leader tracks its expiry.</summary>
public readonly record struct LeaseInfo(long Id, long Ttl);

/// <summary>
/// The leases and the keys attached to them. Grants and revocations are applied from the log. Only the leader tracks expiry
/// (<see cref="Promote"/>) and proposes the revocations. Callers pass the time in milliseconds of a monotonic clock.
/// </summary>
/// <remarks>etcd: server/lease/lessor.go</remarks>
public sealed class LeaseTable
{
    // etcd: server/lease/lessor.go expiredLeaseRetryInterval
    private const long RevokeRetryMilliseconds = 3000;
    private const long Never = long.MaxValue;

    // etcd: server/lease/lessor.go defaultLeaseCheckpointInterval
    private const long RememberMilliseconds = 5 * 60 * 1000;

    private readonly Dictionary<long, Lease> _leases = [];
    private readonly PriorityQueue<long, long> _byExpiry = new();
    private readonly PriorityQueue<long, long> _byRemembering = new();
    private bool _primary;

    /// <summary>The number of existing leases.</summary>
    public int Count => _leases.Count;

    /// <summary>The number of leases granted since this table was created.</summary>
    public long Granted { get; private set; }

    /// <summary>The histogram of granted TTLs, in seconds.</summary>
    public Histogram Ttls { get; } = Histogram.Exponential(1, 2, 24); // etcd: server/lease/metrics.go

    /// <summary>The number of leases revoked since this table was created, including expired ones.</summary>
    public long Revoked { get; private set; }

    /// <summary>The number of successful renewals since this table was created.</summary>
    public long Renewed { get; private set; }

    /// <summary>All leases, sorted by ID.</summary>
    public IReadOnlyList<LeaseInfo> All() => [.. _leases.Values.OrderBy(l => l.Id).Select(l => new LeaseInfo(l.Id, l.Ttl))];

    /// <summary>True if the lease exists.</summary>
    public bool Contains(long id) => _leases.ContainsKey(id);

    /// <summary>The leases that have a checkpointed remaining TTL, with that TTL in seconds, sorted by ID.</summary>
    public IReadOnlyList<(long Id, long Remaining)> Remembered() =>
        [.. _leases.Values.Where(static l => l.Remaining > 0).OrderBy(static l => l.Id).Select(static l => (l.Id, l.Remaining))];

    /// <summary>
    /// Applies a lease checkpoint: the remaining TTL in seconds, or 0 for the full TTL. A new leader starts from it, so leader changes
    /// alone cannot keep a lease alive.
    /// </summary>
    /// <remarks>etcd: server/lease/lessor.go Checkpoint</remarks>
    public void Remember(long id, long remainingSeconds)
    {
        if (_leases.TryGetValue(id, out Lease? lease) && remainingSeconds >= 0)
        {
            lease.Remaining = Math.Min(remainingSeconds, lease.Ttl);
        }
    }

    /// <summary>True if the lease has a checkpointed remaining TTL, which a renewal must clear.</summary>
    public bool IsRemembered(long id) => _leases.TryGetValue(id, out Lease? lease) && lease.Remaining > 0;

    /// <summary>
    /// Collects up to <paramref name="max"/> lease checkpoints that are due. Long leases are checkpointed every five minutes.
    /// </summary>
    public void CollectToRemember(long now, int max, List<(long Id, long Remaining)> into)
    {
        while (max > 0 && _byRemembering.TryPeek(out long id, out long due) && due <= now)
        {
            _byRemembering.Dequeue();
            if (!_leases.TryGetValue(id, out Lease? lease) || lease.ExpiryMilliseconds <= now)
            {
                continue;
            }

            long remaining = (lease.ExpiryMilliseconds - now + 999) / 1000;
            if (remaining < lease.Ttl)
            {
                into.Add((id, remaining));
                max--;
            }

            ScheduleRemembering(lease, now);
        }
    }

    /// <summary>Creates a lease; false if the ID is already in use.</summary>
    public bool Grant(long id, long ttlSeconds, long now)
    {
        Check.That(id != 0 && ttlSeconds > 0);
        Lease lease = new(id, ttlSeconds);
        if (!_leases.TryAdd(id, lease))
        {
            return false;
        }

        Granted++;
        Ttls.Observe(ttlSeconds);
        if (_primary)
        {
            Extend(lease, now);
            _byExpiry.Enqueue(id, lease.ExpiryMilliseconds);
            ScheduleRemembering(lease, now);
        }

        return true;
    }

    /// <summary>
    /// Starts tracking expiry, because this member has become leader. Each lease restarts with its checkpointed remaining TTL, or else its
    /// full TTL.
    /// </summary>
    /// <param name="grace">Extra milliseconds for each lease, covering renewals that the deposed leader may still have granted.</param>
    public void Promote(long now, long grace = 0)
    {
        _primary = true;
        _byExpiry.Clear();
        _byRemembering.Clear();
        foreach (Lease lease in _leases.Values)
        {
            lease.ExpiryMilliseconds = now + grace + ((lease.Remaining > 0 ? lease.Remaining : lease.Ttl) * 1000);
            _byExpiry.Enqueue(lease.Id, lease.ExpiryMilliseconds);
            ScheduleRemembering(lease, now);
        }
    }

    /// <summary>Stops tracking expiry, because this member is no longer the leader.</summary>
    public void Demote()
    {
        _primary = false;
        _byExpiry.Clear();
        _byRemembering.Clear();
        foreach (Lease lease in _leases.Values)
        {
            lease.ExpiryMilliseconds = Never;
        }
    }

    /// <summary>Restarts the lease's TTL and returns it; -1 if the lease does not exist or has expired. Only on the leader.</summary>
    public long Renew(long id, long now)
    {
        Check.That(_primary);
        if (!_leases.TryGetValue(id, out Lease? lease) || lease.ExpiryMilliseconds <= now)
        {
            return -1;
        }

        // The expiry queue keeps the old deadline; CollectExpired requeues the lease when it reaches that.
        Renewed++;
        Extend(lease, now);
        return lease.Ttl;
    }

    /// <summary>Gets the granted and the remaining TTL in seconds; false if the lease does not exist.</summary>
    public bool TryGetTimes(long id, long now, out long granted, out long remaining)
    {
        granted = 0;
        remaining = -1;
        if (!_leases.TryGetValue(id, out Lease? lease))
        {
            return false;
        }

        granted = lease.Ttl;
        // Clamp to the TTL, so clients do not rely on the grace period that a new leader adds.
        remaining = lease.ExpiryMilliseconds == Never ? lease.Ttl : Math.Clamp((lease.ExpiryMilliseconds - now) / 1000, 0, lease.Ttl);
        return true;
    }

    /// <summary>False if no lease can expire by this time.</summary>
    public bool MayExpireBy(long time) => _byExpiry.TryPeek(out _, out long due) && due <= time;

    /// <summary>
    /// Collects up to <paramref name="max"/> expired leases. A lease that is still not revoked three seconds later is collected again.
    /// </summary>
    public void CollectExpired(long now, int max, List<long> into)
    {
        while (max > 0 && _byExpiry.TryPeek(out long id, out long due) && due <= now)
        {
            _byExpiry.Dequeue();
            if (!_leases.TryGetValue(id, out Lease? lease))
            {
                continue;
            }

            if (lease.ExpiryMilliseconds > now)
            {
                _byExpiry.Enqueue(id, lease.ExpiryMilliseconds);
                continue;
            }

            into.Add(id);
            _byExpiry.Enqueue(id, now + RevokeRetryMilliseconds);
            max--;
        }
    }

    /// <summary>
    /// Attaches a key to a lease; idempotent. An unknown lease is ignored: a key imported from etcd may refer to a lease that no longer
    /// exists, and a put with ignore_lease repeats that ID.
    /// </summary>
    internal void Attach(long id, nint key)
    {
        if (_leases.TryGetValue(id, out Lease? lease))
        {
            lease.Keys.Add(key);
        }
    }

    /// <summary>Detaches a key from a lease. Does nothing if the lease no longer exists, or its ID has been reused.</summary>
    internal void Detach(long id, nint key)
    {
        if (_leases.TryGetValue(id, out Lease? lease))
        {
            lease.Keys.Remove(key);
        }
    }

    /// <summary>The index entries of the keys attached to a lease; empty for an unknown lease.</summary>
    internal nint[] KeysOf(long id) => _leases.TryGetValue(id, out Lease? lease) ? [.. lease.Keys] : [];

    internal void Remove(long id)
    {
        Revoked++;
        Check.That(_leases.Remove(id, out Lease? lease) && lease.Keys.Count == 0);
    }

    // A lease that expires within the checkpoint interval is not worth a log entry.
    private void ScheduleRemembering(Lease lease, long now)
    {
        if (lease.ExpiryMilliseconds - now > RememberMilliseconds)
        {
            _byRemembering.Enqueue(lease.Id, now + RememberMilliseconds);
        }
    }

    private static void Extend(Lease lease, long now) => lease.ExpiryMilliseconds = now + (lease.Ttl * 1000);

    private sealed class Lease(long id, long ttl)
    {
        public long Id { get; } = id;

        public long Ttl { get; } = ttl;

        public long ExpiryMilliseconds { get; set; } = Never;

        /// <summary>The remaining TTL in seconds at the last lease checkpoint; 0 for the full TTL.</summary>
        public long Remaining { get; set; }

        public HashSet<nint> Keys { get; } = [];
    }
}
