using Kapell.Cluster.Servers;
using Kapell.Sim.World;

namespace Kapell.Sim.Recoveries;

/// <summary>A server's machine, with the files of its data folder that decide which store it belongs to.</summary>
internal sealed class SimServer(int number, EpochStore store)
{
    public int Number { get; } = number;

    public bool IsOn { get; set; } = true;

    /// <summary>Machines reach each other when they are on the same side of the cut.</summary>
    public int Side { get; set; }

    public ClusterEpoch Epoch { get; set; } = ClusterEpoch.First;

    public EpochStore Store { get; set; } = store;

    /// <summary>Its member's number in <see cref="Store"/>.</summary>
    public int Member { get; set; } = number;

    /// <summary>The servers of its store as last seen (MemberFiles.Known).</summary>
    public IReadOnlyList<SimServer> Known { get; set; } = [];

    /// <summary>The servers that it knew before its recoveries (MemberFiles.FormerServers).</summary>
    public HashSet<SimServer> Former { get; } = [];

    /// <summary>True while its member is stopped and it asks a newer epoch's store for a place.</summary>
    public bool IsJoining { get; set; }

    public MemberProcess? Process => Store.Raft.Member(Member)!.Process is { Ended: false } process ? process : null;

    /// <summary>The known servers whose members answer this one.</summary>
    public SimServer[] Answering => [.. Known.Where(s => s != this && s.Side == Side && s.Process is not null)];
}
