using Kapell.Etcd.Replica.Machine;
using Kapell.Raft;

namespace Kapell.Etcd.Replica.Host;

/// <summary>Work to run within the replica's turn, under the store's write lock.</summary>
internal sealed record OwnedWork(Action Run);

/// <summary>The write-ahead log has persisted every Ready up to this number.</summary>
internal sealed record Persisted(ulong Number);

/// <summary>A report from the transport about another member, to be passed to Raft.</summary>
internal sealed record PeerReport(Action<RaftNode> Tell);

/// <summary>A request to renew leases, which is handled within the replica's turn.</summary>
internal sealed record Renewal(long[] Ids, IOutcome<LeaseRenewal> Outcome);

/// <summary>Triggers a round because a tick is due.</summary>
internal sealed class ClockMark
{
    public static readonly ClockMark Instance = new();
}
