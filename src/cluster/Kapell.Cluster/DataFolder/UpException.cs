using Kapell.Base;

namespace Kapell.Cluster.DataFolder;

/// <summary>A failure of a cluster command, with the reason and the next step for the user.</summary>
internal sealed class UpException(string why, string nextStep) : ProblemException(why, nextStep)
{
    /// <summary>The parts of the machine that stop if a background duty throws this exception.</summary>
    public Ending Ends { get; init; }
}

internal enum Ending
{
    Nothing,

    /// <summary>The process exits. Containers keep running.</summary>
    Host,

    /// <summary>The process also stops its pods, because the cluster has moved them to another machine.</summary>
    HostAndPods,
}
