using Kapell.Story.Answers;

namespace Kapell.Story.Asking;

/// <summary>Chooses the fields of a write that tell most, so that one line is enough.</summary>
internal static class Headlines
{
    /// <summary>Ends of paths, the most telling first.</summary>
    private static readonly string[] Telling =
    [
        "spec.nodeName", "spec.replicas", ".image", "spec.unschedulable", "status.phase", ".state.waiting.reason",
        ".state.terminated.reason",
        "status.conditions[Ready].status", "status.readyReplicas", "status.numberReady", "status.succeeded", "spec.holderIdentity",
        "status.podIP", "spec.volumeName",
        "status.replicas", "status.availableReplicas", "metadata.deletionTimestamp",
    ];

    /// <summary>Ends of paths that repeat what others say.</summary>
    private static readonly string[] Quiet =
        ["].type", "].name", "].key", "].observedGeneration", ".lastProbeTime", ".containerID", ".imageID", ".message", ".startedAt",
            ".finishedAt", "spec.acquireTime",
            "status.images", "].ip", "].timeAdded"];

    /// <summary>All that tell something.</summary>
    public static IReadOnlyList<FieldChange> Of(ObjectWrite write) =>
        [.. write.Changes.Where(static c => !Quiet.Any(q => c.Path.EndsWith(q, StringComparison.Ordinal))).OrderBy(static c => Rank(c.Path))
            .ThenBy(static c => c.Path.StartsWith("status", StringComparison.Ordinal))];

    /// <summary>Such as <c>spec.replicas 1 → 3</c>.</summary>
    public static string Text(FieldChange change) =>
        change.From is null ? $"{change.Path} {change.To}" : change.To is null ? $"{change.Path} {change.From} → (gone)"
            : $"{change.Path} {change.From} → {change.To}";

    private static int Rank(string path)
    {
        // A status repeats the image of the spec, under its full name.
        if (path.StartsWith("status", StringComparison.Ordinal) && path.EndsWith(".image", StringComparison.Ordinal))
        {
            return Telling.Length;
        }

        int rank = Array.FindIndex(Telling, t => path.EndsWith(t, StringComparison.Ordinal));
        return rank < 0 ? Telling.Length : rank;
    }
}
