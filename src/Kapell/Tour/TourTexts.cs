namespace Kapell.Cli.Tour;

/// <summary>The words of one chapter.</summary>
/// <param name="Title">A few words.</param>
/// <param name="Story">Two sentences: the situation, and the change that follows.</param>
/// <param name="Question">The prediction that the reader is asked for.</param>
/// <param name="Choices">Answers to choose from. <see cref="Chapter.Right"/> is the place of the right one.</param>
/// <param name="Meaning">The consequence for somebody who runs a cluster.</param>
internal sealed record ChapterText(string Title, string Story, string Question, IReadOnlyList<string> Choices, string Meaning);

/// <summary>All words of the tour in one language. A language that lacks one does not compile.</summary>
internal sealed record TourTexts
{
    /// <summary>{0}: how many chapters; {1}: the command that lists them.</summary>
    public required string Welcome { get; init; }

    public required string YourGuess { get; init; }

    public required string GuessedRight { get; init; }

    /// <summary>{0}: the right answer.</summary>
    public required string RightAnswer { get; init; }

    public required string Meaning { get; init; }

    public required string PressEnter { get; init; }

    /// <summary>{0}: chapters that passed; {1}: all of them.</summary>
    public required string Done { get; init; }

    /// <summary>{0}: the check that did not hold.</summary>
    public required string NotShown { get; init; }

    public required string NeedsRoot { get; init; }

    /// <summary>{0}: a chapter that was left out; {1}: the programs that it lacks.</summary>
    public required string NeedsPrograms { get; init; }

    public required string LabStarts { get; init; }

    public required string InSecondTerminal { get; init; }

    public required ChapterText Copies { get; init; }

    public required ChapterText Leader { get; init; }

    public required ChapterText Quorum { get; init; }

    public required ChapterText Log { get; init; }

    public required ChapterText Partition { get; init; }

    public required ChapterText Watch { get; init; }

    public required ChapterText Lease { get; init; }

    public required ChapterText Size { get; init; }

    public required ChapterText Door { get; init; }

    public required ChapterText Path { get; init; }

    public required ChapterText Gates { get; init; }

    public required ChapterText Secrets { get; init; }

    public required ChapterText Healing { get; init; }

    public required ChapterText Reasons { get; init; }

    public required ChapterText Adoption { get; init; }

    public required ChapterText Controllers { get; init; }

    public required ChapterText Growing { get; init; }

    public required ChapterText Pod { get; init; }

    public required ChapterText Calls { get; init; }

    public required ChapterText Restore { get; init; }

    public required ChapterText Exchange { get; init; }

    public required ChapterText Nodes { get; init; }

    public required CheckTexts Checks { get; init; }
}

/// <summary>The facts that a chapter checks. Numbers in braces are filled in.</summary>
internal sealed record CheckTexts
{
    public required string ReadEverywhere { get; init; }

    public required string NeverOlder { get; init; }

    public required string NewLeader { get; init; }

    public required string Gap { get; init; }

    public required string AllPresent { get; init; }

    public required string StillWrites { get; init; }

    public required string RefusesWrites { get; init; }

    public required string WritesAgain { get; init; }

    public required string SmallSideRefuses { get; init; }

    public required string LargeSideWrites { get; init; }

    public required string OneTruth { get; init; }

    public required string EventCame { get; init; }

    public required string KeyGone { get; init; }

    public required string KeysPerSecond { get; init; }

    public required string StoreRefuses { get; init; }

    public required string EveryWriter { get; init; }

    public required string NameRefused { get; init; }

    public required string ReaderRefused { get; init; }

    public required string NothingStored { get; init; }

    public required string NoPlainText { get; init; }

    public required string PodsBack { get; init; }

    public required string NoOrphans { get; init; }

    public required string ReasonNamed { get; init; }

    public required string SameContainers { get; init; }

    public required string AnotherHolder { get; init; }

    public required string ExactlyTen { get; init; }

    public required string JoinedAgain { get; init; }

    public required string OnlyOwnPod { get; init; }

    public required string ThreeSteps { get; init; }

    public required string StartedUncalled { get; init; }

    public required string OnlyLogsCall { get; init; }

    public required string LaterIsLost { get; init; }

    public required string InOtherStore { get; init; }

    public required string NodesReady { get; init; }
}
