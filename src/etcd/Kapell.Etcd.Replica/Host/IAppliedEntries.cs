using Kapell.Raft;

namespace Kapell.Etcd.Replica.Host;

/// <summary>Observes every entry that the replica has applied, in order. Called within the replica's turn.</summary>
internal interface IAppliedEntries
{
    void Applied(IReadOnlyList<Entry> entries);
}
