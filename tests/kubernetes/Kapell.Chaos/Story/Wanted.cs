namespace Kapell.Chaos.Story;

/// <summary>The workload kinds that the plan uses.</summary>
internal enum Work
{
    Deployment,
    StatefulSet,
    DaemonSet,
    Job,
    FailingJob,
}

/// <summary>The desired state of one workload.</summary>
/// <param name="Replicas">The replica count; for a Job, the number of completions.</param>
/// <param name="Version">The version of the pod template.</param>
internal sealed record Wanted(Work Work, string Name, int Replicas, int Version);

/// <summary>The desired workloads of one namespace.</summary>
internal sealed record WantedSpace(string Name, IReadOnlyList<Wanted> Workloads);
