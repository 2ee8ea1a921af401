namespace Kapell.Cluster.DataFolder;

/// <summary>A failure of a cluster command, with the reason and the next step for the user.</summary>
internal sealed class UpException(string why, string nextStep) : Exception(why + "\n  next: " + nextStep)
{
    /// <summary>The reason without the next step, for callers that suggest a better one.</summary>
    public string Why { get; } = why;
}
