namespace Kapell.Cli.Tour;

/// <summary>The texts of one chapter.</summary>
/// <param name="Title">A short heading.</param>
/// <param name="Story">Two sentences: the situation, and the change that follows.</param>
/// <param name="Question">The prediction that the reader is asked for.</param>
/// <param name="Choices">Answers to choose from. <see cref="Chapter.Right"/> is the index of the right one.</param>
/// <param name="Meaning">The consequence for a cluster's operator.</param>
internal sealed record ChapterText(string Title, string Story, string Question, IReadOnlyList<string> Choices, string Meaning);

/// <summary>All texts of the tour in one language. Every property is required, so a missing translation does not compile.</summary>
internal sealed record TourTexts
{
    /// <summary>The greeting. {0}: the number of chapters; {1}: a command that runs one chapter alone.</summary>
    public required string Welcome { get; init; }

    public required string YourGuess { get; init; }

    public required string GuessedRight { get; init; }

    /// <summary>The solution after a wrong or missing guess. {0}: the right answer.</summary>
    public required string RightAnswer { get; init; }

    public required string Meaning { get; init; }

    public required string PressEnter { get; init; }

    /// <summary>The closing summary. {0}: the number of chapters that passed; {1}: the number that ran.</summary>
    public required string Done { get; init; }

    /// <summary>The message for a failed chapter. {0}: the failed check.</summary>
    public required string NotShown { get; init; }

    public required string NeedsRoot { get; init; }

    /// <summary>The message for a skipped chapter. {0}: its name; {1}: the missing programs.</summary>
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

/// <summary>The format strings of the chapters' checks.</summary>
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
