namespace Kapell.Cli.Tour;

/// <summary>The kind of lab that a chapter needs.</summary>
internal enum Scene
{
    /// <summary>Five etcd members as processes, on any system and without root.</summary>
    Store,

    /// <summary>Three servers and a worker node as lab machines. Needs Linux and root.</summary>
    Cluster,

    /// <summary>One server and a worker node as lab machines. Needs Linux and root.</summary>
    Server,
}

/// <summary>A chapter of the tour: one claim about etcd or the control plane, demonstrated and checked on a running lab.</summary>
/// <param name="Name">The chapter's name on the command line.</param>
/// <param name="Right">The index of the right answer in <see cref="ChapterText.Choices"/>.</param>
/// <param name="RunAsync">Runs the chapter; throws <see cref="TourException"/> if a check fails.</param>
internal sealed record Chapter(string Name, Scene Scene, Func<TourTexts, ChapterText> Text, int Right, Func<Stage, Task> RunAsync)
{
    /// <summary>The external programs that the chapter needs. If one is missing, the tour skips the chapter and says so.</summary>
    public IReadOnlyList<string> Needs { get; init; } = [];
}

/// <summary>A check of a chapter has failed. The message is that check.</summary>
internal sealed class TourException(string check) : Exception(check);
