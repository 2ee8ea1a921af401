namespace Kapell.Kubelet.Model;

/// <summary>The policies of the CPU, memory and topology managers.</summary>
internal sealed record AllocationSettings
{
    public bool StaticCpus { get; init; }

    /// <summary>Empty: the first <see cref="ReservedCpuCount"/> CPUs by topology are reserved.</summary>
    public IReadOnlyList<int> ReservedCpus { get; init; } = [];

    public int ReservedCpuCount { get; init; }

    public bool WholeCoresOnly { get; init; }

    /// <summary>Reserved CPUs are not part of the shared pool either.</summary>
    public bool StrictReservation { get; init; }

    public TimeSpan ReconcileEvery { get; init; } = TimeSpan.FromSeconds(10);

    public bool StaticMemory { get; init; }

    /// <summary>Bytes by NUMA node.</summary>
    public IReadOnlyDictionary<int, decimal> ReservedMemory { get; init; } = new Dictionary<int, decimal>();

    /// <summary><c>none</c>, <c>best-effort</c>, <c>restricted</c> or <c>single-numa-node</c>.</summary>
    public string TopologyPolicy { get; init; } = "none";

    /// <summary>All containers of a pod share one NUMA affinity; otherwise each has its own.</summary>
    public bool AlignsPods { get; init; }

    public int NumaNodesMax { get; init; } = 8;
}
