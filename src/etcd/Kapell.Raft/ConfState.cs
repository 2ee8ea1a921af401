using System.Collections.Immutable;

namespace Kapell.Raft;

/// <summary>
/// The membership of a cluster: voters and learners. While <see cref="VotersOutgoing"/> is not empty the configuration is joint (Raft §6):
/// decisions need a majority of both sets of voters. All lists are ordered by ID; equality is by content.
/// </summary>
public sealed record ConfState
{
    /// <summary>The configuration without members, as a node has it before it bootstraps or joins.</summary>
    public static ConfState Empty { get; } = new();

    /// <summary>The voting members; in a joint configuration, the new (incoming) set.</summary>
    public ImmutableArray<MemberId> Voters { get; init; } = [];

    /// <summary>The old set of voters in a joint configuration; otherwise empty.</summary>
    public ImmutableArray<MemberId> VotersOutgoing { get; init; } = [];

    /// <summary>Members that receive the log but do not count towards the quorum.</summary>
    public ImmutableArray<MemberId> Learners { get; init; } = [];

    /// <summary>Outgoing voters that become learners when the joint configuration is left.</summary>
    public ImmutableArray<MemberId> LearnersNext { get; init; } = [];

    /// <summary>True if the leader leaves the joint configuration automatically.</summary>
    public bool AutoLeave { get; init; }

    /// <summary>True if decisions need a majority of both the incoming and the outgoing voters.</summary>
    public bool IsJoint => !VotersOutgoing.IsEmpty;

    /// <summary>True if there is exactly one voter, so an entry is committed once that voter has persisted it.</summary>
    public bool IsSingleVoter => Voters.Length == 1 && !IsJoint;

    /// <summary>True if the cluster has one voter and no learners.</summary>
    public bool IsAlone => IsSingleVoter && Learners.IsEmpty;

    /// <summary>Creates a configuration of these voters, without learners.</summary>
    public static ConfState Of(params IEnumerable<MemberId> voters) => new() { Voters = [.. voters.Distinct().Order()] };

    /// <summary>True if the member is an incoming or an outgoing voter.</summary>
    public bool IsVoter(MemberId id) => Voters.Contains(id) || VotersOutgoing.Contains(id);

    /// <summary>True if the member is a voter or a learner.</summary>
    public bool IsMember(MemberId id) => IsVoter(id) || Learners.Contains(id) || LearnersNext.Contains(id);

    /// <summary>All voters and learners, ordered by ID.</summary>
    public IEnumerable<MemberId> Members() => Voters.Concat(VotersOutgoing).Concat(Learners).Concat(LearnersNext).Distinct().Order();

    /// <summary>The configuration after a change is applied; null when the change is impossible.</summary>
    public ConfState? After(ConfChange change) => ConfChanger.TryApply(this, change, out ConfState next) is null ? next : null;

    /// <inheritdoc/>
    public bool Equals(ConfState? other) =>
        other is not null
        && AutoLeave == other.AutoLeave
        && Voters.SequenceEqual(other.Voters)
        && VotersOutgoing.SequenceEqual(other.VotersOutgoing)
        && Learners.SequenceEqual(other.Learners)
        && LearnersNext.SequenceEqual(other.LearnersNext);

    /// <inheritdoc/>
    public override int GetHashCode()
    {
        HashCode hash = default;
        foreach (MemberId id in Members())
        {
            hash.Add(id);
        }

        return hash.ToHashCode();
    }

    /// <inheritdoc/>
    public override string ToString()
    {
        static string Set(ImmutableArray<MemberId> ids) => "(" + string.Join(' ', ids) + ")";
        string text = "voters=" + Set(Voters) + (IsJoint ? "&&" + Set(VotersOutgoing) : "");
        text += Learners.IsEmpty ? "" : " learners=" + Set(Learners);
        text += LearnersNext.IsEmpty ? "" : " learners_next=" + Set(LearnersNext);
        return AutoLeave ? text + " autoleave" : text;
    }
}
