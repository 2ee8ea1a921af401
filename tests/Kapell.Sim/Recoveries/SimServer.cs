using Kapell.Cluster.Servers;
using Kapell.Sim.World;

namespace Kapell.Sim.Recoveries;

/// <summary>A simulated server, with the state from its data folder that determines which store it belongs to.</summary>
internal sealed class SimServer(int number, EpochStore store)
{
    public int Number { get; } = number;

    public bool IsOn { get; set; } = true;

    /// <summary>The server's side of the network partition; only servers on the same side reach each other.</summary>
    public int Side { get; set; }

    public ClusterEpoch Epoch { get; set; } = ClusterEpoch.First;

    public EpochStore Store { get; set; } = store;

    /// <summary>The number of this server's member in <see cref="Store"/>.</summary>
    public int Member { get; set; } = number;

    /// <summary>The servers of this server's store as last seen; models <c>MemberFiles.Known</c>.</summary>
    public IReadOnlyList<SimServer> Known { get; set; } = [];

    /// <summary>The members before any <c>kapell recover</c> on this server; models <c>MemberFiles.FormerServers</c>.</summary>
    public HashSet<SimServer> Former { get; } = [];

    /// <summary>True while this server's member is stopped and it is trying to join the store of a newer epoch.</summary>
    public bool IsJoining { get; set; }

    public MemberProcess? Process => Store.Raft.Member(Member)!.Process is { Ended: false } process ? process : null;

    /// <summary>The known peers that are reachable and have a running member.</summary>
    public SimServer[] Answering => [.. Known.Where(s => s != this && s.Side == Side && s.Process is not null)];
}
