namespace Kapell.Bench.Scheduling;

/// <summary>A group of identical pods that a workload creates before the measurement.</summary>
/// <param name="PerNode">The number of pods per node of the cluster.</param>
/// <param name="GetNodes">False if the pods are expected to stay pending, so the run does not wait for their binding.</param>
internal sealed record PodGroup(PodShape Shape, double PerNode, bool GetNodes = true);

/// <summary>The background activity while the measured pods are being scheduled.</summary>
internal enum Disturbance
{
    None,

    /// <summary>Five times a second, a high-priority pod that fits on no node is created.</summary>
    HopelessPods,

    /// <summary>A node, an unschedulable pod and a service are created and deleted in alternate seconds.</summary>
    Churn,

    /// <summary>Fifty times a second, one of the initial pods is deleted.</summary>
    Deletions,
}

/// <summary>One of upstream's scheduler benchmark workloads, under its upstream name.</summary>
/// <remarks>Kubernetes: test/integration/scheduler_perf</remarks>
internal sealed record Workload(string Name, PodShape Measured)
{
    public NodeShape Nodes { get; init; } = new();

    /// <summary>The initial pods, created before the measurement.</summary>
    public IReadOnlyList<PodGroup> Before { get; init; } = [new(PodShape.Plain, 1)];

    /// <summary>The maximum number of measured pods per node; more would not be schedulable.</summary>
    public double RoomPerNode { get; init; } = 20;

    public Disturbance Meanwhile { get; init; }
}
