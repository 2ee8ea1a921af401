using System.Globalization;
using Kapell.Etcd.Protocol;

namespace Kapell.Etcd.Replica.DataDirectory;

/// <summary>
/// Checks that a checkpoint's member list agrees with its Raft configuration; both derive from the same log entries. In etcd two such lists
/// once diverged and removed members reappeared (etcd-io/etcd#20967).
/// </summary>
internal static class MembershipCheck
{
    /// <exception cref="InvalidDataException">The lists differ; the message names the members.</exception>
    public static void Verify(CheckpointHead head, string directory)
    {
        // The lists may differ in a joint configuration, and before all founding members are applied.
        if (head.VotersOutgoing.Count > 0 || head.Members.Count == 0)
        {
            return;
        }

        ulong[] configured = [.. head.Voters.Concat(head.Learners).Order()];
        ulong[] named = [.. head.Members.Select(static m => m.ID).Order()];
        ulong[] learners = [.. head.Members.Where(static m => m.IsLearner).Select(static m => m.ID).Order()];
        ulong[] removed = [.. named.Intersect(head.RemovedMembers)];
        string? wrong = !configured.SequenceEqual(named) ? $"members {Ids(named)}, but voters and learners {Ids(configured)}"
            : !learners.SequenceEqual(head.Learners.Order()) ? $"{Ids(learners)} as learners, but in the configuration {Ids(head.Learners)}"
            : removed.Length > 0 ? $"{Ids(removed)} as members and as removed for good"
            : null;
        if (wrong is not null && head.Index > (ulong)configured.Length)
        {
            throw new InvalidDataException(
                $"the newest checkpoint in {directory} (entry {head.Index}) contradicts itself: it has {wrong}. This member must not take "
                + $"part; remove it from "
                + "the cluster and add it anew");
        }
    }

    private static string Ids(IEnumerable<ulong> ids) =>
        "[" + string.Join(" ", ids.Select(static i => i.ToString("x", CultureInfo.InvariantCulture))) + "]";
}
