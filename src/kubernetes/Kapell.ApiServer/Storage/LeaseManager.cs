using Kapell.Client;
using Kapell.Etcd.Client;
using Kapell.Machinery;

namespace Kapell.ApiServer.Storage;

/// <summary>
/// Grants etcd leases for objects with a TTL. Writes within a short window share one lease, because leases cost etcd more than keys.
/// </summary>
/// <remarks>Kubernetes: apiserver/pkg/storage/etcd3/lease_manager.go</remarks>
internal sealed class LeaseManager(IEtcdClient etcd, TimeProvider time, long reuseSecondsMax)
{
    private const double ReuseShare = 0.05;
    private const int ObjectsMax = 1000;
    private readonly SemaphoreSlim _one = new(1, 1);
    private readonly Dictionary<long, Current> _byTtl = [];

    /// <summary>Returns a lease that expires no sooner than <paramref name="timeToLive"/> from now.</summary>
    public async Task<long> GetAsync(TimeSpan timeToLive, CancellationToken cancellation)
    {
        long seconds = Math.Max(1, (long)timeToLive.TotalSeconds);
        long reuse = Math.Min(reuseSecondsMax, (long)(ReuseShare * seconds));
        await _one.WaitAsync(cancellation);
        try
        {
            DateTimeOffset now = time.GetSteadyNow();
            if (_byTtl.TryGetValue(seconds, out Current? current)
                && now.PlusSeconds(seconds) < current.Ends
                && now.PlusSeconds(seconds + reuse) >= current.Ends
                && current.Objects < ObjectsMax)
            {
                current.Objects++;
                return current.Id;
            }

            long id = await etcd.LeaseGrantAsync(seconds + reuse, cancellation);
            _byTtl[seconds] = new Current(id, now.PlusSeconds(seconds + reuse)) { Objects = 1 };
            return id;
        }
        finally
        {
            _one.Release();
        }
    }

    /// <summary>Stops reusing a lease that etcd reported as not found.</summary>
    public async Task ForgetAsync(long id, CancellationToken cancellation)
    {
        await _one.WaitAsync(cancellation);
        try
        {
            foreach ((long ttl, Current current) in _byTtl.Where(p => p.Value.Id == id).ToArray())
            {
                _byTtl.Remove(ttl);
            }
        }
        finally
        {
            _one.Release();
        }
    }

    private sealed record Current(long Id, DateTimeOffset Ends)
    {
        public int Objects { get; set; }
    }
}
