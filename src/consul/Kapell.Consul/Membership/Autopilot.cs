using Kapell.Consul.Tables;
using Kapell.Etcd.Server.Embedded;

namespace Kapell.Consul.Membership;

/// <summary>
/// The leader's state machine for the servers' votes and addresses: facts in, the next step out. A server that leaves or is dropped first
/// becomes a learner, so that it needs no new copy of the state if it returns soon.
/// </summary>
internal static class Autopilot
{
    /// <summary>How long Raft must have missed a server whose agent has failed, before the server is dead.</summary>
    public static readonly TimeSpan DeadAfter = TimeSpan.FromSeconds(10);
    private const int RetiredMax = 4;
    private static readonly TimeSpan RetiredLife = TimeSpan.FromHours(1);
    private static readonly TimeSpan UnstartedLife = TimeSpan.FromMinutes(1);

    // The leader learns who responds only at its ticks, so a live member is unheard for a while after its addition or an election.
    private static readonly TimeSpan SuccessorSilenceMax = TimeSpan.FromSeconds(3);

    /// <returns>Null if nothing is to be done now.</returns>
    public static Step? Next(Facts facts)
    {
        Base.Check.That(facts.Store.Leader == facts.Store.Self);
        if (facts.Store.IsChanging)
        {
            return null;
        }

        return Promotion(facts) ?? Retirement(facts) ?? Cleanup(facts) ?? Relocation(facts) ?? Removal(facts);
    }

    /// <summary>True once a server that leaves may stop. The last server keeps its vote, or its data would be nobody's.</summary>
    public static bool MayStop(Facts facts, Member agent)
    {
        MemberView? voter = facts.Voters.FirstOrDefault(m => m.Name == agent.StoreMember);
        bool MayTakeOver(MemberView member) => !facts.HasLeft(member) && (member.IsHeard || member.Silence < SuccessorSilenceMax);
        bool isLast = !facts.Store.Members.Any(m => m != voter && (m.Votes || MayTakeOver(m)));
        return !facts.Store.IsChanging && (voter is null || isLast);
    }

    /// <summary>Returns the voter that is best placed to lead next, or null.</summary>
    public static MemberView? Successor(Facts facts) =>
        facts.Voters.Where(m => m.Id != facts.Store.Self && facts.IsAlive(m)).MaxBy(static m => m.Match);

    private static Step? Promotion(Facts facts)
    {
        // The last voter does not wait for its successor's stabilization when it leaves.
        TimeSpan needed = facts.Voters.All(facts.HasLeft) ? TimeSpan.Zero : facts.Settings.ServerStabilizationTime;
        MemberView? stable = Array.Find(facts.Store.Members, m => !m.Votes && m.KeptUp >= needed && facts.IsHealthy(m));
        return stable is null ? null : new Promote(stable.Id);
    }

    private static Step? Retirement(Facts facts)
    {
        foreach (MemberView voter in facts.Voters.Where(facts.HasLeft))
        {
            if (facts.CanSpare(voter))
            {
                return new Demote(voter.Id);
            }

            if (voter.Id == facts.Store.Self && Successor(facts) is { } successor)
            {
                return new Transfer(successor.Id);
            }
        }

        return null;
    }

    private static Step? Cleanup(Facts facts)
    {
        if (!facts.Settings.CleanupDeadServers)
        {
            return null;
        }

        bool hasSpareVoter = facts.Voters.Count(m => !facts.HasLeft(m)) > facts.Settings.MinQuorum;
        foreach (MemberView dead in facts.Store.Members.Where(static m => m.Silence >= DeadAfter))
        {
            Member? agent = facts.AgentOf(dead);
            bool mayGo = !dead.Votes || (hasSpareVoter && facts.CanSpare(dead));
            if (mayGo && agent is { Status: MemberStatus.Failed })
            {
                return new Drop(agent);
            }

            if (mayGo && agent is null && dead.Votes)
            {
                return new Demote(dead.Id);
            }
        }

        // A recovery removes members, and leaves their servers' records.
        Member? lost = Array.Find(facts.Agents,
            a => a.Status == MemberStatus.Failed && facts.Store.Members.All(m => m.Name != a.StoreMember));
        return lost is null ? null : new Drop(lost);
    }

    private static Step? Relocation(Facts facts)
    {
        foreach (MemberView member in facts.Store.Members.Where(facts.IsAlive))
        {
            string url = facts.UrlOf(facts.AgentOf(member)!);
            if (Array.Find(facts.Store.Members, m => m.Url == url) is not { } holder)
            {
                return new Move(member.Id, url);
            }

            // A joining server finds its member by the URL. Of two live servers with one address, one has not reported its move yet.
            bool isClaimed = holder.Name.Length == 0 || (facts.IsAlive(holder) && facts.UrlOf(facts.AgentOf(holder)!) == url);
            if (!isClaimed)
            {
                return Move.Aside(holder.Id);
            }
        }

        return null;
    }

    private static Remove? Removal(Facts facts)
    {
        MemberView[] retired = [.. facts.Store.Members.Except(facts.Peers).OrderByDescending(static m => m.Silence)];
        foreach (MemberView member in retired.Where(static m => m.Silence >= DeadAfter))
        {
            Base.Check.That(!member.Votes);
            TimeSpan life = member.Name.Length == 0 ? UnstartedLife : RetiredLife;
            if (member.Silence >= life || retired.Length > RetiredMax)
            {
                return new Remove(member.Id);
            }
        }

        return null;
    }
}
