using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Machine;
using Kapell.Raft;

namespace Kapell.Etcd.Replica.DataDirectory;

/// <summary>
/// Implements <c>--force-new-cluster</c>, the last resort after a permanent loss of quorum: appends committed membership changes that leave
/// this member as the only one. Its whole log is treated as committed, because the majority may have acknowledged entries that this member
/// did not yet know to be committed; etcd drops those. The other members must never run again: they would be told that they were removed.
/// </summary>
/// <remarks>etcd: server/storage/util.go CreateConfigChangeEnts</remarks>
internal static class ForcedMembership
{
    /// <summary>The membership changes to append, in the next term; none if this member is already the only one.</summary>
    /// <param name="log">All entries after the checkpoint.</param>
    /// <exception cref="InvalidDataException">This member was removed from the cluster.</exception>
    public static IReadOnlyList<Entry> Changes(MemberId self, CheckpointHead? head, IReadOnlyList<Entry> log, HardState state)
    {
        (ConfState conf, MemberRegistry members) = Replay(head, log);
        if (!conf.IsMember(self))
        {
            throw new InvalidDataException(
                $"--force-new-cluster: member {self} is no member of its cluster any more; use the data of another one");
        }

        List<ConfChange> changes = [];
        if (conf.IsJoint)
        {
            changes.Add(ConfChange.LeaveJoint);
            conf = conf.After(ConfChange.LeaveJoint)!;
        }

        if (!conf.Voters.Contains(self))
        {
            // Promote this member before removing the others: a configuration always needs a voter.
            changes.Add(Change(ConfChangeKind.AddVoter, self, members));
        }

        changes.AddRange(conf.Members().Where(m => m != self).Select(m => Change(ConfChangeKind.Remove, m, members)));
        ulong last = log.Count > 0 ? log[^1].Index.Value : head?.Index ?? 0;
        Term term = new(state.Term.Value + 1);
        return [.. changes.Select((c, i) => new Entry(new LogIndex(last + 1 + (ulong)i), term, EntryKind.ConfChange, c.Encode()))];
    }

    private static ConfChange Change(ConfChangeKind kind, MemberId member, MemberRegistry members) =>
        ConfChange.Of(kind, member, new MembershipContext(0, members.Find(member.Value)).Encode());

    /// <summary>The membership after these entries, skipping the changes that the replica would refuse.</summary>
    private static (ConfState Conf, MemberRegistry Members) Replay(CheckpointHead? head, IReadOnlyList<Entry> log)
    {
        ConfState conf = head is null ? ConfState.Empty : CheckpointContent.MetadataOf(head).ConfState;
        MemberRegistry members = new();
        foreach (Member member in head?.Members ?? [])
        {
            members.Set(member);
        }

        foreach (ulong removed in head?.RemovedMembers ?? [])
        {
            members.RestoreRemoved(removed);
        }

        foreach (Entry entry in log.Where(static e => e.Kind == EntryKind.ConfChange))
        {
            conf = ReplayedState.ChangeMembers(entry, conf, members);
        }

        return (conf, members);
    }
}
