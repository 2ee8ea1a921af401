using Kapell.Etcd.Protocol;
using Kapell.Etcd.Rpc;
using Kapell.Raft;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>Names and addresses of the members. Raft's configuration says which of them vote.</summary>
public sealed class MemberRegistry
{
    private readonly SortedDictionary<ulong, Member> _members = [];

    private readonly SortedSet<ulong> _removed = [];

    /// <summary>The IDs of removed members, which can never be used again.</summary>
    /// <remarks>etcd: server/etcdserver/api/membership/cluster.go removed</remarks>
    public IReadOnlyCollection<ulong> Removed => _removed;

    /// <summary>All current members, sorted by ID.</summary>
    public IReadOnlyCollection<Member> All => _members.Values;

    /// <summary>The member with this ID, or null.</summary>
    public Member? Find(ulong id) => _members.GetValueOrDefault(id);

    /// <summary>Adds or replaces a member, from a membership change or a checkpoint.</summary>
    public void Set(Member member) => _members[member.ID] = member;

    /// <summary>Removes a member and bans its ID permanently.</summary>
    public void Remove(ulong id)
    {
        _members.Remove(id);
        _removed.Add(id);
    }

    /// <summary>Restores the ID of a removed member from a checkpoint.</summary>
    public void RestoreRemoved(ulong id) => _removed.Add(id);

    /// <summary>
    /// Validates one step of a membership change; returns the error, or null. It runs again when the entry is applied, in log order, so
    /// every member decides the same.
    /// </summary>
    /// <remarks>etcd: server/etcdserver/api/membership/cluster.go ValidateConfigurationChange</remarks>
    /// <param name="context">The data that came with the change.</param>
    public EtcdError? Judge(ConfChangeStep step, MembershipContext context)
    {
        Member? member = context.Member;
        ulong id = step.Member.Value;
        if (_removed.Contains(id))
        {
            return EtcdError.MemberNotFound;
        }

        Member? known = _members.GetValueOrDefault(id);
        if (step.Kind == ConfChangeKind.Remove)
        {
            return known is null ? EtcdError.MemberNotFound : null;
        }

        if (known is not null)
        {
            bool promotion = step.Kind == ConfChangeKind.AddVoter && known.IsLearner;
            return promotion ? null : step.Kind == ConfChangeKind.AddVoter ? EtcdError.MemberNotLearner : EtcdError.MemberExists;
        }

        if (member is null)
        {
            return EtcdError.MemberNotFound;
        }

        if (_members.Values.Any(m => m.PeerURLs.Intersect(member.PeerURLs, StringComparer.Ordinal).Any()))
        {
            return EtcdError.PeerUrlExists;
        }

        return step.Kind == ConfChangeKind.AddLearner && _members.Values.Count(static m => m.IsLearner) >= context.LearnersMax
            ? EtcdError.TooManyLearners : null;
    }

    /// <summary>Validates and applies a committed membership change; returns the error, or null if it was applied.</summary>
    /// <param name="change">The change. One with several steps is applied without validation.</param>
    /// <param name="context">The data that came with the change.</param>
    public EtcdError? Apply(ConfChange change, MembershipContext context)
    {
        EtcdError? refusal = change.Steps.Count == 1 ? Judge(change.Steps[0], context) : null;
        if (refusal is null)
        {
            foreach (ConfChangeStep step in change.Steps)
            {
                Take(step, context.Member);
            }
        }

        return refusal;
    }

    private void Take(ConfChangeStep step, Member? member)
    {
        if (step.Kind == ConfChangeKind.Remove)
        {
            Remove(step.Member.Value);
            return;
        }

        Member entry = (Find(step.Member.Value) ?? member ?? new Member { ID = step.Member.Value }).Clone();
        entry.IsLearner = step.Kind == ConfChangeKind.AddLearner;
        Set(entry);
    }

    /// <summary>Replaces a member's peer URLs; returns the error, or null.</summary>
    /// <remarks>etcd: server/etcdserver/api/membership/cluster.go ConfChangeUpdateNode</remarks>
    public EtcdError? UpdatePeerUrls(Member update)
    {
        if (!_members.TryGetValue(update.ID, out Member? member))
        {
            return EtcdError.MemberNotFound;
        }

        if (_members.Values.Any(m => m.ID != update.ID && m.PeerURLs.Intersect(update.PeerURLs, StringComparer.Ordinal).Any()))
        {
            return EtcdError.PeerUrlExists;
        }

        Member changed = member.Clone();
        changed.PeerURLs.Clear();
        changed.PeerURLs.Add(update.PeerURLs);
        _members[member.ID] = changed;
        return null;
    }

    /// <summary>Sets the name and client URLs that a member has published. Ignored if the member was removed.</summary>
    public void SetAttributes(Member attributes)
    {
        if (_members.TryGetValue(attributes.ID, out Member? member))
        {
            Member changed = member.Clone();
            changed.Name = attributes.Name;
            changed.ClientURLs.Clear();
            changed.ClientURLs.Add(attributes.ClientURLs);
            _members[member.ID] = changed;
        }
    }
}
