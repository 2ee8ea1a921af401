namespace Kapell.Kubelet.Model;

/// <summary>The policies of the CPU, memory and topology managers.</summary>
internal sealed record AllocationSettings
{
    public bool StaticCpus { get; init; }

    /// <summary>
    /// The CPUs reserved for the system. If empty, the first <see cref="ReservedCpuCount"/> CPUs by topology are reserved.
    /// </summary>
    public IReadOnlyList<int> ReservedCpus { get; init; } = [];

    public int ReservedCpuCount { get; init; }

    public bool WholeCoresOnly { get; init; }

    /// <summary>True if reserved CPUs are also excluded from the shared pool (strict-cpu-reservation).</summary>
    public bool StrictReservation { get; init; }

    public TimeSpan ReconcileEvery { get; init; } = TimeSpan.FromSeconds(10);

    public bool StaticMemory { get; init; }

    /// <summary>The reserved memory in bytes, by NUMA node.</summary>
    public IReadOnlyDictionary<int, decimal> ReservedMemory { get; init; } = new Dictionary<int, decimal>();

    /// <summary>The topology manager policy: <c>none</c>, <c>best-effort</c>, <c>restricted</c> or <c>single-numa-node</c>.</summary>
    public string TopologyPolicy { get; init; } = "none";

    /// <summary>True if all containers of a pod share one NUMA affinity (scope <c>pod</c>), false if each has its own.</summary>
    public bool AlignsPods { get; init; }

    public int NumaNodesMax { get; init; } = 8;
}
