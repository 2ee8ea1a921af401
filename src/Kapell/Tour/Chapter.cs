namespace Kapell.Cli.Tour;

/// <summary>The lab that a chapter happens in.</summary>
internal enum Scene
{
    /// <summary>Five members of a store, as processes: on every system, without root.</summary>
    Store,

    /// <summary>Three servers and a worker node as machines: Linux and root.</summary>
    Cluster,

    /// <summary>One server and a worker node as machines: Linux and root.</summary>
    Server,
}

/// <summary>One claim about the store or the control plane, caused and checked on a running lab.</summary>
/// <param name="Name">As on the command line.</param>
/// <param name="Right">Place of the right answer among <see cref="ChapterText.Choices"/>.</param>
/// <param name="RunAsync">Throws <see cref="TourException"/> when the claim did not show.</param>
internal sealed record Chapter(string Name, Scene Scene, Func<TourTexts, ChapterText> Text, int Right, Func<Stage, Task> RunAsync)
{
    /// <summary>Programs that few machines have. Without them the tour leaves the chapter out, and says so.</summary>
    public IReadOnlyList<string> Needs { get; init; } = [];
}

/// <summary>A chapter could not show its claim. The message is the check that did not hold.</summary>
internal sealed class TourException(string check) : Exception(check);
