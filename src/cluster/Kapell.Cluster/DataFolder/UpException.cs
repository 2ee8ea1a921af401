using Kapell.Base;

namespace Kapell.Cluster.DataFolder;

/// <summary>A failure of a cluster command, with the reason and the next step for the user.</summary>
internal sealed class UpException(string why, string nextStep) : Exception(why + "\n  next: " + nextStep)
{
    /// <summary>The reason without the next step, for callers that suggest a better one.</summary>
    public string Why { get; } = why;

    /// <summary>The parts of the machine that stop if a background duty throws this exception.</summary>
    public Ending Ends { get; init; }

    /// <summary>
    /// Formats any command's error for the terminal. The further lines of its reason, which may quote a server, are marked: only the last
    /// <c>next:</c> is the program's.
    /// </summary>
    public static string Show(string message) => message.LastIndexOf("\n  next: ", StringComparison.Ordinal) is >= 0 and int next
        ? VisibleText.Entry(message[..next]) + message[next..] : VisibleText.Entry(message);
}

internal enum Ending
{
    Nothing,

    /// <summary>The process exits. Containers keep running.</summary>
    Host,

    /// <summary>The process also stops its pods, because the cluster has moved them to another machine.</summary>
    HostAndPods,
}
