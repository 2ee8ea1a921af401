using Kapell.Cluster.Servers;
using Kapell.Sim.Checks;
using Kapell.Sim.World;

namespace Kapell.Sim.Recoveries;

/// <summary>The store of one epoch: a separate Raft cluster whose cluster ID the members of other epochs refuse.</summary>
/// <param name="inherited">The keys of the snapshot that the epoch began with.</param>
internal sealed class EpochStore(ClusterEpoch epoch, Simulation raft, HashSet<string> inherited)
{
    public ClusterEpoch Epoch => epoch;

    public Simulation Raft => raft;

    /// <summary>The server of each current or former member, by member number.</summary>
    public Dictionary<int, SimServer> Machines { get; } = [];

    public IEnumerable<Operation> Acknowledged =>
        raft.Operations.Where(static o => o is { Kind: OperationKind.Put, State: OperationState.Done });

    /// <summary>The keys that a member has applied, including those inherited from earlier epochs.</summary>
    public HashSet<string> KeysOf(MemberProcess member) =>
    [
        .. inherited,
        .. raft.Operations.Where(o => o.Kind == OperationKind.Put && SimClients.Look(member.Store, o.Key, 0, out _) is not null)
            .Select(static o => o.Key),
    ];
}
