using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Machine;

namespace Kapell.Sim.World;

/// <summary>
/// Checks that no lease expires before its TTL has passed since its grant or its last renewal by the newest leader, allowing for that
/// leader's clock drift. The end of the run checks that leases expire at all.
/// </summary>
internal sealed class LeaseClock(Simulation sim)
{
    private readonly Dictionary<long, (long AliveUntil, bool Wanted)> _leases = [];

    public int Expired { get; private set; }

    /// <summary>Records a grant requested at time <paramref name="asked"/>, in microseconds; the TTL cannot start earlier.</summary>
    public void Asked(long id, long ttlSeconds, long asked) => _leases[id] = (asked + (ttlSeconds * 1_000_000), false);

    public void Renewed(long id, long ttlSeconds)
    {
        if (_leases.TryGetValue(id, out (long AliveUntil, bool Wanted) lease))
        {
            _leases[id] = (Math.Max(lease.AliveUntil, sim.EventQueue.Now + (ttlSeconds * 1_000_000)), lease.Wanted);
        }
    }

    /// <summary>Records that a client has requested the lease's revocation.</summary>
    public void Revoked(long id) => _leases[id] = (0, true);

    public void Applied(Command command)
    {
        if (command.Request is not LeaseRevokeRequest revoke || command.Id != 0
            || !_leases.TryGetValue(revoke.ID, out (long AliveUntil, bool Wanted) lease))
        {
            return;
        }

        Expired++;
        if (sim.EventQueue.Now < lease.AliveUntil - (lease.AliveUntil / 1_000_000 * sim.Options.ClockDriftMillionths))
        {
            throw sim.Fail($"lease {revoke.ID} ended {(lease.AliveUntil - sim.EventQueue.Now) / 1000} ms before its time");
        }
    }
}
