using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;
using Kapell.Raft;

namespace Kapell.Etcd.Replica.Host;

/// <summary>The result of renewing a batch of leases.</summary>
/// <param name="Error">Set if this member is not the leader or is stopping; null if the leases were renewed or do not exist.</param>
/// <param name="Ttls">Seconds for each lease, in the order of the request; 0 for a lease that does not exist.</param>
/// <param name="Proven">True if a majority has recently confirmed this leader; see <see cref="ReplicaMachine.RenewLease"/>.</param>
internal readonly record struct LeaseRenewal(EtcdError? Error, long[] Ttls, bool Proven, Term Term, long Revision)
{
    public static LeaseRenewal Refused(EtcdError error) => new(error, [], false, default, 0);

    /// <summary>Renews the leases. Call it within the replica's turn, under the store's write lock.</summary>
    public static LeaseRenewal Of(ReplicaMachine replica, long[] leases)
    {
        long[] ttls = new long[leases.Length];
        bool proven = true;
        for (int i = 0; i < ttls.Length; i++)
        {
            if (replica.RenewLease(leases[i], out bool certain) is not { } ttl)
            {
                return Refused(EtcdError.NotLeader);
            }

            (ttls[i], proven) = (ttl, proven && certain);
        }

        return new LeaseRenewal(null, ttls, proven, replica.Raft.Term, replica.Applier.Store.Revision);
    }
}
