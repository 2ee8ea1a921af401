using Kapell.Machinery;
using Kapell.Story.Answers;
using Kapell.Story.Diagnosis;
using Kapell.Story.History;

namespace Kapell.Story.Asking;

/// <summary>The result of <c>kapell why</c>: an object's diagnosis and the writes that led to its state.</summary>
/// <param name="Kind">The kind in lower case, as on the command line: <c>pod</c>.</param>
/// <param name="Writes">The writes to the object, its dependents and its events, oldest first. Empty if no history is kept.</param>
/// <param name="Begin">The start of the recorded history; null if nothing is recorded.</param>
internal sealed record WhyAnswer(string Kind, string Namespace, string Name, Finding Finding, IReadOnlyList<ObjectWrite> Writes,
    DateTimeOffset? Begin)
{
    /// <summary>The object; null if only the history has it.</summary>
    public KubeObject? Object { get; init; }

    /// <summary>The gaps of the history since the object's creation.</summary>
    public IReadOnlyList<Gap> Gaps { get; init; } = [];

    /// <summary>True if the object may be older than the history.</summary>
    public bool IsOlder { get; init; }
}
