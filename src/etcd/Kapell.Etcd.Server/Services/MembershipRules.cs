using Kapell.Base;
using Kapell.Etcd.Protocol;
using Kapell.Etcd.Replica.Host;
using Kapell.Etcd.Replica.Machine;
using Kapell.Etcd.Rpc;

namespace Kapell.Etcd.Server.Services;

/// <summary>Validates a membership change before it is proposed, so that the cluster keeps its quorum (--strict-reconfig-check).</summary>
/// <remarks>etcd: server/etcdserver/api/membership/cluster.go IsReadyToAddVotingMember, IsReadyToRemoveVotingMember</remarks>
/// <param name="connectedFor">How long this member has been connected to another one; null without a connection.</param>
public sealed class MembershipRules(ReplicaClient replica, SharedStore shared, bool strict, Func<ulong, TimeSpan?> connectedFor, Prng prng)
{
    /// <summary>How long a member must have been connected to count towards the quorum.</summary>
    /// <remarks>etcd: server/etcdserver/server.go HealthInterval</remarks>
    public static readonly TimeSpan HealthInterval = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new(); // Guards the generator.

    /// <summary>The minimum number of voters that a removal must leave; 0 for no minimum.</summary>
    public int VotersMin { get; init; }

    /// <summary>Generates a new member ID from the peer URLs and a random value, where etcd uses the current time.</summary>
    public ulong NewMemberId(IEnumerable<string> urls)
    {
        lock (_lock)
        {
            return ClusterIdentity.MemberId(urls, prng.NextUInt64().ToString("x16", System.Globalization.CultureInfo.InvariantCulture));
        }
    }

    /// <summary>Returns the error that forbids adding the member, or null if it may be added.</summary>
    /// <param name="member">The new member.</param>
    /// <param name="replaced">The voter that the new learner replaces (<c>kapell member replace</c>); 0 for none.</param>
    public EtcdError? JudgeAdd(Member member, ulong replaced = 0)
    {
        // Check cluster health first, as etcd does; etcd makes the other checks when it applies the change.
        Member[] members = Members();
        return (strict ? JudgeHealth(members, member, replaced) : null)
            ?? (members.Any(m => m.PeerURLs.Intersect(member.PeerURLs, StringComparer.Ordinal).Any()) ? EtcdError.PeerUrlExists
                : member.IsLearner && members.Count(static m => m.IsLearner) >= replica.LearnersMax ? EtcdError.TooManyLearners
                : null);
    }

    private EtcdError? JudgeHealth(Member[] members, Member member, ulong replaced)
    {
        Member[] voters = [.. members.Where(static m => !m.IsLearner)];
        int started = voters.Count(IsStarted);
        int quorumAfter = ((voters.Length + 1) / 2) + 1;

        // A single-member cluster is exempt, or it could never grow.
        if (!member.IsLearner && !(started == 1 && voters.Length == 1) && started < quorumAfter)
        {
            return EtcdError.MemberNotEnoughStarted;
        }

        // Skip the quorum check for a learner that replaces a disconnected voter, because adding it is how the cluster recovers.
        if (member.IsLearner && voters.FirstOrDefault(m => m.ID == replaced) is { } lost && !IsConnected(lost))
        {
            return null;
        }

        // The existing voters must reach the new quorum without the new member.
        // etcd: server/etcdserver/util.go isConnectedToQuorumAfterAddingNewMemberSince
        return voters.Length == 1 || voters.Count(IsReliable) >= quorumAfter ? null : EtcdError.Unhealthy;
    }

    /// <summary>Returns the error that forbids removing the member, or null if it may be removed.</summary>
    public EtcdError? JudgeRemove(ulong id)
    {
        Member[] members = Members();
        if (members.FirstOrDefault(m => m.ID == id) is not { } leaving)
        {
            return EtcdError.MemberNotFound;
        }

        if (!leaving.IsLearner && members.Count(static m => !m.IsLearner) - 1 is var left && left < VotersMin)
        {
            return EtcdError.TooFewVoters(id, left, VotersMin);
        }

        if (!strict || leaving.IsLearner)
        {
            return null;
        }

        Member[] voters = [.. members.Where(static m => !m.IsLearner)];
        Member[] staying = [.. voters.Where(m => m.ID != id)];
        if (staying.Length == 0 || (staying.Length == 1 && !IsStarted(staying[0])))
        {
            return EtcdError.MemberNotEnoughStarted;
        }

        // A disconnected member may always be removed, because that only lowers the quorum.
        if (!IsConnected(leaving))
        {
            return null;
        }

        int quorumAfter = (staying.Length / 2) + 1;
        return staying.Count(IsStarted) < quorumAfter ? EtcdError.MemberNotEnoughStarted
            : staying.Count(IsReliable) < quorumAfter ? EtcdError.Unhealthy
            : null;
    }

    private Member[] Members() => shared.Reading(() => shared.Replica.Applier.Members.All.ToArray());

    // A member publishes its name when it first starts.
    private static bool IsStarted(Member member) => member.Name.Length > 0;

    private bool IsConnected(Member member) => member.ID == shared.Header.MemberId || connectedFor(member.ID) is not null;

    private bool IsReliable(Member member) => member.ID == shared.Header.MemberId || connectedFor(member.ID) >= HealthInterval;
}
