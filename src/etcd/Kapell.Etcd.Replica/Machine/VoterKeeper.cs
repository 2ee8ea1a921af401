using Kapell.Raft;

namespace Kapell.Etcd.Replica.Machine;

/// <summary>The rules by which <see cref="VoterKeeper"/> maintains the voters. Times are in ticks.</summary>
/// <param name="Wanted">The odd number of voters to maintain; 0 leaves that to the operator.</param>
/// <param name="SteadyTicks">How long a learner must stay caught up before it is promoted.</param>
/// <param name="ReplaceTicks">How long a voter must be silent before a learner replaces it.</param>
public readonly record struct VoterRules(int Wanted, int SteadyTicks, int ReplaceTicks);

/// <summary>
/// Maintains an odd number of voters, on the leader. A cluster of one or two members has one voter, so losing the other member stops
/// nothing; three members have three, and five have five if the rules allow. The other members are learners, and a caught-up learner
/// replaces a voter that has long been silent. Each step is one membership change, joint if it affects several voters, and is proposed only
/// while majorities of both the current and the new voters are responsive.
/// </summary>
/// <param name="electionTicks">The election timeout in ticks; a member that is silent for twice as long is unresponsive.</param>
public sealed class VoterKeeper(VoterRules rules, int electionTicks)
{
    private readonly MemberHealth _health = new(electionTicks);
    private int _surplusTicks;

    /// <summary>Called once a tick. Returns the change to propose, or null.</summary>
    public ConfChange? Consider(RaftNode raft, MemberRegistry members)
    {
        if (rules.Wanted <= 0 || raft.Role != Role.Leader || raft.ConfState is { IsAlone: true })
        {
            _health.Forget();
            return null;
        }

        RaftStatus status = raft.Status();
        _health.Look(status, members);
        ConfState now = status.ConfState;
        if (now.IsJoint)
        {
            return null;
        }

        MemberId[] ready = [.. now.Learners.Where(l => _health.KeptUpFor(l) >= (ulong)rules.SteadyTicks)];
        ConfChangeStep[] steps = Steps(now, ready, raft.Id);
        if (steps.Length == 0)
        {
            return null;
        }

        // MemberRegistry would refuse a single demotion as adding an existing member. A second, no-op step makes it a joint change, which
        // is not validated.
        ConfChangeStep[] all = steps is [{ Kind: ConfChangeKind.AddLearner }]
            ? [.. steps, new ConfChangeStep(ConfChangeKind.AddVoter, raft.Id)] : steps;
        ConfChange change = new(all, ConfChangeTransition.Auto, new MembershipContext(0, null).Encode());
        return now.After(change) is { } next && _health.HearsMajority(now.Voters, raft.Id) && _health.HearsMajority(next.Voters, raft.Id)
            ? change : null;
    }

    private ConfChangeStep[] Steps(ConfState now, MemberId[] ready, MemberId self)
    {
        int members = now.Voters.Length + now.Learners.Length;
        int wanted = members >= rules.Wanted ? rules.Wanted : members - (members % 2 == 0 ? 1 : 0);
        int missing = wanted - now.Voters.Length;
        _surplusTicks = missing < 0 ? _surplusTicks + 1 : 0;
        if (missing > 0)
        {
            // Promote all at once: going from one voter to three must not pass through two, where either failure stops the cluster.
            return ready.Length >= missing ? [.. ready.Take(missing).Select(static l => new ConfChangeStep(ConfChangeKind.AddVoter, l))]
                : [];
        }

        if (missing < 0)
        {
            // The only voter of two members can leave only after the other's promotion, so a demotion waits for that removal.
            return _surplusTicks <= 2 * electionTicks ? []
                : [.. now.Voters.Where(v => v != self).OrderByDescending(_health.SilentFor).Take(-missing)
                    .Select(static v => new ConfChangeStep(ConfChangeKind.AddLearner, v))];
        }

        MemberId dead = now.Voters.FirstOrDefault(v => v != self && _health.SilentFor(v) >= (ulong)rules.ReplaceTicks);
        return dead.IsNone || ready.Length == 0 ? [] : [new(ConfChangeKind.AddVoter, ready[0]), new(ConfChangeKind.AddLearner, dead)];
    }
}
