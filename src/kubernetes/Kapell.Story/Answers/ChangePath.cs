namespace Kapell.Story.Answers;

/// <summary>One write in a causal chain of writes.</summary>
/// <param name="Cause">The revision of the write that triggered this one; 0 for the first step.</param>
internal sealed record PathStep(ObjectWrite Write, long Cause);

/// <summary>
/// Infers the causal chain that follows one write. A component sees a write in its watch, and then writes to the same object, to an object
/// that it owns, or an event about it. Pure.
/// </summary>
internal static class ChangePath
{
    /// <param name="writes">All writes from the first one on, oldest first.</param>
    /// <param name="first">The revision of the first write.</param>
    public static IReadOnlyList<PathStep> Of(IReadOnlyList<ObjectWrite> writes, long first)
    {
        List<PathStep> steps = [];
        HashSet<string> uids = [];
        foreach (ObjectWrite write in writes.Where(w => w.Revision >= first).OrderBy(static w => w.Revision))
        {
            if (write.Revision != first && (uids.Count == 0 || !Belongs(write, uids)))
            {
                continue;
            }

            steps.Add(new PathStep(write, CauseOf(steps, write)));
            if (write.Message.Length == 0)
            {
                uids.Add(write.Uid);
            }
        }

        return steps;
    }

    /// <summary>True if a write concerns one of the objects. An EndpointSlice matches by the pods it lists, which do not own it.</summary>
    private static bool Belongs(ObjectWrite write, HashSet<string> uids) => uids.Contains(write.Uid) || write.Related.Any(uids.Contains)
        || (write.Resource == "endpointslices"
            && write.Changes.Any(c => uids.Any(u => c.To?.Contains(u, StringComparison.Ordinal) == true)));

    private static long CauseOf(List<PathStep> steps, ObjectWrite write)
    {
        // Scheduler and kubelets watch pods, not their owners.
        bool isOfPod = write is { Resource: "pods", Deed: "changed" };
        PathStep? cause = steps.FindLast(s => s.Write.Author != write.Author && s.Write.Message.Length == 0
                && (isOfPod ? s.Write.Uid == write.Uid : IsNear(s.Write, write)))
            ?? steps.FindLast(s => s.Write.Message.Length == 0 && IsNear(s.Write, write)) ?? steps.LastOrDefault();
        return cause?.Write.Revision ?? 0;
    }

    private static bool IsNear(ObjectWrite before, ObjectWrite write) =>
        before.Uid == write.Uid || write.Related.Contains(before.Uid) || before.Related.Contains(write.Uid);
}
